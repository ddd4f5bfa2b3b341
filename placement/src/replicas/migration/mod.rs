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

mod dapr_peer;
mod follower;
mod hashicorp;
mod survey;

use std::{collections::BTreeSet, convert::Infallible, io, sync::Arc, time::Duration};

use futures::{SinkExt, StreamExt, future::join_all};
use identity::Socket;
use parking_lot::Mutex;
use placement_core::Peers;
use rustls::ClientConfig;
use tokio::time::{Instant, sleep, timeout};

pub(super) use self::{dapr_peer::DaprConnection, hashicorp::begins_request};
use self::{
    dapr_peer::{DaprPeer, PeerAddress},
    follower::Follower,
    survey::Survey,
};
use super::{
    VOTE_HOLDOFF,
    peer_server::{IDLE_TIMEOUT, LeaderContact},
};
use crate::election::RECONNECT_TIME;

/// What this replica knows of Dapr's replicas. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Migration {
    /// Of the other replicas, in the order of their IDs.
    addresses: Arc<[PeerAddress]>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    follower: Follower,
    /// The peers that are taken for Dapr's when a leader connects to them.
    dapr_peers: BTreeSet<String>,
    /// When a survey last found that the leader has to change.
    unstable: Option<Instant>,
}

/// Between two surveys.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long an election that was triggered may take.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);

// === impl Migration ===

impl Migration {
    /// For these peers, which serve sidecars on port `api` as this replica does.
    pub(super) fn new(peers: &Peers, api: u16, tls: Option<&Arc<ClientConfig>>) -> Self {
        let others = peers.ids().filter(|id| *id != peers.own());
        let addresses = others.filter_map(|id| peers.address(id));
        let addresses = addresses.map(|peer| {
            let host = peer.rsplit_once(':').map_or(peer, |(host, _)| host);
            PeerAddress {
                peer: peer.to_owned(),
                api: format!("{host}:{api}"),
                tls: tls.cloned(),
            }
        });
        Self {
            addresses: addresses.collect(),
            state: Arc::default(),
        }
    }

    /// Surveys the peers until replicas of ours have a leader; then makes Dapr's step down.
    pub(super) async fn run(self) -> Infallible {
        // Until then a leader of ours that counts Dapr's replicas may not have reached this one.
        let (holdoff, mut found) = (Instant::now() + VOTE_HOLDOFF, 0);
        while !self.state.lock().follower.has_left() {
            let dapr_peers = self.probe().await;
            if dapr_peers.len() > found {
                found = dapr_peers.len();
                tracing::info!("{found} of the other replicas run Dapr's placement");
            }
            self.act(dapr_peers, Instant::now() >= holdoff).await;
            sleep(POLL_INTERVAL).await;
        }
        if self.follows_dapr() {
            self.depose().await;
        }
        std::future::pending().await
    }

    async fn probe(&self) -> Vec<DaprPeer> {
        let probes = join_all(self.addresses.iter().map(DaprPeer::probe)).await;
        probes.into_iter().flatten().collect()
    }

    async fn act(&self, dapr_peers: Vec<DaprPeer>, may_vote: bool) {
        let survey = Survey {
            peers: self.addresses.len() + 1,
            leads: dapr_peers.iter().map(|peer| peer.leads).collect(),
        };
        if !survey.is_stable() {
            self.state.lock().unstable = Some(Instant::now());
        }
        if may_vote && survey.is_majority() {
            self.state.lock().follower.follow();
        }
        if may_vote && survey.needs_election() && !self.state.lock().follower.has_left() {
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

    /// Has Dapr's replicas elect a leader at once, if there are any. This replica must not serve.
    pub(super) async fn transfer_leadership(&self) {
        if !self.state.lock().dapr_peers.is_empty() {
            elect_first(self.probe().await).await;
        }
    }

    /// Answers the requests of a replica of Dapr's, and returns at the first that is not accepted.
    pub(super) async fn serve(
        &self,
        connection: impl Socket,
        contact: &LeaderContact,
    ) -> io::Result<()> {
        let mut messages = hashicorp::framed(connection);
        while let Some(request) = timeout(IDLE_TIMEOUT, messages.next()).await? {
            let (kind, request) = request?;
            let Some(response) = self.state.lock().follower.answer(kind, &request) else {
                break;
            };
            contact.record();
            messages.send(("", response)).await?;
        }
        Ok(())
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

    /// Whether this peer is taken for a replica of Dapr's.
    pub(super) fn is_dapr(&self, id: &str) -> bool {
        self.state.lock().dapr_peers.contains(id)
    }

    pub(super) fn set_dapr(&self, id: &str, is_dapr: bool) {
        let dapr_peers = &mut self.state.lock().dapr_peers;
        if is_dapr {
            dapr_peers.insert(id.to_owned());
        } else {
            dapr_peers.remove(id);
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
