//! Lets only one etcd cluster run if the volumes of the replicas belong to several.
//!
//! Each cluster would accept jobs, and would deliver them only to the sidecars that use its
//! replicas. The replicas cannot merge their data, so an administrator must do that.

use std::{
    collections::BTreeMap, future::pending, path::Path, sync::atomic::Ordering, time::Duration,
};

use futures::future::join_all;
use jiff::Timestamp;
use tokio::time::{Instant, sleep};
use tonic::Status;
use trilby_proto::replicas::v1::ListPeersResponse;
use trilby_scheduler_core::etcd::split::{Replica, may_run};

use super::Topology;
use crate::store::etcd::{
    client::report_failure,
    server::{Peer, last_quorum},
};

/// How long a start waits for another replica, which may be down.
const TIMEOUT: Duration = Duration::from_secs(1);
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const REPORT_INTERVAL: Duration = Duration::from_mins(2);

/// What a replica whose data has this `origin` knows about the other replicas.
#[derive(Debug)]
struct Survey<'a> {
    topology: &'a Topology,
    origin: &'a str,
    /// The last response of each replica, or `None` if it had no data. A replica that stops
    /// responding keeps its entry, because it may be restarting.
    responses: BTreeMap<&'a str, Option<Replica>>,
}

// === impl Topology ===

impl Topology {
    /// Sets whether the other replicas must assume that this replica's etcd is running.
    pub(crate) fn set_runs_etcd(&self, runs_etcd: bool) {
        self.runs_etcd.store(runs_etcd, Ordering::Relaxed);
    }

    /// Returns when the etcd of the directory `data`, which has this `origin`, may start.
    ///
    /// Waits without a deadline, because only an administrator can end the conflict.
    pub(crate) async fn wait_until_etcd_may_run(&self, data: &Path, origin: &str) {
        let mut survey = Survey::new(self, origin);
        let mut reported: Option<Instant> = None;
        loop {
            survey.ask(&self.others).await;
            if survey.allows_etcd(data) {
                return;
            }
            if reported.is_none_or(|reported| reported.elapsed() > REPORT_INTERVAL) {
                let note = format!("failed to start etcd: {}", survey.conflict());
                report_failure(&self.events, note);
                reported = Some(Instant::now());
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns when the running etcd must stop in favor of another cluster. Keeps asking the replicas
    /// that have not responded yet or that belong to another cluster.
    pub(crate) async fn wait_until_etcd_must_stop(&self, data: &Path, origin: &str) {
        let mut survey = Survey::new(self, origin);
        let mut undecided: Vec<_> = self.others.iter().collect();
        while !undecided.is_empty() {
            survey.ask(undecided.clone()).await;
            if !survey.allows_etcd(data) {
                return;
            }
            undecided.retain(|peer| survey.may_be_foreign(peer));
            sleep(CHECK_INTERVAL).await;
        }
        pending::<()>().await;
    }

    /// Fails with `FAILED_PRECONDITION` if another replica has data of another origin.
    pub(super) async fn check_one_cluster(&self, origin: &str) -> Result<(), Status> {
        let mut survey = Survey::new(self, origin);
        survey.ask(&self.others).await;
        if survey.foreign().is_empty() {
            return Ok(());
        }
        Err(Status::failed_precondition(survey.conflict()))
    }
}

// === impl Survey ===

impl<'a> Survey<'a> {
    fn new(topology: &'a Topology, origin: &'a str) -> Self {
        Self {
            topology,
            origin,
            responses: BTreeMap::new(),
        }
    }

    async fn ask(&mut self, peers: impl IntoIterator<Item = &'a Peer>) {
        let peers = Vec::from_iter(peers);
        let requests = peers
            .iter()
            .map(|peer| self.topology.list_peers(&peer.host, TIMEOUT));
        let responses = join_all(requests).await;
        for (peer, response) in peers.into_iter().zip(responses) {
            self.record(&peer.name, response);
        }
    }

    fn record(&mut self, name: &'a str, response: Option<ListPeersResponse>) {
        if let Some(response) = response {
            let replica = response.origin.map(|origin| Replica {
                origin,
                last_quorum: response.last_quorum,
                runs_etcd: response.runs_etcd,
            });
            self.responses.insert(name, replica);
        } else if let Some(Some(replica)) = self.responses.get_mut(name) {
            // A replica with older data must not block this one after it has gone down.
            replica.runs_etcd = false;
        }
    }

    fn allows_etcd(&self, data: &Path) -> bool {
        let own = Replica {
            origin: self.origin.to_owned(),
            last_quorum: last_quorum::read(data).map(Timestamp::as_second),
            runs_etcd: self.topology.runs_etcd.load(Ordering::Relaxed),
        };
        may_run(&own, self.responses.values().flatten())
    }

    fn may_be_foreign(&self, peer: &Peer) -> bool {
        let name = peer.name.as_str();
        !self.responses.contains_key(name) || self.foreign().contains(&name)
    }

    /// Returns the names of the replicas that have data of another origin.
    fn foreign(&self) -> Vec<&'a str> {
        let responses = self.responses.iter();
        responses
            .filter_map(|(name, replica)| {
                (replica.as_ref()?.origin != self.origin).then_some(*name)
            })
            .collect()
    }

    fn conflict(&self) -> String {
        format!(
            "{} has the data of another etcd cluster than {}, so each cluster has only some of the \
             jobs; merge them as described in docs/guides/scheduler-operations.md",
            self.topology.own.name,
            self.foreign().join(" and ")
        )
    }
}
