//! Keeps a replica from starting its etcd while another replica has the data of another cluster.
//!
//! Each cluster would accept jobs, and would deliver them only to the sidecars that use its
//! replicas. The replicas cannot merge their data, so an administrator must do that.

use std::{collections::BTreeSet, future::pending, time::Duration};

use futures::{StreamExt, future::join_all, stream::FuturesUnordered};
use tokio::time::{Instant, sleep};
use tonic::Status;

use super::Topology;
use crate::store::etcd::{client::report_failure, server::Peer};

/// How long a start waits for another replica, which may be down.
const TIMEOUT: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const REPORT_INTERVAL: Duration = Duration::from_mins(2);

// === impl Topology ===

impl Topology {
    /// Returns when no other replica has data whose origin differs from `origin`.
    ///
    /// Waits without a deadline, because only an administrator can end the conflict. A conflicting
    /// replica that stops responding still counts, because it may be restarting.
    pub(crate) async fn wait_for_one_cluster(&self, origin: &str) {
        let mut foreign = BTreeSet::new();
        let mut reported: Option<Instant> = None;
        loop {
            for (name, is_foreign) in self.compare_origins(origin).await {
                if is_foreign {
                    foreign.insert(name);
                } else {
                    foreign.remove(name);
                }
            }
            let Some(name) = foreign.first() else { return };
            if reported.is_none_or(|reported| reported.elapsed() > REPORT_INTERVAL) {
                let note = format!("failed to start etcd: {}", conflict(name));
                report_failure(&self.events, note);
                reported = Some(Instant::now());
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Asks each other replica until it responds once. Returns only if one of them has data of
    /// another origin. This finds a replica that was too slow for [`Self::wait_for_one_cluster`].
    pub(crate) async fn find_other_cluster(&self, origin: &str) {
        let ask = async |peer| loop {
            match self.is_foreign(peer, origin).await {
                Some(is_foreign) => return is_foreign,
                None => sleep(CHECK_INTERVAL).await,
            }
        };
        let responses: FuturesUnordered<_> = self.others.iter().map(ask).collect();
        if !responses.any(async |is_foreign| is_foreign).await {
            pending::<()>().await;
        }
    }

    /// Fails with `FAILED_PRECONDITION` if another replica has data of another origin.
    pub(super) async fn check_one_cluster(&self, origin: &str) -> Result<(), Status> {
        let mut responses = self.compare_origins(origin).await.into_iter();
        match responses.find(|(_, is_foreign)| *is_foreign) {
            Some((name, _)) => Err(Status::failed_precondition(conflict(name))),
            None => Ok(()),
        }
    }

    /// Returns the name of each replica that responds, and whether it has data of another origin.
    async fn compare_origins(&self, origin: &str) -> Vec<(&str, bool)> {
        let checks = self.others.iter().map(|peer| self.is_foreign(peer, origin));
        let responses = self.others.iter().zip(join_all(checks).await);
        responses
            .filter_map(|(peer, is_foreign)| Some((&*peer.name, is_foreign?)))
            .collect()
    }

    /// Returns true if `peer` has data of another origin, or `None` if it does not respond.
    async fn is_foreign(&self, peer: &Peer, origin: &str) -> Option<bool> {
        let response = self.list_peers(&peer.host, TIMEOUT).await?;
        Some(response.origin.is_some_and(|other| other != origin))
    }
}

fn conflict(replica: &str) -> String {
    format!(
        "{replica} has the data of another etcd cluster, so each cluster has only some of the jobs; \
         merge them as described in docs/guides/scheduler-operations.md"
    )
}
