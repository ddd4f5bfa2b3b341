use std::time::Duration;

use trilby_testbed::{
    Node,
    workload::{Event, Impact, Ticks},
};

use super::{Report, Rule, check};

/// Runs the checker on `events`. Each event is paired with its time in seconds.
fn report(events: impl IntoIterator<Item = (u64, Event)>) -> Report {
    let entry = |(seconds, event)| (Duration::from_secs(seconds), event);
    check(&events.into_iter().map(entry).collect::<Vec<_>>())
}

/// Runs the checker on a history that consists of one acknowledged job and `events`. The job is
/// first due 10 s after the start.
fn job(period: Option<u64>, events: impl IntoIterator<Item = (u64, Event)>) -> Report {
    let acknowledged = Event::Acknowledged { job: "job".into() };
    let start = [(0, requested(period)), (0, acknowledged)];
    report(start.into_iter().chain(events))
}

fn rules(report: &Report) -> Vec<Rule> {
    let violations = report.violations.iter();
    violations.map(|violation| violation.rule).collect()
}

fn requested(period: Option<u64>) -> Event {
    let ticks = Ticks {
        first: Duration::from_secs(10),
        period: period.map(Duration::from_secs),
    };
    let job = "job".into();
    Event::Requested { job, ticks }
}

fn delivered(second: u64) -> (u64, Event) {
    let job = "job".into();
    let sidecar = Node::Sidecar(0);
    (second, Event::Delivered { job, sidecar })
}

fn counted(second: u64, revision: i64, count: u64) -> (u64, Event) {
    let job = "job".into();
    let event = Event::Counted {
        job,
        revision,
        count,
    };
    (second, event)
}

fn injected(second: u64) -> (u64, Event) {
    let fault = "fault".into();
    let impact = Impact::Outage;
    (second, Event::Injected { fault, impact })
}

fn harmless(second: u64, exempt_job: Option<&str>) -> (u64, Event) {
    let fault = "fault".into();
    let exempt_job = exempt_job.map(Into::into);
    let impact = Impact::Harmless { exempt_job };
    (second, Event::Injected { fault, impact })
}

fn called(index: u8) -> (u64, Event) {
    let actor = "actor".into();
    let sidecar = Node::Sidecar(index);
    (0, Event::Called { actor, sidecar })
}

fn deactivated(index: u8) -> (u64, Event) {
    let actor = "actor".into();
    let sidecar = Node::Sidecar(index);
    (0, Event::Deactivated { actor, sidecar })
}

#[test]
fn late_ticks_are_reported_but_are_not_violations() {
    let report = job(Some(10), [10, 37, 37, 40].map(delivered));
    assert_eq!(rules(&report), []);
    assert_eq!(report.repeating_lateness, Duration::from_secs(17));
    assert_eq!((report.counts.deliveries, report.counts.repeats), (4, 0));
}

#[test]
fn an_acknowledged_job_must_be_delivered() {
    let report = job(None, [(5, Event::Stopped)]);
    assert_eq!(rules(&report), [Rule::NoLoss]);
}

#[test]
fn an_unacknowledged_job_may_or_may_not_be_delivered() {
    for last in [(20, Event::Stopped), delivered(20)] {
        assert_eq!(rules(&report([(0, requested(None)), last])), []);
    }
}

#[test]
fn a_missing_tick_is_lost_and_counts_as_late() {
    let report = job(Some(10), [delivered(10), (25, Event::Stopped)]);
    assert_eq!(rules(&report), [Rule::NoLoss]);
    assert_eq!(report.repeating_lateness, Duration::from_secs(5));
    assert_eq!(report.backlog, Duration::from_secs(5));
}

#[test]
fn ticks_after_the_stop_are_not_required() {
    let events = [delivered(10), (15, Event::Stopped), (60, Event::Healed)];
    assert_eq!(rules(&job(Some(10), events)), []);
}

#[test]
fn a_counted_tick_must_have_been_delivered() {
    let events = [delivered(10), counted(20, 1, 2), delivered(21)];
    assert_eq!(rules(&job(Some(10), events)), [Rule::NoLoss]);
}

#[test]
fn a_fault_does_not_excuse_an_early_delivery() {
    let report = job(None, [injected(1), delivered(9), delivered(10)]);
    assert_eq!(rules(&report), [Rule::NotEarly]);
}

#[test]
fn the_counter_distinguishes_an_early_tick_from_a_repeat() {
    let events = [injected(1), delivered(10), delivered(15), counted(15, 1, 2)];
    assert_eq!(rules(&job(Some(10), events)), [Rule::NotEarly]);
}

#[test]
fn counters_are_compared_in_the_order_of_revisions() {
    let with = |writes: [(i64, u64); 3]| {
        let writes = writes.map(|(revision, count)| counted(20, revision, count));
        let deliveries = [10, 20].map(delivered).into_iter();
        rules(&job(Some(10), deliveries.chain(writes)))
    };
    assert_eq!(with([(6, 2), (5, 1), (7, 2)]), []);
    assert_eq!(with([(5, 2), (6, 1), (6, 1)]), [Rule::MonotonicCounter]);
    assert_eq!(with([(6, 1), (5, 2), (6, 1)]), [Rule::MonotonicCounter]);
}

#[test]
fn a_repeat_without_a_fault_is_a_violation() {
    let before = [delivered(10), delivered(11)];
    assert_eq!(rules(&job(None, before)), [Rule::BoundedRepeats]);
    let recovered = (11, Event::Recovered);
    let after = [injected(1), delivered(10), recovered, delivered(12)];
    assert_eq!(rules(&job(None, after)), [Rule::BoundedRepeats]);
}

#[test]
fn each_fault_allows_two_repeats() {
    let fault = |repeats| std::iter::once(injected(10)).chain(vec![delivered(10); repeats]);
    let with = |first, second| {
        let events = [delivered(10)].into_iter();
        let events = events.chain(fault(first)).chain([(10, Event::Recovered)]);
        rules(&job(None, events.chain(fault(second))))
    };
    assert_eq!(with(2, 2), []);
    assert_eq!(with(0, 3), [Rule::BoundedRepeats]);
}

#[test]
fn combined_faults_allow_four_repeats() {
    let with = |repeats| {
        let events = [delivered(10), injected(10), injected(10)].into_iter();
        rules(&job(None, events.chain(vec![delivered(10); repeats])))
    };
    assert_eq!(with(4), []);
    assert_eq!(with(5), [Rule::BoundedRepeats]);
}

#[test]
fn an_actor_may_move_and_return_as_a_new_instance() {
    let node = Node::Sidecar(0);
    for end in [deactivated(0), (0, Event::Exited { node })] {
        let report = report([called(0), called(0), called(1), end, called(0)]);
        assert_eq!(rules(&report), []);
        assert_eq!(report.counts.activations, 3);
    }
}

#[test]
fn interleaved_instances_are_reported_once() {
    let report = report([0, 1, 0, 1, 0].map(called));
    assert_eq!(rules(&report), [Rule::SingleActivation]);
}

#[test]
fn a_stale_instance_must_not_resume() {
    let report = report([called(0), called(1), deactivated(1), called(0)]);
    assert_eq!(rules(&report), [Rule::SingleActivation]);
}

#[test]
fn a_failed_recovery_is_a_violation() {
    let reason = "scheduler-0 is not ready".into();
    let report = report([injected(0), (1, Event::NotRecovered { reason })]);
    assert_eq!(rules(&report), [Rule::Recovery]);
}

#[test]
fn a_harmless_fault_may_delay_and_repeat_only_the_exempt_job() {
    let with = |exempt_job, deliveries: &[u64]| {
        let deliveries = deliveries.iter().copied().map(delivered);
        let fault = [harmless(1, Some(exempt_job))];
        rules(&job(None, fault.into_iter().chain(deliveries)))
    };
    assert_eq!(with("other", &[12]), []);
    assert_eq!(with("other", &[13]), [Rule::NoImpact]);
    assert_eq!(with("other", &[10, 11]), [Rule::NoImpact]);
    assert_eq!(with("job", &[30, 31]), []);
}

#[test]
fn only_the_delay_during_a_harmless_fault_counts() {
    let overdue_before = [harmless(20, None), delivered(21)];
    assert_eq!(rules(&job(None, overdue_before)), []);
    let recovered = |second| [harmless(1, None), (second, Event::Recovered), delivered(30)];
    assert_eq!(rules(&job(None, recovered(11))), []);
    assert_eq!(rules(&job(None, recovered(20))), [Rule::NoImpact]);
}

#[test]
fn only_an_outage_may_fail_calls_or_end_the_term() {
    let node = Node::Sidecar(0);
    let term = (0, Event::Term { epoch: 1 });
    for symptom in [
        Event::Term { epoch: 2 },
        Event::Refused { job: "job".into() },
        Event::CallReturned {
            sidecar: node,
            succeeded: false,
        },
        Event::Exited { node },
    ] {
        let during = |fault| [term.clone(), fault, term.clone(), (0, symptom.clone())];
        assert_eq!(rules(&report(during(injected(0)))), []);
        assert_eq!(rules(&report(during(harmless(0, None)))), [Rule::NoImpact]);
    }
}

#[test]
fn a_long_pause_is_a_violation_unless_it_falls_into_an_outage() {
    for (impact, expected) in [
        (Impact::Degraded, vec![Rule::Availability; 2]),
        (Impact::Outage, vec![]),
    ] {
        let fault = "fault".into();
        let returned = Event::CallReturned {
            sidecar: Node::Sidecar(0),
            succeeded: true,
        };
        let events = [
            delivered(10),
            (10, returned.clone()),
            (11, Event::Injected { fault, impact }),
            delivered(55),
            (55, returned),
        ];
        assert_eq!(rules(&job(Some(45), events)), expected);
    }
}
