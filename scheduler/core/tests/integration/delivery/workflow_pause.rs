//! Tests for the pause of workflows after daprd may have canceled their steps.

use jiff::SignedDuration;
use trilby_scheduler_core::{
    Event, Outcome, PartitionEvent, Quorum, StreamId, Subscription, streams::Limit,
};

use crate::delivery::fixture::{Fixture, job, reminder, reminder_of, subscription};

pub(crate) const WORKFLOW: &str = "dapr.internal.ns.app.workflow";
pub(crate) const ACTIVITY: &str = "dapr.internal.ns.app.activity";

fn reach_quorum(replica: &mut Fixture, replicas: usize) {
    reach_quorum_at(replica, replicas, i64::MAX);
}

fn reach_quorum_at(replica: &mut Fixture, replicas: usize, revision: i64) {
    replica.handle(PartitionEvent::Quorum {
        quorum: Quorum {
            hosts: vec!["host".to_owned(); replicas],
            ..Quorum::default()
        },
        revision,
    });
}

fn open(replica: &mut Fixture) -> StreamId {
    replica.open(subscription("app", &[WORKFLOW, ACTIVITY, "cart"]))
}

fn after_quorum(replicas: usize) -> (Fixture, StreamId) {
    let mut replica = Fixture::new();
    let stream = open(&mut replica);
    reach_quorum(&mut replica, replicas);
    (replica, stream)
}

#[test]
fn all_jobs_wait_for_sidecars_to_reconnect_and_steps_wait_for_the_load() {
    let (mut replica, stream) = after_quorum(3);
    replica.put("job", job("app"));
    replica.put("activity", reminder(ACTIVITY, None));
    assert_eq!(replica.names(), []);
    replica.wait(1);
    replica.put("step", reminder(WORKFLOW, None));
    let others = [(stream, "job".into()), (stream, "activity".into())];
    assert_eq!(replica.names(), others);
    replica.handle(PartitionEvent::Loaded);
    assert_eq!(replica.names(), [(stream, "step".into())]);
}

#[test]
fn only_a_workflow_with_a_due_step_waits_after_a_change() {
    let (mut replica, stream) = after_quorum(3);
    replica.put("running", reminder_of(WORKFLOW, "interrupted"));
    replica.handle(PartitionEvent::Loaded);
    replica.wait(1);
    replica.put("event", reminder_of(WORKFLOW, "interrupted"));
    replica.put("start", reminder_of(WORKFLOW, "new"));
    assert_eq!(replica.names(), [(stream, "start".into())]);
    replica.wait(2);
    let waited = ["running", "event"].map(|name| (stream, name.into()));
    assert_eq!(replica.names(), waited);
}

#[test]
fn a_step_that_is_stored_during_the_load_does_not_wait_any_longer() {
    let mut replica = Fixture::new();
    let stream = open(&mut replica);
    let earlier = replica.store("earlier", reminder_of(WORKFLOW, "interrupted"));
    reach_quorum_at(&mut replica, 3, earlier.revision);
    replica.handle(PartitionEvent::Put(earlier));
    replica.put("later", reminder_of(WORKFLOW, "new"));
    replica.handle(PartitionEvent::Loaded);
    replica.wait(1);
    assert_eq!(replica.names(), [(stream, "later".into())]);
}

#[test]
fn a_step_that_is_stored_between_two_quick_changes_does_not_wait_any_longer() {
    let mut replica = Fixture::new();
    let stream = open(&mut replica);
    reach_quorum_at(&mut replica, 2, 0);
    let step = replica.put("step", reminder(WORKFLOW, None));
    replica.now += SignedDuration::from_millis(200);
    reach_quorum_at(&mut replica, 3, step.revision);
    replica.handle(PartitionEvent::Put(step));
    replica.handle(PartitionEvent::Loaded);
    replica.wait(1);
    assert_eq!(replica.names(), [(stream, "step".into())]);
}

#[test]
fn frequent_changes_do_not_prolong_the_pause() {
    let (mut replica, stream) = after_quorum(2);
    let step = replica.put("step", reminder(WORKFLOW, None));
    replica.handle(PartitionEvent::Loaded);
    replica.wait(2);
    reach_quorum(&mut replica, 3);
    replica.handle(PartitionEvent::Put(step));
    replica.handle(PartitionEvent::Loaded);
    assert_eq!(replica.names(), []);
    replica.wait(1);
    assert_eq!(replica.names(), [(stream, "step".into())]);
}

#[test]
fn jobs_fire_while_the_replicas_change_several_times_a_second() {
    let (mut replica, stream) = after_quorum(3);
    let job = replica.store("job", job("app"));
    for _ in 0..5 {
        assert_eq!(replica.names(), []);
        replica.now += SignedDuration::from_millis(300);
        reach_quorum(&mut replica, 3);
        replica.handle(PartitionEvent::Put(job.clone()));
    }
    assert_eq!(replica.names(), [(stream, "job".into())]);
}

#[test]
fn the_last_of_several_replicas_pauses() {
    let (mut replica, _) = after_quorum(2);
    replica.handle(PartitionEvent::Loaded);
    replica.wait(10);
    reach_quorum(&mut replica, 1);
    replica.put("step", reminder(WORKFLOW, None));
    assert_eq!(replica.names(), []);
}

#[test]
fn the_only_replica_does_not_pause() {
    let (mut replica, stream) = after_quorum(1);
    replica.put("step", reminder(WORKFLOW, None));
    assert_eq!(replica.names(), [(stream, "step".into())]);
}

#[test]
fn only_the_current_version_of_an_owned_step_fires_after_two_changes() {
    let (mut replica, stream) = after_quorum(2);
    replica.put("moved", reminder(WORKFLOW, None));
    replica.put("kept", reminder(WORKFLOW, None));
    let overwritten = replica.put("kept", reminder(WORKFLOW, None));
    replica.wait(2);
    reach_quorum(&mut replica, 3);
    replica.handle(PartitionEvent::Put(overwritten));
    replica.wait(2);
    assert_eq!(replica.names(), []);
    replica.wait(1);
    assert_eq!(replica.names(), [(stream, "kept".into())]);
}

#[test]
fn only_the_workflow_of_an_interrupted_step_waits() {
    let (mut replica, closed) = after_quorum(1);
    replica.put("step", reminder_of(WORKFLOW, "interrupted"));
    replica.put("activity", reminder_of(ACTIVITY, "other"));
    replica.put("finished", reminder_of(WORKFLOW, "other"));
    replica.acknowledge(closed, 3, Outcome::Success);
    assert_eq!(replica.names().len(), 3);

    let stream = open(&mut replica);
    replica.handle(Event::Closed { stream: closed });
    replica.put("event", reminder_of(WORKFLOW, "interrupted"));
    replica.put("next", reminder_of(WORKFLOW, "other"));
    let others = [(stream, "activity".into()), (stream, "next".into())];
    assert_eq!(replica.names(), others);
    replica.wait(2);
    replica.fire();
    replica.put("timer", reminder_of(WORKFLOW, "interrupted"));
    assert_eq!(replica.names(), []);
    replica.wait(1);
    let waited = ["step", "event", "timer"].map(|name| (stream, name.into()));
    assert_eq!(replica.names(), waited);
}

#[test]
fn an_interrupted_timer_is_sent_as_early_as_the_activity_that_it_started() {
    let (mut replica, closed) = after_quorum(1);
    replica.put("timer-1", reminder(WORKFLOW, None));
    replica.put("activity", reminder(ACTIVITY, None));
    assert_eq!(replica.names().len(), 2);

    let stream = open(&mut replica);
    replica.handle(Event::Closed { stream: closed });
    let repeated = replica.names();
    assert!(repeated.contains(&(stream, "timer-1".into())));
    assert!(repeated.contains(&(stream, "activity".into())));
    replica.put("new-event", reminder(WORKFLOW, None));
    assert_eq!(replica.names(), [], "the next step still waits");
}

#[test]
fn an_interrupted_timer_does_not_wait_for_a_step_that_was_interrupted_with_it() {
    let (mut replica, closed) = after_quorum(1);
    replica.put("new-event", reminder(WORKFLOW, None));
    replica.put("timer-1", reminder(WORKFLOW, None));
    assert_eq!(replica.names().len(), 2);

    replica.handle(Event::Closed { stream: closed });
    let stream = open(&mut replica);
    assert_eq!(replica.names(), [(stream, "timer-1".into())]);
    replica.wait(3);
    assert_eq!(replica.names(), [(stream, "new-event".into())]);
}

#[test]
fn an_interrupted_timer_follows_a_result_that_arrives_before_the_sidecar_reconnects() {
    let (mut replica, closed) = after_quorum(1);
    replica.put("timer-1", reminder(WORKFLOW, None));
    assert_eq!(replica.names().len(), 1);

    replica.handle(Event::Closed { stream: closed });
    replica.put("new-event", reminder(WORKFLOW, None));
    let stream = open(&mut replica);
    replica.wait(3);
    assert_eq!(replica.names(), [(stream, "new-event".into())]);
    replica.wait(1);
    assert_eq!(replica.names(), [(stream, "timer-1".into())]);
}

#[test]
fn after_a_change_a_timer_waits_only_if_its_workflow_has_another_step() {
    let (mut replica, stream) = after_quorum(3);
    replica.put("timer-1", reminder_of(WORKFLOW, "with-result"));
    replica.put("timer-2", reminder_of(WORKFLOW, "without-result"));
    replica.put("new-event", reminder_of(WORKFLOW, "with-result"));
    replica.handle(PartitionEvent::Loaded);
    replica.wait(1);
    assert_eq!(replica.names(), [(stream, "timer-2".into())]);
    replica.wait(2);
    assert_eq!(replica.names(), [(stream, "new-event".into())]);
    replica.wait(1);
    assert_eq!(replica.names(), [(stream, "timer-1".into())]);
}

#[test]
fn a_step_that_found_no_stream_does_not_wait() {
    let mut replica = Fixture::new();
    replica.put("step", reminder(WORKFLOW, None));
    let stream = open(&mut replica);
    assert_eq!(replica.names(), [(stream, "step".into())]);
}

#[test]
fn a_clock_that_is_set_back_does_not_prolong_the_pause() {
    let (mut replica, stream) = after_quorum(3);
    replica.put("step", reminder(WORKFLOW, None));
    replica.wait(1);
    assert_eq!(replica.names(), []);
    replica.wait(-60);
    replica.fire();
    assert_eq!(replica.names(), [(stream, "step".into())]);
}

#[test]
fn a_clock_that_is_set_back_does_not_prolong_the_wait_for_sidecars() {
    let (mut replica, stream) = after_quorum(3);
    replica.wait(-60);
    replica.put("job", job("app"));
    assert_eq!(replica.names(), [(stream, "job".into())]);
}

#[test]
fn the_pause_of_one_workflow_does_not_prolong_that_of_another() {
    let (mut replica, first) = after_quorum(1);
    replica.put("early", reminder_of(WORKFLOW, "a"));
    replica.handle(Event::Closed { stream: first });
    replica.wait(2);
    let other_app = "dapr.internal.ns.other.workflow";
    let second = replica.open(subscription("other", &[other_app]));
    replica.put("late", reminder_of(other_app, "b"));
    replica.open(subscription("other", &[other_app]));
    replica.handle(Event::Closed { stream: second });
    replica.sent.clear();

    let stream = open(&mut replica);
    assert_eq!(replica.names(), []);
    replica.wait(1);
    assert_eq!(replica.names(), [(stream, "early".into())]);
}

#[test]
fn a_step_that_waits_for_a_concurrency_limit_is_paused_too() {
    let limited = || Subscription {
        limits: vec![Limit {
            actor_type: WORKFLOW.into(),
            name: None,
            max_concurrent: 1,
        }],
        ..subscription("app", &[WORKFLOW])
    };
    let mut replica = Fixture::new();
    let closed = replica.open(limited());
    replica.put("first", reminder(WORKFLOW, None));
    replica.put("second", reminder(WORKFLOW, None));
    assert_eq!(replica.names(), [(closed, "first".into())]);

    let stream = replica.open(limited());
    replica.handle(Event::Closed { stream: closed });
    assert_eq!(replica.names(), []);
    replica.wait(3);
    let (_, id, _) = replica.sent[0];
    assert_eq!(replica.names(), [(stream, "first".into())]);
    replica.acknowledge(stream, id, Outcome::Success);
    assert_eq!(replica.names(), [(stream, "second".into())]);
}
