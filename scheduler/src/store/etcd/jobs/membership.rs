//! Coordinates with the other replicas to partition the jobs.
//!
//! Each replica keeps a leadership key in etcd, attached to its lease. The replicas have a quorum
//! when all of them agree on the set of keys. A replica fires jobs only while there is a quorum.

use std::{collections::BTreeSet, time::Duration};

use jiff::SignedDuration;
use parking_lot::Mutex;
use prost::DecodeError;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use trilby_proto::etcd::{TxnRequest, compare::TargetUnion};
use trilby_runtime::{Backoff, Target, chain, now};
use trilby_scheduler_core::{
    PartitionEvent, Quorum, clock::Comparison, clock::Trust, etcd::keys::LEADERSHIP,
    etcd::membership::LeadershipKey, etcd::membership::Replica, etcd::membership::Step,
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
/// must publish a list without it, because daprd dials new connections only after a changed list.
const REJOIN_DELAY: Duration = Duration::from_secs(2);
/// Interval between checks for stalled tasks in this process.
const LIVENESS_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between the reads that detect a hung etcd member.
const READ_INTERVAL: Duration = Duration::from_secs(4);
/// Time without such a read after which the replica stops renewing its lease. A member that is only
/// slow has the TTL of the lease to catch up, and the jobs of a hung member wait for both times.
const HANG_TIMEOUT: Duration = Duration::from_secs(15);
/// Interval between checks for a jump of the clock.
const CLOCK_INTERVAL: Duration = Duration::from_secs(1);

/// The task that maintains this replica's membership in the scheduler cluster.
#[derive(Debug)]
pub(super) struct Membership {
    member: Member,
    /// True if no other running process can have the ID of `member`.
    is_unique: bool,
    etcd: Client,
    dispatcher: DispatcherHandle,
    quorum: watch::Sender<Option<Quorum>>,
    /// The addresses of the replicas in the latest quorum.
    last_hosts: Mutex<Vec<String>>,
    /// The addresses of the other replicas that the flags name.
    peers: Vec<String>,
    trust: Mutex<Trust>,
    /// A readiness condition that is unmet while the replica's volume or clock keeps it out.
    may_be_member: Target,
}

/// The reason why a replica has to rejoin the cluster.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("the etcd lease was lost")]
    Lease,
    #[error("a task is stalled, so the other replicas take over the jobs: {0}")]
    Stalled(String),
    #[error("the etcd lease expired, because etcd completes no reads; check the replica's volume")]
    Hung,
    #[error("the clock has jumped by {} s, and no other replica has confirmed the time yet", .0.as_secs())]
    Jumped(SignedDuration),
    #[error("the clock differs by {} s from that of another replica or of the API server", .0.as_secs())]
    WrongClock(SignedDuration),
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
        peers: Vec<String>,
        etcd: &Client,
        dispatcher: &DispatcherHandle,
    ) -> Self {
        Self {
            member: member.clone(),
            is_unique,
            etcd: etcd.clone(),
            dispatcher: dispatcher.source(),
            quorum: watch::Sender::new(None),
            last_hosts: Mutex::default(),
            peers,
            trust: Mutex::default(),
            may_be_member: member.health.target("scheduler-membership"),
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
        self.may_be_member.ready();
        while !stopping.is_cancelled() {
            let started = Instant::now();
            if let Err(failure) = self.join(&stopping).await {
                self.stop_firing();
                self.report(&failure);
                if started.elapsed() > RETRY_INTERVALS[1] {
                    backoff.reset();
                }
                stopping.run_until_cancelled(backoff.wait()).await;
            }
        }
    }

    fn report(&self, failure: &Failure) {
        if matches!(
            failure,
            Failure::Hung | Failure::Jumped(_) | Failure::WrongClock(_)
        ) {
            self.may_be_member.unready();
        }
        events::membership_lost(&self.member.pod_events, &chain(failure));
    }

    /// Acquires a lease and participates in the cluster. Returns `Ok` only after `stopping` is
    /// canceled.
    async fn join(&self, stopping: &CancellationToken) -> Result<(), Failure> {
        let granted = stopping.run_until_cancelled(async {
            self.wait_for_liveness(true).await;
            self.wait_for_correct_clock().await?;
            Lease::grant(&self.etcd).await
        });
        let granted = granted.await;
        let Some(lease) = granted.transpose()? else {
            return Ok(());
        };
        self.may_be_member.ready();
        // After a jump ahead, the dispatcher's lease has expired by the new time. It must stay so.
        let renewed = |remaining| {
            if let Ok(now) = self.member.clock.now() {
                self.dispatcher.leased(now + remaining);
            }
        };
        let last_read = Mutex::new(Instant::now());
        let is_reading = || last_read.lock().elapsed() < HANG_TIMEOUT;
        let result = tokio::select! {
            () = lease.lost(is_reading, renewed) => {
                return Err(if is_reading() { Failure::Lease } else { Failure::Hung });
            }
            never = self.keep_reading(&last_read) => match never {},
            jump = self.wait_for_jump() => Err(Failure::Jumped(jump)),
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

    /// Records when etcd has last responded to a linearizable read. A member whose volume hangs still
    /// renews leases, because it forwards the renewals to its leader without Raft.
    async fn keep_reading(&self, last_read: &Mutex<Instant>) -> ! {
        loop {
            // A member that rejects the read does not hang.
            let _ = self.etcd.revision().await;
            *last_read.lock() = Instant::now();
            sleep(READ_INTERVAL).await;
        }
    }

    /// Waits until the clock jumps, and returns by how much.
    async fn wait_for_jump(&self) -> SignedDuration {
        loop {
            match self.member.clock.now() {
                Ok(time) => self.member.clock.accept(time),
                Err(jump) => return jump,
            }
            sleep(CLOCK_INTERVAL).await;
        }
    }

    /// Waits until the clock counts as correct, after the start of the process or after a jump.
    async fn wait_for_correct_clock(&self) -> Result<(), Status> {
        let clock = &self.member.clock;
        loop {
            let trust = *self.trust.lock();
            if trust != Trust::Unchecked && clock.now().is_ok() {
                break;
            }
            let (members, _) = leadership_keys(&self.etcd).await?;
            let comparison = self.compare_clock(&members).await;
            if trust.accepts(comparison, !members.is_empty()) {
                break;
            }
            if let Comparison::Contradicted(offset) = comparison {
                *self.trust.lock() = Trust::Refuted;
                if trust == Trust::Unchecked {
                    // From now on, the offset counts as a jump away from the witness's time.
                    clock.accept(now() - offset);
                    self.report(&Failure::WrongClock(offset));
                }
            }
            sleep(CLOCK_INTERVAL).await;
        }
        *self.trust.lock() = Trust::Accepted;
        clock.accept(now());
        Ok(())
    }

    async fn compare_clock(&self, members: &[LeadershipKey]) -> Comparison {
        // A replica that is not a member may be waiting for a witness too.
        let mut others = BTreeSet::from_iter(self.last_hosts.lock().clone());
        others.extend(self.peers.iter().cloned());
        others.extend(members.iter().filter_map(|member| member.address().ok()));
        others.remove(&self.member.address);
        self.member.witnesses.compare(&others).await
    }

    async fn participate(&self, lease: i64, stopping: &CancellationToken) -> Result<(), Failure> {
        let replica = Replica::new(&self.member.id, rand::random(), self.member.address.clone());
        let running = stopping.run_until_cancelled(self.run_membership(&replica, lease));
        running.await.transpose().map(drop)
    }

    async fn run_membership(&self, replica: &Replica, lease: i64) -> Result<!, Failure> {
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
            self.last_hosts.lock().clone_from(&quorum.hosts);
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
    use futures::future::join;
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
        Membership::new(&member, true, Vec::new(), etcd, &dispatcher)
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

    #[tokio::test]
    async fn replica_with_a_wrong_clock_stays_out_while_another_one_fires_the_jobs() {
        with_test_store(async |etcd| {
            let health = Health::default();
            let wrong = membership(&etcd, &health);
            let mut other = membership(&etcd, &Health::default());
            other.member.id = "other".to_owned();
            let clock = wrong.member.clock.clone();
            let jump = || clock.accept(now() - Duration::from_hours(24));
            let [mut wrong_quorum, mut other_quorum] = [wrong.quorum(), other.quorum()];
            let [stop_wrong, stop_other] = [CancellationToken::new(), CancellationToken::new()];
            let test = async {
                wait_for_replicas(&mut other_quorum, 2).await;
                jump();
                wait_for_replicas(&mut other_quorum, 1).await;
                sleep(2 * CLOCK_INTERVAL).await;
                assert!(wrong_quorum.borrow().is_none());
                assert!(!health.is_healthy());

                clock.accept(now());
                wait_for_replicas(&mut other_quorum, 2).await;
                assert!(health.is_healthy());
                jump();
                wait_for_replicas(&mut other_quorum, 1).await;
                stop_other.cancel();
                wait_for_replicas(&mut wrong_quorum, 1).await;
                stop_wrong.cancel();
            };
            let replicas = join(wrong.run(stop_wrong.clone()), other.run(stop_other.clone()));
            let all = Box::pin(join(replicas, test));
            timeout(Duration::from_mins(1), all).await.unwrap();
        })
        .await;
    }

    async fn wait_for_replicas(quorum: &mut watch::Receiver<Option<Quorum>>, count: usize) {
        let has_count = |quorum: &Quorum| quorum.hosts.len() == count;
        let reached = quorum.wait_for(|quorum| quorum.as_ref().is_some_and(has_count));
        reached.await.unwrap();
    }
}
