//! Interoperates with Dapr's placement replicas during a rolling update of the StatefulSet from
//! Dapr to Trilby, or back.
//!
//! While the second of three pods is being replaced, only one Dapr replica and one Trilby replica
//! are running. To keep a leader, each implementation acknowledges the heartbeats of the other
//! (docs/adr/0008):
//!
//! - From Dapr to Trilby: the first Trilby replica follows the Dapr leader. Once the Trilby
//!   replicas are a majority, they elect that first replica. The new leader makes the Dapr leader
//!   step down, and only then starts serving.
//! - From Trilby to Dapr: the Dapr replicas follow the Trilby leader. When the last Trilby replica
//!   stops, it triggers an election among the Dapr replicas.
//! - If the Trilby replicas cannot elect a leader, they vote in Dapr's elections.

mod dapr_peer;
mod directory;
mod follower;
mod hashicorp;
mod survey;

use std::{io, sync::Arc, time::Duration};

use futures::{SinkExt, StreamExt, future::join_all};
use parking_lot::Mutex;
use rustls::ClientConfig;
use tokio::time::{Instant, sleep, timeout};
use trilby_identity::Socket;
use trilby_placement_core::Peers;

use self::{
    dapr_peer::{DaprPeer, PeerAddress, leads_alone},
    directory::Directory,
    follower::Follower,
    hashicorp::Body,
    survey::Survey,
};
use super::timing::IDLE_TIMEOUT;
use crate::election::RECONNECT_TIME;

pub(super) use self::{dapr_peer::DaprConnection, hashicorp::begins_request};

/// This replica's view of the Dapr replicas among its peers. Clones share the same state.
#[derive(Clone, Debug)]
pub(super) struct Migration {
    pub(super) directory: Arc<Directory>,
    /// The port on which all replicas serve sidecars.
    api: u16,
    tls: Option<Arc<ClientConfig>>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    follower: Follower,
    /// The time of the last peer probe that found a leader change to be necessary.
    unstable: Option<Instant>,
}

/// How often the peers are probed to find Dapr replicas.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time allowed for a triggered election to complete.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a stopping leader keeps running if DNS may be outdated. Until the Dapr replicas can
/// reach each other, they need this replica for their majority. The value is the termination grace
/// period minus the chart's shutdown delay.
const MAX_STOP_DELAY: Duration = Duration::from_secs(12);

// === impl Migration ===

impl Migration {
    pub(super) fn new(peers: Arc<Peers>, api: u16, tls: Option<Arc<ClientConfig>>) -> Self {
        Self {
            directory: Arc::new(Directory::new(peers)),
            api,
            tls,
            state: Arc::default(),
        }
    }

    /// Probes the peers while the Trilby replicas have no leader. Once a Trilby leader exists,
    /// makes the Dapr leader step down.
    ///
    /// This replica follows no Dapr leader before `holdoff_end`. After a restart, the replica does
    /// not remember which leader it last acknowledged.
    pub(super) async fn run(self, holdoff_end: Instant) -> ! {
        let mut found = 0;
        loop {
            if !self.state.lock().follower.has_left() {
                let dapr_peers = self.probe().await;
                if std::mem::replace(&mut found, dapr_peers.len()) != found {
                    tracing::info!(
                        "number of reachable Dapr placement replicas changed to {found}"
                    );
                }
                self.act(dapr_peers, Instant::now() >= holdoff_end).await;
            } else if self.follows_dapr() {
                self.depose().await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the Dapr replicas that respond, ordered by ID.
    async fn probe(&self) -> Vec<DaprPeer> {
        let peers = self.directory.peers();
        let others = peers.ids().filter(|id| *id != peers.own());
        let probes = join_all(others.map(|id| DaprPeer::probe(self.address(id)))).await;
        probes.into_iter().flatten().collect()
    }

    /// Returns true if a peer still serves as the only replica. A StatefulSet that grows to three
    /// replicas adds the new pods before it replaces the first one.
    pub(super) async fn has_lone_leader(&self) -> bool {
        let peers = self.directory.peers();
        let others = peers.ids().filter(|id| *id != peers.own());
        let probes = join_all(others.map(|id| leads_alone(self.address(id)))).await;
        probes.contains(&true)
    }

    fn address(&self, id: &str) -> PeerAddress {
        let peer = self.directory.address(id);
        let host = peer.rsplit_once(':').map_or(&*peer, |(host, _)| host);
        let api = format!("{host}:{}", self.api);
        let tls = self.tls.clone();
        PeerAddress { peer, api, tls }
    }

    fn survey(&self, dapr_peers: &[DaprPeer]) -> Survey {
        Survey {
            peers: self.directory.peers().count(),
            leads: dapr_peers.iter().map(|peer| peer.leads).collect(),
        }
    }

    async fn act(&self, dapr_peers: Vec<DaprPeer>, may_follow: bool) {
        let survey = self.survey(&dapr_peers);
        self.state.lock().record(&survey, may_follow);
        // The old leader exits on a transfer, so the new leader needs this replica for its
        // majority. Transfer only after a Dapr replica has reached this one, which shows that DNS
        // is up to date.
        if survey.needs_transfer() && self.follows_dapr() {
            elect_first(dapr_peers).await;
            sleep(ELECTION_TIMEOUT).await;
        }
    }

    /// Makes the Dapr leader step down. If that leader is unreachable, it loses leadership when its
    /// lease expires.
    async fn depose(&self) {
        let mut dapr_peers = self.probe().await.into_iter();
        if let Some(mut leader) = dapr_peers.find(|peer| peer.leads == Some(true)) {
            tracing::info!("taking over from the Dapr leader, whose container will restart");
            match leader.step_down().await {
                Ok(()) => self.state.lock().follower.forget_leader(),
                Err(error) => tracing::debug!(%error, "failed to make the Dapr leader step down"),
            }
        }
    }

    /// Triggers an election among the Dapr replicas if they are a majority. Call this after this
    /// replica has stopped serving as the leader.
    pub(super) async fn transfer_leadership(&self) {
        let mut ids = self.directory.peers().ids();
        if !ids.any(|id| self.directory.is_dapr(id)) {
            return;
        }
        let dapr_peers = self.probe().await;
        if !self.survey(&dapr_peers).is_majority() {
            return;
        }
        self.state.lock().follower = Follower::following();
        elect_first(dapr_peers).await;
        // Until the Dapr replicas can reach each other, their leader needs this replica for its
        // majority.
        if self.directory.is_dns_behind() {
            sleep(MAX_STOP_DELAY).await;
        }
    }

    /// Serves the requests of a Dapr replica, and returns at the first request that is not
    /// accepted.
    pub(super) async fn serve(
        &self,
        connection: impl Socket,
        on_contact: impl Fn(),
    ) -> io::Result<()> {
        let mut messages = hashicorp::framed(connection);
        while let Some(request) = timeout(IDLE_TIMEOUT, messages.next()).await? {
            let (kind, request) = request?;
            let Some(response) = self.handle_request(kind, &request) else {
                break;
            };
            on_contact();
            messages.send(("", response)).await?;
        }
        Ok(())
    }

    fn handle_request(&self, kind: u8, request: &Body) -> Option<Body> {
        let follower = &mut self.state.lock().follower;
        // If Trilby has no leader, the sender is an old pod whose address is about to become
        // invalid.
        if let (true, Some(id), Some(address)) = (follower.has_left(), &request.id, &request.addr) {
            self.directory.advertise(id, address);
        }
        follower.handle_request(kind, request)
    }

    /// Returns true if a Dapr leader may count this replica toward its majority.
    pub(super) fn follows_dapr(&self) -> bool {
        self.state.lock().follower.term().is_some()
    }

    /// Stops following the Dapr replicas because the Trilby replicas have a leader. Returns true
    /// once the Trilby leader may count this replica toward its majority.
    pub(super) fn leave_dapr(&self) -> bool {
        self.state.lock().follower.leave();
        !self.follows_dapr()
    }

    /// Returns true if this replica may become ready. Once the replica is ready, the rolling update
    /// deletes the next pod.
    pub(super) fn is_stable(&self) -> bool {
        let unstable = self.state.lock().unstable;
        unstable.is_none_or(|time| time.elapsed() > RECONNECT_TIME)
    }
}

// === impl State ===

impl State {
    fn record(&mut self, survey: &Survey, may_follow: bool) {
        if may_follow && survey.needs_follower() {
            self.follower.follow();
        }
        if !survey.is_stable(self.follower.is_following()) {
            self.unstable = Some(Instant::now());
        }
    }
}

/// Makes the Dapr replica with the lowest ID start an election. The lowest ID is used for two
/// reasons: a StatefulSet replaces that replica last, and all Trilby replicas make the same choice.
async fn elect_first(dapr_peers: Vec<DaprPeer>) {
    let Some(mut first) = dapr_peers.into_iter().next() else {
        return;
    };
    tracing::info!("transferring leadership to the first Dapr replica");
    if let Err(error) = first.trigger_election().await {
        tracing::warn!(%error, "failed to trigger election on Dapr replica");
    }
}
