//! Kills and pauses the three placement replicas while actors are being called.
//!
//! `TRILBY_KILLS` sets the number of faults (default: 6).

mod calls;
mod replicas;

use std::time::{Duration, Instant};

use trilby_e2e::Install;
use trilby_test_process::{LeaderTerms, Wait};

use self::{
    calls::Calls,
    replicas::{FaultKind, Replica},
};
use crate::cluster::{rolling_restart::scale, stage::with_own_control_plane};

/// Timeout for electing a new leader, with a margin for a busy host.
const DEADLINE: Duration = Duration::from_mins(1);
/// Time for sidecars to connect to a new leader. A sidecar may first dial the replica that is down.
const RECONNECT: Duration = Duration::from_secs(10);
/// How long a replica stays paused. The pause is long enough for the leader's lease to expire and
/// for a new leader to be elected.
const PAUSED: Duration = Duration::from_secs(5);
/// Interval at which the replicas are polled to find the leader.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Chart values that run three placement replicas and enable their state endpoint. The endpoint
/// shows whether a replica is the leader.
const VALUES: [&str; 3] = [
    "global.scheduler.enabled=false",
    "dapr_placement.ha=true",
    "dapr_placement.metadataEnabled=true",
];

#[test]
#[ignore = "needs the local cluster"]
fn actors_stay_available_when_placement_is_killed_or_paused() {
    let kills = std::env::var("TRILBY_KILLS").ok();
    let kills = kills.map_or(6, |kills| kills.parse().unwrap());
    with_own_control_plane(&VALUES, |install, apps| {
        scale(apps, 2);
        let mut watch = Watch::new(install);
        let calls = Calls::wait_for_actors(apps);
        let outcome = calls.during(|| (0..kills).for_each(|round| watch.round(round)));
        println!(
            "{kills} kills and pauses, longest time without a leader {:.2?}; actors: {outcome}",
            watch.longest
        );
        let interrupted = watch.longest + RECONNECT;
        assert!(outcome.slowest < interrupted, "{outcome}");
        calls::check_failures(&outcome, &watch.leader_faults, interrupted);
    });
}

/// Injects faults into the placement replicas and tracks which one is the leader.
struct Watch<'a> {
    install: &'a Install<'a>,
    started: Instant,
    replicas: Vec<Replica>,
    terms: LeaderTerms<Replica>,
    /// The times at which a leader was killed or paused.
    leader_faults: Vec<Instant>,
    /// The longest time without a leader.
    longest: Duration,
}

// === impl Watch ===

impl<'a> Watch<'a> {
    fn new(install: &'a Install<'a>) -> Self {
        Self {
            install,
            started: Instant::now(),
            replicas: Vec::new(),
            terms: LeaderTerms::default(),
            leader_faults: Vec::new(),
            longest: Duration::ZERO,
        }
    }

    /// Kills or pauses one replica, waits for a leader, and then waits until all replicas are ready
    /// again.
    fn round(&mut self, round: usize) {
        self.replicas = replicas::list(self.install.kube);
        assert_eq!(
            self.replicas.len(),
            3,
            "all replicas should run on this host"
        );
        let leader = self.other_leader(None);
        let (victim, kind) = self.choose(round, &leader);
        let since = Instant::now();
        let paused = victim.inject_fault(kind);
        self.other_leader(Some(&victim));
        let failover_time = since.elapsed();
        self.longest = self.longest.max(failover_time);
        if kind == FaultKind::Pause {
            self.observe_for(PAUSED.saturating_sub(failover_time));
            drop(paused);
            // The resumed replica must not send its stale state to any sidecar.
            self.observe_for(PAUSED / 2);
        }
        let role = if victim == leader {
            "leader"
        } else {
            "follower"
        };
        println!(
            "round {round}: {kind:?} {role} {victim}: leader available after {failover_time:.2?}"
        );
        if victim == leader {
            self.leader_faults.push(since);
        }
        assert_eq!(
            self.terms.overlap(),
            None,
            "two replicas led at the same time"
        );
        if kind == FaultKind::Kill || victim == leader {
            // A paused leader exits when it resumes. Replace the pod to avoid the kubelet's restart
            // backoff.
            victim.replace(self.install.kube);
        }
        self.install.ready().unwrap();
    }

    /// Chooses the target replica and the kind of fault for iteration `round`. The targets repeat
    /// every four iterations: leader, leader, first follower, second follower.
    fn choose(&self, round: usize, leader: &Replica) -> (Replica, FaultKind) {
        let at = self
            .replicas
            .iter()
            .position(|replica| replica == leader)
            .unwrap();
        let victim = (at + [0, 0, 1, 2][round % 4]) % self.replicas.len();
        let kind = if round / 4 % 2 == round % 2 {
            FaultKind::Kill
        } else {
            FaultKind::Pause
        };
        (self.replicas[victim].clone(), kind)
    }

    /// Waits until a replica is the leader, and returns that replica. The replica in `other_than`
    /// does not count.
    fn other_leader(&mut self, other_than: Option<&Replica>) -> Replica {
        let elected = || {
            let mut leading = self.poll_leaders().into_iter();
            Ok(leading.find(|replica| Some(replica) != other_than))
        };
        let wait = Wait::new("a replica leads", DEADLINE).every(POLL_INTERVAL);
        wait.until(elected).unwrap()
    }

    fn observe_for(&mut self, time: Duration) {
        let since = Instant::now();
        while since.elapsed() < time {
            self.poll_leaders();
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Polls each replica in turn. Records and returns all replicas that currently act as the
    /// leader.
    fn poll_leaders(&mut self) -> Vec<Replica> {
        let mut leading = Vec::new();
        for replica in &self.replicas {
            if replica.leads() {
                self.terms.record(replica.clone(), self.started.elapsed());
                leading.push(replica.clone());
            }
        }
        leading
    }
}
