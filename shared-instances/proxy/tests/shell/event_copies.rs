//! Who delivers an event of which every instance gets a copy: decided by the Lease alone.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use k8s_openapi::api::coordination::v1::LeaseSpec;
use proptest::prelude::*;
use trilby_k8s::lease::{Candidate, Step};
use trilby_proxy_core::leader::{Decision, Leadership, MAX_SKEW};

/// Others may lead this long after the last renewal.
const DURATION: Duration = Duration::from_secs(10);
const SECOND: Duration = Duration::from_secs(1);

/// What one instance knows.
struct Instance {
    name: String,
    candidate: Candidate,
    leadership: Leadership,
}

impl Instance {
    fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            candidate: Candidate::new(name, DURATION),
            leadership: Leadership::default(),
        }
    }

    fn observe(&mut self, lease: &LeaseSpec, now: Instant) {
        self.candidate.observe(Some(lease), now);
        let (leads, other) = (self.candidate.holds(), self.candidate.other_alive());
        self.leadership.observe(leads, other, now);
    }

    fn decide(&self, arrived: Instant) -> Decision {
        self.leadership.decide(arrived)
    }
}

/// The transitions make it unlike the one before, as the time of a renewal does.
fn lease(holder: &str, renewed: usize) -> LeaseSpec {
    LeaseSpec {
        holder_identity: Some(holder.to_owned()),
        lease_transitions: i32::try_from(renewed).ok(),
        ..LeaseSpec::default()
    }
}

#[test]
fn a_copy_is_dropped_only_when_the_leader_was_there_after_it() {
    let (mut other, begun) = (Instance::new("other"), Instant::now());
    assert_eq!(other.decide(begun), Decision::Wait, "nothing is known");
    other.observe(&lease("one", 1), begun);
    assert_eq!(other.decide(begun), Decision::Wait, "that one may be gone");
    other.observe(&lease("one", 2), begun + MAX_SKEW / 2);
    assert_eq!(
        other.decide(begun),
        Decision::Wait,
        "its copy may come later"
    );
    other.observe(&lease("one", 3), begun + MAX_SKEW);
    assert_eq!(other.decide(begun), Decision::Drop);
    let (late, end) = (begun + 3 * SECOND, begun + 3 * SECOND + MAX_SKEW);
    other.observe(&lease("", 4), end);
    assert_eq!(other.decide(late), Decision::Drop);
    assert_eq!(other.decide(end), Decision::Wait);
    other.observe(&lease("other", 5), end);
    assert_eq!(other.decide(late), Decision::Drop, "the one before had it");
    assert_eq!(other.decide(end), Decision::Deliver);
}

#[test]
fn a_former_leader_delivers_what_comes_late() {
    let (mut one, begun) = (Instance::new("one"), Instant::now());
    one.observe(&lease("one", 1), begun);
    one.observe(&lease("", 2), begun + 3 * SECOND);
    assert_eq!(one.decide(begun + 3 * SECOND), Decision::Deliver);
    assert_eq!(one.decide(begun + 3 * SECOND + MAX_SKEW), Decision::Wait);
}

/// A machine with one instance, which hears of the lease late and gets its copies late.
struct Machine {
    instance: Instance,
    hears_after: u64,
    is_late_by: u64,
    ends: Option<(u64, bool)>,
    held: Vec<(u64, Instant)>,
    delivered: Vec<u64>,
}

const STEP: u64 = 50;
const EVENT: u64 = 1_000;
const LENGTH: u64 = 60_000;

/// How often each event was delivered. Each instance has at most one that is on its way out.
fn simulate(mut machines: Vec<Machine>) -> BTreeMap<u64, usize> {
    let begun = Instant::now();
    let mut history = vec![(0, lease("", 0))];
    for time in (0..LENGTH).step_by(usize::try_from(STEP).unwrap()) {
        let instant = begun + Duration::from_millis(time);
        for machine in &mut machines {
            if machine
                .ends
                .is_some_and(|(end, gracious)| end <= time && !gracious)
            {
                continue;
            }
            let heard = history
                .iter()
                .rev()
                .find(|(at, _)| *at == 0 || at + machine.hears_after <= time);
            let heard = heard.unwrap().1.clone();
            machine.instance.observe(&heard, instant);
            let leaves = machine.ends.is_some_and(|(end, _)| end <= time);
            let holder = match machine.instance.candidate.next(!leaves, instant) {
                Step::Hold => Some(machine.instance.name.clone()),
                Step::Release => Some(String::new()),
                Step::Wait(_) => None,
            };
            let newest = history.last().unwrap().1.clone();
            if let Some(holder) = holder.filter(|_| newest == heard) {
                let written = lease(&holder, history.len());
                machine.instance.observe(&written, instant);
                machine.instance.candidate.renewed(instant);
                history.push((time, written));
            }
            // Its daprd takes no events any more soon after it was told to end.
            let takes = machine.ends.is_none_or(|(end, _)| time < end + 100);
            if takes && time >= machine.is_late_by && (time - machine.is_late_by) % EVENT == 0 {
                machine.held.push((time - machine.is_late_by, instant));
            }
            let Machine {
                instance: knows,
                held,
                delivered,
                ..
            } = machine;
            held.retain(|(event, arrived)| match knows.decide(*arrived) {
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
    for event in machines.iter().flat_map(|machine| &machine.delivered) {
        *counts.get_mut(event).unwrap() += 1;
    }
    counts
}

fn machine(name: &str, late: (u64, u64), ends: Option<(u64, bool)>) -> Machine {
    Machine {
        instance: Instance::new(name),
        hears_after: late.0 * STEP,
        is_late_by: late.1 * STEP,
        ends,
        held: Vec::new(),
        delivered: Vec::new(),
    }
}

proptest! {
    #[test]
    fn every_event_is_delivered_and_once_unless_the_leader_changes(
        late in proptest::collection::vec((0_u64..4, 0_u64..9), 3),
        end in 5_000_u64..40_000,
        gracious: bool,
    ) {
        let ends = [Some((end / STEP * STEP, gracious)), None, None];
        let names = ["one", "two", "three"];
        let machines = names.iter().zip(late).zip(ends).map(|((name, late), ends)| machine(name, late, ends));
        let counts = simulate(machines.collect());
        // The last ones may wait at the end.
        let settled = counts.iter().filter(|(event, _)| **event < LENGTH - 15_000);
        for (event, count) in settled {
            let changes = event.abs_diff(end) < 15_000;
            prop_assert!(*count == 1 || (changes && *count == 2), "{event}: {count} of {counts:?}, end {end}");
        }
    }
}

#[test]
fn a_leader_that_says_goodbye_leaves_next_to_nothing_to_do_twice() {
    let one = machine("one", (0, 0), Some((20_000, true)));
    let counts = simulate(vec![
        one,
        machine("two", (1, 1), None),
        machine("three", (2, 2), None),
    ]);
    let twice = counts.values().filter(|count| **count > 1).count();
    assert!(twice <= 1, "{counts:?}");
}
