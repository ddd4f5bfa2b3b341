//! One replica of the instance, as its heartbeats show it to a relay.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use futures::{StreamExt, stream::BoxStream};
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use trilby_proxy_core::{
    failover::{Health, LOST_SILENCE, SILENCE},
    heartbeat::Heartbeat,
};

use crate::upstream::Losses;

/// A replica whose heartbeats the relay follows until this value is dropped.
#[derive(Debug)]
pub(super) struct Replica {
    /// The address to which calls go.
    pub(super) address: SocketAddr,
    health: watch::Receiver<Health>,
    left: CancellationToken,
    _following: AbortOnDropHandle<()>,
}

/// What the relay knows about all replicas. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Surroundings {
    /// The address of the current replica, while it is up.
    pub(super) up: watch::Sender<Option<SocketAddr>>,
    /// The replicas that the last heartbeat has named.
    pub(super) peers: Arc<Mutex<Vec<IpAddr>>>,
    /// Gets the replicas that have been unreachable for the TCP timeout.
    pub(super) losses: Losses,
}

/// The task that reads the heartbeats of one replica.
struct Follower {
    address: SocketAddr,
    health: watch::Sender<Health>,
    left: CancellationToken,
    surroundings: Surroundings,
}

// === impl Replica ===

impl Replica {
    /// Follows the further `heartbeats` of a replica whose first one has shown `health`.
    pub(super) fn follow(
        address: SocketAddr,
        health: Health,
        heartbeats: BoxStream<'static, Heartbeat>,
        surroundings: Surroundings,
    ) -> Arc<Self> {
        let follower = Follower {
            address,
            health: watch::Sender::new(health),
            left: CancellationToken::new(),
            surroundings,
        };
        Arc::new(Self {
            address,
            health: follower.health.subscribe(),
            left: follower.left.clone(),
            #[expect(clippy::disallowed_methods, reason = "the task ends with this value")]
            _following: AbortOnDropHandle::new(tokio::spawn(follower.run(heartbeats))),
        })
    }

    pub(super) fn health(&self) -> Health {
        *self.health.borrow()
    }

    /// Waits until the health differs from `known`.
    pub(super) async fn changes_from(&self, known: Health) {
        let mut health = self.health.clone();
        if health.wait_for(|health| *health != known).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Waits until the health is [`Health::Gone`].
    pub(super) async fn gone(&self) {
        let mut health = self.health.clone();
        // The channel closes only after that value.
        health.wait_for(|health| *health == Health::Gone).await.ok();
    }

    /// Returns true if the streams on this replica must move to another one.
    pub(super) fn is_left(&self) -> bool {
        self.left.is_cancelled()
    }

    /// Waits until [`Self::is_left`].
    pub(super) async fn left(&self) {
        self.left.cancelled().await;
    }
}

// === impl Follower ===

impl Follower {
    async fn run(self, heartbeats: BoxStream<'static, Heartbeat>) {
        let mut heartbeats = heartbeats.fuse();
        let mut up = self.surroundings.up.subscribe();
        let mut health = *self.health.borrow();
        let mut last = Instant::now();
        loop {
            let is_another_up = up.borrow_and_update().is_some_and(|up| up != self.address);
            if health.ends_streams(last.elapsed(), is_another_up) {
                self.left.cancel();
            }
            if health == Health::Gone {
                break;
            }
            health = tokio::select! {
                next = timeout(SILENCE, heartbeats.next()) => match next {
                    Ok(Some(heartbeat)) => {
                        last = Instant::now();
                        heartbeat.status.into()
                    }
                    Ok(None) => Health::Gone,
                    Err(_) => Health::Silent,
                },
                Ok(()) = up.changed(), if health != Health::Up => health,
            };
            self.health
                .send_if_modified(|known| std::mem::replace(known, health) != health);
        }
        // A stopping daprd still completes its calls, unless its node is lost meanwhile.
        while heartbeats.next().await.is_some() {
            last = Instant::now();
        }
        if last.elapsed() >= LOST_SILENCE {
            self.surroundings.losses.report(self.address);
        }
    }
}
