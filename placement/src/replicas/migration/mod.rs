//! Replicas of Dapr's placement among the peers, during a rolling update of the StatefulSet from
//! Dapr's placement to this one, or back. May be removed in December 2027, a year after release
//! 1.18.2-trilby.2.
//!
//! While the second of three pods is replaced, one replica of each kind is left. So that they have
//! a leader, each kind acknowledges the heartbeats of the other (docs/adr/0008):
//!
//! - To ours: the first replica of ours follows Dapr's leader. When ours are a majority they elect
//!   it, and it makes Dapr's leader step down before it serves.
//! - Back: Dapr's replicas follow our leader, and the last replica of ours has them elect one when it stops.
//! - Where ours elect no leader, they vote in Dapr's elections.

mod dapr_peer;
mod directory;
mod follower;
mod hashicorp;
mod survey;

use std::{convert::Infallible, io, sync::Arc, time::Duration};

use futures::{SinkExt, StreamExt, future::join_all};
use parking_lot::Mutex;
use rustls::ClientConfig;
use tokio::time::{Instant, sleep, timeout};
use trilby_identity::Socket;
use trilby_placement_core::Peers;

use self::{
    dapr_peer::{DaprPeer, PeerAddress},
    directory::Directory,
    follower::Follower,
    hashicorp::Body,
    survey::Survey,
};
use super::IDLE_TIMEOUT;
use crate::election::RECONNECT_TIME;

pub(super) use self::{dapr_peer::DaprConnection, hashicorp::begins_request};

/// What this replica knows of Dapr's replicas. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Migration {
    pub(super) directory: Arc<Directory>,
    /// The port for sidecars, the same on all replicas.
    api: u16,
    tls: Option<Arc<ClientConfig>>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    follower: Follower,
    /// When a survey last found that the leader has to change.
    unstable: Option<Instant>,
}

/// Between two surveys.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long an election that was triggered may take.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);
/// What is left of the time that a process has to stop, after the chart's shutdown delay.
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

    /// Surveys the peers while replicas of ours have no leader; makes Dapr's step down when they have one.
    /// Follows none before `holdoff_end`: it does not know whom it has acknowledged before its start.
    pub(super) async fn run(self, holdoff_end: Instant) -> Infallible {
        let mut found = 0;
        loop {
            if !self.state.lock().follower.has_left() {
                let dapr_peers = self.probe().await;
                if std::mem::replace(&mut found, dapr_peers.len()) != found {
                    tracing::info!("replicas of Dapr's placement that respond: {found}");
                }
                self.act(dapr_peers, Instant::now() >= holdoff_end).await;
            } else if self.follows_dapr() {
                self.depose().await;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Dapr's replicas that respond, in the order of their IDs.
    async fn probe(&self) -> Vec<DaprPeer> {
        let peers = self.directory.peers();
        let others = peers.ids().filter(|id| *id != peers.own());
        let probes = join_all(others.map(|id| DaprPeer::probe(self.address(id)))).await;
        probes.into_iter().flatten().collect()
    }

    fn address(&self, id: &str) -> PeerAddress {
        let peer = self.directory.address(id);
        let host = peer.rsplit_once(':').map_or(&*peer, |(host, _)| host);
        let (api, tls) = (format!("{host}:{}", self.api), self.tls.clone());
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
        // The leader exits, so the next needs this replica: its name must lead here by now.
        if survey.needs_transfer() && self.follows_dapr() {
            elect_first(dapr_peers).await;
            sleep(ELECTION_TIMEOUT).await;
        }
    }

    /// If it cannot be reached, its lease ends by itself.
    async fn depose(&self) {
        let mut dapr_peers = self.probe().await.into_iter();
        if let Some(mut leader) = dapr_peers.find(|peer| peer.leads == Some(true)) {
            tracing::info!("taking over: Dapr's leader steps down, and its container restarts");
            if leader.step_down().await.is_ok() {
                self.state.lock().follower.forget_leader();
            }
        }
    }

    /// Has Dapr's replicas elect a leader at once, if they are a majority. This replica has led, and no longer serves.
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
        // Until they reach each other, their leader needs this replica for its majority.
        if self.directory.is_dns_behind() {
            sleep(MAX_STOP_DELAY).await;
        }
    }

    /// Answers the requests of a replica of Dapr's, and returns at the first that is not accepted.
    pub(super) async fn serve(
        &self,
        connection: impl Socket,
        on_contact: impl Fn(),
    ) -> io::Result<()> {
        let mut messages = hashicorp::framed(connection);
        while let Some(request) = timeout(IDLE_TIMEOUT, messages.next()).await? {
            let (kind, request) = request?;
            let Some(response) = self.answer(kind, &request) else {
                break;
            };
            on_contact();
            messages.send(("", response)).await?;
        }
        Ok(())
    }

    fn answer(&self, kind: u8, request: &Body) -> Option<Body> {
        let follower = &mut self.state.lock().follower;
        // Without a leader of ours the sender is an old pod, whose address is about to go.
        if let (true, Some(id), Some(address)) = (follower.has_left(), &request.id, &request.addr) {
            self.directory.advertise(id, address);
        }
        follower.answer(kind, request)
    }

    /// Whether a leader of Dapr's may count this replica for its majority.
    pub(super) fn follows_dapr(&self) -> bool {
        self.state.lock().follower.term().is_some()
    }

    /// Replicas of ours have a leader. Returns whether it may count this replica yet.
    pub(super) fn leave_dapr(&self) -> bool {
        self.state.lock().follower.leave();
        !self.follows_dapr()
    }

    /// Whether this replica may become ready, which lets the rolling update delete the next pod.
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

/// The first, which a StatefulSet replaces last, and so that two replicas of ours choose the same.
async fn elect_first(dapr_peers: Vec<DaprPeer>) {
    let Some(mut first) = dapr_peers.into_iter().next() else {
        return;
    };
    tracing::info!("transferring the leadership to the first of Dapr's replicas");
    if let Err(error) = first.trigger_election().await {
        tracing::warn!(%error, "Dapr's replica did not begin an election");
    }
}
