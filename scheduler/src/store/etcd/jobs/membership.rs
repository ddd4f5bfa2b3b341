//! Coordinates with the other replicas to partition the jobs.
//!
//! Each replica keeps a leadership key in etcd, attached to its lease. The replicas have a quorum
//! when all of them agree on the set of keys. A replica fires jobs only while there is a quorum.

use std::{convert::Infallible, time::Duration};

use prost::DecodeError;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use trilby_proto::etcd::{TxnRequest, compare::TargetUnion};
use trilby_runtime::{Backoff, chain, now};
use trilby_scheduler_core::{
    PartitionEvent, Quorum, etcd::keys::LEADERSHIP, etcd::membership::LeadershipKey,
    etcd::membership::Replica, etcd::membership::Step,
};

use crate::store::etcd::events;
use crate::{
    dispatcher::DispatcherHandle,
    store::{
        environment::Member,
        etcd::client::{
            Client, Lease, Watch, fence,
            request::{end, expect, put},
        },
    },
};

/// Minimum and maximum backoff between attempts to join, for example while etcd is unreachable.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(3)];

/// How long a replica that restarted after a crash stays out of the cluster. The other replicas
/// must notice that it has left, and they fire its jobs meanwhile. The delay is shorter than the
/// pause of workflows, so that the second list of replicas cancels no step.
const REJOIN_DELAY: Duration = Duration::from_secs(2);
/// Interval between checks for stalled tasks in this process.
const LIVENESS_INTERVAL: Duration = Duration::from_secs(2);

/// The task that maintains this replica's membership in the scheduler cluster.
#[derive(Debug)]
pub(super) struct Membership {
    member: Member,
    /// True if no other running process can have the ID of `member`.
    is_unique: bool,
    etcd: Client,
    dispatcher: DispatcherHandle,
    quorum: watch::Sender<Option<Quorum>>,
}

/// The reason why a replica has to rejoin the cluster.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("the etcd lease was lost")]
    Lease,
    #[error("a task is stalled, so the other replicas take over the jobs: {0}")]
    Stalled(String),
    #[error("etcd request failed: {0}")]
    Etcd(String),
    #[error("a key under {LEADERSHIP} was not written by a scheduler; delete it")]
    Key(#[from] DecodeError),
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        Self::Etcd(status.message().to_owned())
    }
}

// === impl Membership ===

impl Membership {
    pub(super) fn new(
        member: &Member,
        is_unique: bool,
        etcd: &Client,
        dispatcher: &DispatcherHandle,
    ) -> Self {
        Self {
            member: member.clone(),
            is_unique,
            etcd: etcd.clone(),
            dispatcher: dispatcher.source(),
            quorum: watch::Sender::new(None),
        }
    }

    /// Returns a receiver of the current quorum, which is `None` while the replicas do not agree.
    pub(super) fn quorum(&self) -> watch::Receiver<Option<Quorum>> {
        self.quorum.subscribe()
    }

    /// Keeps this replica in the cluster until `stopping` is canceled, then leaves. Rejoins after
    /// any failure.
    pub(super) async fn run(self, stopping: CancellationToken) {
        let mut backoff = Backoff::new(RETRY_INTERVALS[0], RETRY_INTERVALS[1]);
        while !stopping.is_cancelled() {
            let started = Instant::now();
            if let Err(failure) = self.join(&stopping).await {
                self.stop_firing();
                events::membership_lost(&self.member.pod_events, &chain(&failure));
                if started.elapsed() > RETRY_INTERVALS[1] {
                    backoff.reset();
                }
                stopping.run_until_cancelled(backoff.wait()).await;
            }
        }
    }

    /// Acquires a lease and participates in the cluster. Returns `Ok` only after `stopping` is
    /// canceled.
    async fn join(&self, stopping: &CancellationToken) -> Result<(), Failure> {
        let granted = stopping.run_until_cancelled(async {
            self.wait_for_liveness(true).await;
            Lease::grant(&self.etcd).await
        });
        let granted = granted.await;
        let Some(lease) = granted.transpose()? else {
            return Ok(());
        };
        let renewed = |remaining| self.dispatcher.leased(now() + remaining);
        let result = tokio::select! {
            () = lease.lost(renewed) => return Err(Failure::Lease),
            result = self.participate(lease.id(), stopping) => result,
            () = self.wait_for_liveness(false) => {
                Err(Failure::Stalled(self.member.health.stalled().join(", ")))
            }
        };
        self.stop_firing();
        lease.revoke().await;
        result
    }

    /// Waits until the result of the process's liveness check equals `is_live`. A replica that
    /// fails this check must not hold a lease, because it would own jobs without firing them.
    async fn wait_for_liveness(&self, is_live: bool) {
        while self.member.health.is_live() != is_live {
            sleep(LIVENESS_INTERVAL).await;
        }
    }

    async fn participate(&self, lease: i64, stopping: &CancellationToken) -> Result<(), Failure> {
        let replica = Replica::new(&self.member.id, rand::random(), self.member.address.clone());
        let running = stopping.run_until_cancelled(self.run_membership(&replica, lease));
        running.await.transpose().map(drop)
    }

    async fn run_membership(&self, replica: &Replica, lease: i64) -> Result<Infallible, Failure> {
        if self.is_unique {
            self.revoke_predecessor(replica).await?;
        }
        let (mut keys, revision) = leadership_keys(&self.etcd).await?;
        let mut changes = Watch::open(&self.etcd, LEADERSHIP, end(LEADERSHIP), revision).await?;
        loop {
            self.take_step(replica, lease, replica.next_step(&keys)?)
                .await?;
            changes.next().await?;
            (keys, _) = leadership_keys(&self.etcd).await?;
        }
    }

    /// Revokes the lease of a crashed process that had the same ID. Otherwise this replica would
    /// have to wait for that lease to expire.
    async fn revoke_predecessor(&self, replica: &Replica) -> Result<(), Status> {
        let Some(key) = self.etcd.get(replica.key().to_owned()).await? else {
            return Ok(());
        };
        Lease::of(&self.etcd, &key).revoke().await;
        let (others, _) = leadership_keys(&self.etcd).await?;
        if !others.is_empty() {
            sleep(REJOIN_DELAY).await;
        }
        Ok(())
    }

    async fn take_step(&self, replica: &Replica, lease: i64, step: Step) -> Result<(), Failure> {
        if let Step::Quorum(quorum) = step {
            self.quorum.send_if_modified(|current| {
                let has_changed = current.as_ref() != Some(&quorum);
                if has_changed {
                    tracing::info!(
                        replicas = quorum.hosts.len(),
                        partition = quorum.partition.index,
                        "scheduler replicas reached a quorum"
                    );
                    *current = Some(quorum);
                }
                has_changed
            });
            return Ok(());
        }
        // Stop firing jobs before the other replicas can see that this replica agrees with them.
        self.stop_firing();
        let key = replica.key().to_owned();
        match step {
            Step::Join(value) => {
                self.etcd.create(key, value.into(), lease).await?;
            }
            Step::Update { previous, value } => {
                let transaction = TxnRequest {
                    compare: vec![expect(key.clone(), TargetUnion::Value(previous.into()))],
                    // Raise the fence to invalidate the pending writes of a disconnected replica,
                    // which cannot raise the fence itself.
                    success: vec![put(key, value, lease), fence::raise()],
                    failure: Vec::new(),
                };
                self.etcd.transact(transaction).await?;
            }
            Step::Wait | Step::Quorum(_) => {}
        }
        Ok(())
    }

    fn stop_firing(&self) {
        if self.quorum.send_replace(None).is_some() {
            self.dispatcher.send_now(PartitionEvent::QuorumLost);
        }
    }
}

/// Returns the leadership keys and the revision at which they were read.
async fn leadership_keys(etcd: &Client) -> Result<(Vec<LeadershipKey>, i64), Status> {
    let (keys, revision) = etcd.snapshot(LEADERSHIP).await?;
    let keys = keys.into_iter().map(|found| LeadershipKey {
        key: String::from_utf8_lossy(&found.key).into_owned(),
        value: found.value.into(),
    });
    Ok((keys.collect(), revision))
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, pause, resume, timeout};
    use trilby_runtime::{Health, LoopMonitor};
    use trilby_scheduler_core::Ownership;

    use super::*;
    use crate::{dispatcher::Dispatcher, store::etcd::server::with_test_store};

    fn membership(etcd: &Client, health: &Health) -> Membership {
        let (_, dispatcher) = Dispatcher::for_tests(Ownership::Partitioned);
        let member = Member {
            health: health.clone(),
            ..Member::for_tests()
        };
        Membership::new(&member, true, etcd, &dispatcher)
    }

    #[tokio::test]
    async fn replica_releases_its_jobs_while_its_dispatcher_is_stalled() {
        with_test_store(async |etcd| {
            let health = Health::default();
            let membership = membership(&etcd, &health);
            let mut quorum = membership.quorum();
            let stopping = CancellationToken::new();
            let test = async {
                let iteration = health.monitor("dispatcher").iteration();
                quorum.wait_for(Option::is_some).await.unwrap();
                let lease = etcd.snapshot(LEADERSHIP).await.unwrap().0[0].lease;
                // Small steps let the replica renew its lease, so that it does not simply expire.
                for _ in 0..LoopMonitor::STALL_TIMEOUT.as_secs() {
                    pause();
                    advance(Duration::from_secs(1)).await;
                    resume();
                    etcd.revision().await.unwrap();
                }
                quorum.wait_for(Option::is_none).await.unwrap();
                while !etcd.snapshot(LEADERSHIP).await.unwrap().0.is_empty() {}
                drop(iteration);
                quorum.wait_for(Option::is_some).await.unwrap();
                assert_ne!(etcd.snapshot(LEADERSHIP).await.unwrap().0[0].lease, lease);
                stopping.cancel();
            };
            let both = Box::pin(async { tokio::join!(membership.run(stopping.clone()), test) });
            timeout(Duration::from_mins(1), both).await.unwrap();
        })
        .await;
    }
}
