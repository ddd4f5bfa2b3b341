//! Tests that an activity or a child workflow waits for the step that started it.

use rstest::rstest;
use trilby_scheduler_core::{Event, Outcome, Partition, StreamId};

use crate::delivery::{
    fixture::{Fixture, reminder_of, subscription},
    workflow_pause::{ACTIVITY, WORKFLOW},
};

fn open(replica: &mut Fixture) -> StreamId {
    replica.open(subscription("app", &[WORKFLOW, ACTIVITY]))
}

/// Returns a replica that has sent the step `timer-0` of the workflow `order` with the ID 1.
fn with_running_step() -> (Fixture, StreamId) {
    let mut replica = Fixture::new();
    let stream = open(&mut replica);
    replica.put("timer-0", reminder_of(WORKFLOW, "order"));
    assert_eq!(replica.names(), [(stream, "timer-0".into())]);
    (replica, stream)
}

fn start_activity(replica: &mut Fixture) -> i64 {
    let activity = reminder_of(ACTIVITY, "order::1::1");
    replica.put("run-activity", activity).revision
}

#[rstest]
#[case::activity(ACTIVITY, "order::1::1", "run-activity", true)]
#[case::child(WORKFLOW, "order:000a", "start-es-1", true)]
#[case::activity_of_another_workflow(ACTIVITY, "order::2::1::1", "run-activity", false)]
#[case::later_step_of_a_child(WORKFLOW, "order:000a", "new-event-1", false)]
#[case::similar_id(WORKFLOW, "order:north", "start-es-1", false)]
fn a_job_waits_only_for_the_step_of_its_own_workflow(
    #[case] actor_type: &str,
    #[case] id: &str,
    #[case] name: &str,
    #[case] waits: bool,
) {
    let (mut replica, stream) = with_running_step();
    replica.put(name, reminder_of(actor_type, id));
    assert_eq!(replica.sent.is_empty(), waits);
    replica.acknowledge(stream, 1, Outcome::Success);
    assert_eq!(replica.names(), [(stream, name.into())]);
}

#[test]
fn only_the_activity_of_the_repeated_step_runs_after_an_interruption() {
    let (mut replica, closed) = with_running_step();
    start_activity(&mut replica);
    replica.handle(Event::Closed { stream: closed });
    replica.wait(120);
    replica.sweep();
    let stream = open(&mut replica);
    let latest = start_activity(&mut replica);
    assert_eq!(replica.names(), [(stream, "timer-0".into())]);
    replica.acknowledge(stream, 1, Outcome::Success);
    let revisions = replica.sent.iter().map(|(.., job)| job.version.revision);
    assert_eq!(revisions.collect::<Vec<_>>(), [latest]);
}

#[test]
fn later_steps_do_not_delay_an_activity() {
    let (mut replica, stream) = with_running_step();
    start_activity(&mut replica);
    replica.put("new-event-1", reminder_of(WORKFLOW, "order"));
    replica.acknowledge(stream, 1, Outcome::Success);
    let expected = ["new-event-1", "run-activity"].map(|name| (stream, name.into()));
    assert_eq!(replica.names(), expected);
}

#[test]
fn a_step_that_does_not_succeed_holds_an_activity_for_a_minute() {
    let (mut replica, stream) = with_running_step();
    start_activity(&mut replica);
    replica.acknowledge(stream, 1, Outcome::Failed);
    for (seconds, is_sent) in [(59, false), (1, true)] {
        replica.wait(seconds);
        replica.sweep();
        replica.wait(0);
        assert_eq!(replica.sent.len(), usize::from(is_sent));
    }
}

/// A workflow that continues as new reuses the names of its timers.
#[test]
fn an_interrupted_step_that_has_replaced_its_own_timer_holds_nothing() {
    let (mut replica, closed) = with_running_step();
    let (metadata, mut spec) = reminder_of(WORKFLOW, "order");
    spec.due_time = Some("1h".into());
    replica.put("timer-0", (metadata, spec));
    start_activity(&mut replica);
    replica.handle(Event::Closed { stream: closed });
    let stream = open(&mut replica);
    replica.wait(5);
    replica.sweep();
    replica.wait(0);
    assert_eq!(replica.names(), [(stream, "run-activity".into())]);
}

#[test]
fn a_deleted_step_holds_nothing() {
    let (mut replica, stream) = with_running_step();
    start_activity(&mut replica);
    let name = format!("actorreminder||ns||{WORKFLOW}||order||timer-0");
    replica.handle(Event::Deleted { name });
    assert_eq!(replica.names(), [(stream, "run-activity".into())]);
}

#[test]
fn a_loaded_activity_waits_for_a_step_that_is_loaded_after_it() {
    let mut replica = Fixture::new();
    let stream = open(&mut replica);
    let step = replica.store("timer-0", reminder_of(WORKFLOW, "order"));
    let activity = replica.store("run-activity", reminder_of(ACTIVITY, "order::1::1"));
    replica.load(Partition::default(), [activity, step]);
    assert_eq!(replica.names(), [(stream, "timer-0".into())]);
    replica.acknowledge(stream, 1, Outcome::Success);
    assert_eq!(replica.names(), [(stream, "run-activity".into())]);
}
