//! Injects random faults into the placement replicas.

use std::{
    fmt,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use tokio::time::sleep;

use crate::replicas::{
    FAILOVER_TIMEOUT,
    members::{Incarnation, Replicas},
};

/// A seeded pseudo-random generator that chooses the faults.
pub(crate) struct Random(u64);

/// A fault that was injected into a replica.
pub(crate) struct Fault {
    pub(crate) kind: FaultKind,
    /// The replica process that the fault hit.
    victim: Incarnation,
    /// Index of the replica that was the leader before the fault.
    pub(crate) leader: usize,
    pub(crate) since: Instant,
    /// How long after the fault the test observed a leader other than `victim`.
    pub(crate) failover_time: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultKind {
    Kill,
    Stop,
    Freeze,
}

/// How long a replica stays frozen. This time is long enough for the leader's lease to expire and
/// for a new leader to be elected.
const FREEZE_DURATION: Duration = Duration::from_secs(5);

// === impl Random ===

impl Random {
    /// Seeds the generator from `PLACEMENT_SEED` or the clock, and prints the seed.
    pub(crate) fn seeded() -> Self {
        let clock = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let seed = crate::replicas::variable("PLACEMENT_SEED");
        let seed = seed.unwrap_or_else(|| u64::try_from(clock().as_millis()).unwrap()) | 1;
        println!("PLACEMENT_SEED={seed}");
        Self(seed)
    }

    fn draw(&mut self, below: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 % u64::try_from(below).unwrap()).unwrap()
    }

    /// Sleeps for a random time of up to two seconds.
    pub(crate) async fn pause(&mut self) {
        let milliseconds = u64::try_from(self.draw(2_000)).unwrap();
        sleep(Duration::from_millis(milliseconds)).await;
    }

    /// Kills, stops or freezes a random replica. The leader is chosen half of the time. Returns
    /// once there is a leader.
    pub(crate) async fn inject_fault(&mut self, replicas: &Replicas) -> Fault {
        let leader = replicas.wait_for_leader(FAILOVER_TIMEOUT).await;
        let candidates = [leader, leader, leader + 1, leader + 2];
        let victim = candidates[self.draw(candidates.len())] % 3;
        let kind = [FaultKind::Kill, FaultKind::Stop, FaultKind::Freeze][self.draw(3)];
        let incarnation = replicas.incarnation(victim);
        let since = Instant::now();
        let failover_time = match kind {
            FaultKind::Kill => replicas.kill(victim).await,
            FaultKind::Stop => replicas.stop(victim).await,
            FaultKind::Freeze => replicas.freeze(victim, FREEZE_DURATION).await,
        };
        Fault {
            kind,
            victim: incarnation,
            leader,
            since,
            failover_time,
        }
    }
}

// === impl Fault ===

impl Fault {
    /// Returns true if the fault hit a follower.
    pub(crate) fn hit_follower(&self) -> bool {
        self.victim.0 != self.leader
    }

    /// Returns the process that has exited because of the fault, if any. A frozen follower keeps
    /// running, and can win an election after it resumes.
    pub(crate) fn ended_process(&self) -> Option<Incarnation> {
        let survives = self.kind == FaultKind::Freeze && self.hit_follower();
        (!survives).then_some(self.victim)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = if self.hit_follower() {
            "follower"
        } else {
            "leader"
        };
        let kind = self.kind;
        let replica = self.victim.0;
        let elapsed = self.failover_time;
        write!(
            f,
            "{kind:?} {role} {replica}: leader available after {elapsed:.2?}"
        )
    }
}
