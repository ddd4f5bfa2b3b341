//! Tests that each cause of a missing or repeated delivery is explained.

use jiff::SignedDuration;
use trilby_scheduler_core::{
    Command, Event, Outcome, PartitionEvent, Spec,
    record::{Constant, FailurePolicy, Policy},
    scheduler::Decision::{
        self, Finished, GaveUp, Loaded, NoStream, Obsolete, ProgressStored, Removed, Retried,
        StreamClosed, Succeeded, Throttled, Withheld,
    },
};

use super::fixture::{Fixture, every_second, job, limited, reminder, subscription};

fn explained() -> Fixture {
    let mut replica = Fixture::new();
    replica.scheduler.explain();
    replica
}

/// Returns the decisions since the last call.
fn decisions(replica: &mut Fixture) -> Vec<Decision> {
    let decision = |command| match command {
        Command::Explain(explanation) => explanation.decision,
        other => panic!("unexpected command: {other:?}"),
    };
    replica.others.drain(..).map(decision).collect()
}

fn acknowledge(replica: &mut Fixture, outcome: Outcome) {
    let (stream, id, _) = replica.sent.remove(0);
    replica.acknowledge(stream, id, outcome);
    replica.write();
}

#[test]
fn nothing_is_explained_by_default() {
    let mut replica = Fixture::new();
    replica.put("a", job("app"));
    assert_eq!(decisions(&mut replica), []);
}

#[test]
fn a_job_waits_for_a_stream_and_is_repeated_if_the_stream_closes() {
    let mut replica = explained();
    replica.put("a", job("app"));
    assert_eq!(decisions(&mut replica), [Loaded, NoStream]);
    let first = replica.open(subscription("app", &[]));
    let second = replica.open(subscription("app", &[]));
    replica.sent.clear();
    replica.handle(Event::Closed { stream: first });
    acknowledge(&mut replica, Outcome::Success);
    let expected = [StreamClosed(first), Succeeded(second), Finished];
    assert_eq!(decisions(&mut replica), expected);
}

#[test]
fn the_last_failure_differs_from_those_that_are_retried() {
    let mut replica = explained();
    let stream = replica.open(subscription("app", &[]));
    let (metadata, spec) = every_second("app");
    let policy = Some(Policy::Constant(Constant {
        interval: None,
        max_retries: Some(1),
    }));
    let failure_policy = Some(FailurePolicy { policy });
    replica.put(
        "a",
        (
            metadata,
            Spec {
                failure_policy,
                ..spec
            },
        ),
    );
    acknowledge(&mut replica, Outcome::Failed);
    acknowledge(&mut replica, Outcome::Failed);
    let expected = [
        Loaded,
        Retried(stream),
        ProgressStored,
        GaveUp(stream),
        ProgressStored,
    ];
    assert_eq!(decisions(&mut replica), expected);
}

#[test]
fn a_throttled_job_is_withheld_without_a_quorum() {
    let mut replica = explained();
    let stream = replica.open(limited(&[(None, 1)]));
    replica.put("a", reminder("type", None));
    replica.put("b", reminder("type", None));
    assert_eq!(decisions(&mut replica), [Loaded, Loaded, Throttled]);
    replica.handle(PartitionEvent::QuorumLost);
    acknowledge(&mut replica, Outcome::Success);
    assert_eq!(
        decisions(&mut replica),
        [Succeeded(stream), Withheld, Finished]
    );
    assert_eq!(replica.scheduler.obstacle(replica.now), Some("no quorum"));
}

#[test]
fn the_outcome_of_a_deleted_job_is_dropped() {
    let mut replica = explained();
    replica.open(subscription("app", &[]));
    let name = replica.put("a", job("app")).name;
    replica.handle(Event::Deleted { name });
    acknowledge(&mut replica, Outcome::Success);
    assert_eq!(decisions(&mut replica), [Loaded, Removed, Obsolete]);
}

#[test]
fn the_deletion_of_a_finished_job_is_explained_once() {
    let mut replica = explained();
    let stream = replica.open(subscription("app", &[]));
    let name = replica.put("a", job("app")).name;
    replica.acknowledge(stream, 1, Outcome::Success);
    replica.handle(Event::Deleted { name });
    replica.write();
    assert_eq!(
        decisions(&mut replica),
        [Loaded, Succeeded(stream), Finished]
    );
}

#[test]
fn an_expired_lease_is_an_obstacle() {
    let replica = Fixture::new();
    assert_eq!(replica.scheduler.obstacle(replica.now), None);
    let later = replica.now + SignedDuration::from_hours(1);
    assert_eq!(replica.scheduler.obstacle(later), Some("lease expired"));
}
