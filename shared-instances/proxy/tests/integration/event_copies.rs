//! Tests events that all replicas receive. The Lease alone must determine which replica delivers
//! such an event.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use k8s_openapi::api::coordination::v1::LeaseSpec;
use proptest::prelude::*;
use trilby_k8s::lease::{Candidate, Step};
use trilby_proxy_core::leader::{Decision, Leadership, MAX_SKEW};

/// How long after the last renewal of the Lease another replica may become the leader.
const DURATION: Duration = Duration::from_secs(10);
const SECOND: Duration = Duration::from_secs(1);

/// One replica's view of the leader election.
struct Replica {
    name: String,
    candidate: Candidate,
    leadership: Leadership,
}

impl Replica {
    fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            candidate: Candidate::new(name, DURATION),
            leadership: Leadership::default(),
        }
    }

    fn observe(&mut self, lease: &LeaseSpec, now: Instant) {
        self.candidate.observe(Some(lease), now);
        let leads = self.candidate.holds();
        let other = self.candidate.other_alive();
        self.leadership.observe(leads, other, now);
    }

    fn decide(&self, arrived: Instant) -> Decision {
        self.leadership.decide(arrived)
    }
}

/// Returns a Lease that is held by `holder`. Stores `renewed` as the transition count, so that each
/// renewal looks different. In a real Lease, the timestamp distinguishes the renewals.
fn lease(holder: &str, renewed: usize) -> LeaseSpec {
    LeaseSpec {
        holder_identity: Some(holder.to_owned()),
        lease_transitions: i32::try_from(renewed).ok(),
        ..LeaseSpec::default()
    }
}

#[test]
fn drops_copy_only_if_leader_was_alive_after_it_arrived() {
    let mut other = Replica::new("other");
    let started = Instant::now();
    assert_eq!(
        other.decide(started),
        Decision::Wait,
        "no leader has been observed"
    );
    other.observe(&lease("one", 1), started);
    assert_eq!(
        other.decide(started),
        Decision::Wait,
        "the leader may have died"
    );
    other.observe(&lease("one", 2), started + MAX_SKEW / 2);
    assert_eq!(
        other.decide(started),
        Decision::Wait,
        "the leader's copy may arrive later"
    );
    other.observe(&lease("one", 3), started + MAX_SKEW);
    assert_eq!(other.decide(started), Decision::Drop);
    let late = started + 3 * SECOND;
    let end = started + 3 * SECOND + MAX_SKEW;
    other.observe(&lease("", 4), end);
    assert_eq!(other.decide(late), Decision::Drop);
    assert_eq!(other.decide(end), Decision::Wait);
    other.observe(&lease("other", 5), end);
    assert_eq!(
        other.decide(late),
        Decision::Drop,
        "the previous leader received the event"
    );
    assert_eq!(other.decide(end), Decision::Deliver);
}

#[test]
fn former_leader_delivers_late_copies() {
    let mut one = Replica::new("one");
    let started = Instant::now();
    one.observe(&lease("one", 1), started);
    one.observe(&lease("", 2), started + 3 * SECOND);
    assert_eq!(one.decide(started + 3 * SECOND), Decision::Deliver);
    assert_eq!(one.decide(started + 3 * SECOND + MAX_SKEW), Decision::Wait);
}

/// A simulated host with one replica. The replica sees both Lease changes and events after a
/// delay.
struct SimulatedHost {
    replica: Replica,
    lease_delay: u64,
    event_delay: u64,
    ends: Option<(u64, bool)>,
    held: Vec<(u64, Instant)>,
    delivered: Vec<u64>,
}

const STEP: u64 = 50;
const EVENT: u64 = 1_000;
const LENGTH: u64 = 60_000;

/// Runs the simulation and returns how often each event was delivered. At most one replica is
/// terminating.
fn simulate(mut hosts: Vec<SimulatedHost>) -> BTreeMap<u64, usize> {
    let started = Instant::now();
    let mut history = vec![(0, lease("", 0))];
    for time in (0..LENGTH).step_by(usize::try_from(STEP).unwrap()) {
        let instant = started + Duration::from_millis(time);
        for host in &mut hosts {
            if host
                .ends
                .is_some_and(|(end, graceful)| end <= time && !graceful)
            {
                continue;
            }
            let observed = history
                .iter()
                .rev()
                .find(|(at, _)| *at == 0 || at + host.lease_delay <= time);
            let observed = observed.unwrap().1.clone();
            host.replica.observe(&observed, instant);
            let leaves = host.ends.is_some_and(|(end, _)| end <= time);
            let holder = match host.replica.candidate.next(!leaves, instant) {
                Step::Hold => Some(host.replica.name.clone()),
                Step::Release => Some(String::new()),
                Step::Wait(_) => None,
            };
            let newest = history.last().unwrap().1.clone();
            if let Some(holder) = holder
                && newest == observed
            {
                let written = lease(&holder, history.len());
                host.replica.observe(&written, instant);
                host.replica.candidate.renewed(instant);
                history.push((time, written));
            }
            // daprd stops accepting events shortly after it is asked to terminate.
            let takes = host.ends.is_none_or(|(end, _)| time < end + 100);
            if takes && time >= host.event_delay && (time - host.event_delay) % EVENT == 0 {
                host.held.push((time - host.event_delay, instant));
            }
            let SimulatedHost {
                replica: current,
                held,
                delivered,
                ..
            } = host;
            held.retain(|(event, arrived)| match current.decide(*arrived) {
                Decision::Wait => true,
                Decision::Drop => false,
                Decision::Deliver => {
                    delivered.push(*event);
                    false
                }
            });
        }
    }
    let mut counts: BTreeMap<u64, usize> = (0..LENGTH / EVENT)
        .map(|event| (event * EVENT, 0))
        .collect();
    for event in hosts.iter().flat_map(|host| &host.delivered) {
        *counts.get_mut(event).unwrap() += 1;
    }
    counts
}

fn host(name: &str, late: (u64, u64), ends: Option<(u64, bool)>) -> SimulatedHost {
    SimulatedHost {
        replica: Replica::new(name),
        lease_delay: late.0 * STEP,
        event_delay: late.1 * STEP,
        ends,
        held: Vec::new(),
        delivered: Vec::new(),
    }
}

proptest! {
    #[test]
    fn delivers_each_event_once_or_twice_during_failover(
        late in proptest::collection::vec((0_u64..4, 0_u64..9), 3),
        end in 5_000_u64..40_000,
        graceful: bool,
    ) {
        let ends = [Some((end / STEP * STEP, graceful)), None, None];
        let names = ["one", "two", "three"];
        let hosts = names.iter().zip(late).zip(ends).map(|((name, late), ends)| host(name, late, ends));
        let counts = simulate(hosts.collect());
        // Skip the last events, which may still be waiting when the simulation ends.
        let settled = counts.iter().filter(|(event, _)| **event < LENGTH - 15_000);
        for (event, count) in settled {
            let changes = event.abs_diff(end) < 15_000;
            prop_assert!(*count == 1 || (changes && *count == 2), "{event}: {count} of {counts:?}, end {end}");
        }
    }
}

#[test]
fn graceful_handover_duplicates_at_most_one_event() {
    let one = host("one", (0, 0), Some((20_000, true)));
    let counts = simulate(vec![
        one,
        host("two", (1, 1), None),
        host("three", (2, 2), None),
    ]);
    let twice = counts.values().filter(|count| **count > 1).count();
    assert!(twice <= 1, "{counts:?}");
}
