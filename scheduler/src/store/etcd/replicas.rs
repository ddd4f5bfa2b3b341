//! Adds replicas to the etcd cluster and removes them without downtime (ADR 15).
//!
//! A replica without data asks the other replicas how to start ([`join`]). One of them adds the new
//! replica as a learner ([`api`]). Every replica promotes learners and removes surplus members
//! ([`scaler`]). If a majority has lost its data, an administrator makes one replica the only member
//! ([`recovery`]), and the others join it in the same way. A replica with data refuses to start next to
//! a newer cluster ([`split`]). All of this requires mTLS, because any client could otherwise change
//! the members.

mod api;
mod join;
mod recovery;
mod scaler;
mod split;
mod stateful_set;

use std::{
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use tokio::time::timeout;
use tonic::{Status, transport::Channel};
use trilby_k8s::PodEvents;
use trilby_proto::{
    etcd::Member,
    replicas::v1::{ListPeersRequest, ListPeersResponse, replicas_client::ReplicasClient},
};
use trilby_runtime::Process;

use self::stateful_set::StatefulSet;
use super::{
    client::{Client, Members, is_at},
    flags::Settings,
    server::{ClusterError, Peer, peers},
};
use crate::security::{Security, connect_to_replica};

pub(crate) use self::{api::ReplicasApi, join::Start, recovery::Recovery, scaler::Scaler};

/// The configured set of scheduler replicas, and the credentials for connecting to them.
#[derive(Clone, Debug)]
pub(crate) struct Topology {
    own: Peer,
    /// The other entries of `--etcd-initial-cluster`.
    others: Vec<Peer>,
    /// The gRPC port, which is the same on all replicas.
    port: u16,
    /// The StatefulSet that provides the desired replica count in Kubernetes. The pod's flags
    /// cannot provide that count, because they become outdated as soon as the StatefulSet is
    /// scaled.
    stateful_set: Option<StatefulSet>,
    security: Security,
    events: PodEvents,
    /// False while this replica checks whether it may start its etcd. See [`split`].
    runs_etcd: Arc<AtomicBool>,
}

// === impl Topology ===

impl Topology {
    /// Returns the topology that the settings describe.
    ///
    /// # Errors
    /// Returns an error if `--etcd-initial-cluster` is invalid or does not list this replica.
    pub(crate) fn new(
        process: &Process,
        settings: &Settings,
        security: &Security,
        client: Option<&kube::Client>,
    ) -> Result<Self, ClusterError> {
        let (own, others) = peers(settings)?;
        let stateful_set = client.zip(settings.flags.etcd_stateful_set.as_deref());
        Ok(Self {
            own,
            others,
            port: settings.port,
            stateful_set: stateful_set
                .map(|(client, name)| StatefulSet::new(client, &settings.namespace, name)),
            security: security.clone(),
            events: PodEvents::start_until_dropped(process, client.cloned(), "dapr-scheduler"),
            runs_etcd: Arc::default(),
        })
    }

    /// Returns true if a scale-down of the StatefulSet has removed the local etcd member from the
    /// cluster.
    ///
    /// # Errors
    /// Returns an error if the local etcd does not respond or is a learner.
    pub(crate) async fn is_scaled_away(&self, etcd: Client) -> Result<bool, Status> {
        if self.stateful_set.is_none() {
            return Ok(false);
        }
        let members = Members::new(etcd, self.events.clone()).list().await?;
        Ok(!members.iter().any(|member| is_member_of(member, &self.own)))
    }

    /// Returns all configured replicas, including this one.
    fn peers(&self) -> impl Iterator<Item = &Peer> {
        self.others.iter().chain([&self.own])
    }

    /// Returns the configured replicas as sorted `name=URL` entries, for comparison.
    fn entries(&self) -> Vec<String> {
        let entry = |peer: &Peer| format!("{}={}", peer.name, peer.url);
        let mut entries: Vec<_> = self.peers().map(entry).collect();
        entries.sort();
        entries
    }

    /// Asks another replica for its peers. Returns `None` if it does not respond within `limit`.
    async fn list_peers(&self, host: &str, limit: Duration) -> Option<ListPeersResponse> {
        let listed = timeout(limit, async {
            let mut replica = self.connect(host).await?;
            replica.list_peers(ListPeersRequest {}).await
        });
        let listed = listed
            .await
            .unwrap_or_else(|_| Err(Status::deadline_exceeded("no response")));
        let listed = listed.inspect_err(
            |status| tracing::debug!(host, %status, "failed to list the peers of a replica"),
        );
        Some(listed.ok()?.into_inner())
    }

    /// Connects to another replica. Fails with `UNAVAILABLE` if it is unreachable.
    async fn connect(&self, host: &str) -> Result<ReplicasClient<Channel>, Status> {
        let address = format!("{host}:{}", self.port);
        let channel = connect_to_replica(&address, Some(&self.security)).await?;
        Ok(ReplicasClient::new(channel))
    }
}

fn is_member_of(member: &Member, replica: &Peer) -> bool {
    member.name == replica.name || is_at(member, &replica.url)
}
