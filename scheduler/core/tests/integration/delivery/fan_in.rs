//! Tests that the steps for many results delay neither each other nor the workflow's next activity.

use rstest::rstest;
use trilby_scheduler_core::{Event, Outcome, Partition, StoredJob, StreamId};

use crate::delivery::{
    fixture::{Fixture, reminder_of, subscription},
    workflow_pause::{ACTIVITY, WORKFLOW},
};

const RESULTS: usize = 100;
const AT_ONCE: usize = 8;

fn open(replica: &mut Fixture) -> StreamId {
    replica.open(subscription("app", &[WORKFLOW, ACTIVITY]))
}

/// Returns a replica that has a step for each result of the workflow `order`, and those steps.
fn with_results() -> (Fixture, StreamId, Vec<StoredJob>) {
    let mut replica = Fixture::new();
    let stream = open(&mut replica);
    let put = |task| replica.put(&format!("new-event-{task}"), reminder_of(WORKFLOW, "order"));
    let steps = (0..RESULTS).map(put).collect();
    (replica, stream, steps)
}

/// Lets each delivery succeed, in order, until none is left. Returns the names of the jobs.
fn run_all(replica: &mut Fixture) -> Vec<String> {
    let mut names = Vec::new();
    while !replica.sent.is_empty() {
        let (stream, id, trigger) = replica.sent.remove(0);
        names.push(trigger.delivery().unwrap().name);
        replica.acknowledge(stream, id, Outcome::Success);
    }
    names
}

fn start_activity(replica: &mut Fixture) {
    replica.put("run-activity", reminder_of(ACTIVITY, "order::101::1"));
}

#[test]
fn the_next_activity_waits_only_for_the_steps_that_were_sent_before_it() {
    let (mut replica, ..) = with_results();
    start_activity(&mut replica);
    assert_eq!(replica.sent.len(), AT_ONCE);
    let names = run_all(&mut replica);
    let position = names.iter().position(|name| name == "run-activity");
    assert_eq!(position, Some(2 * AT_ONCE));
    assert_eq!(names.len(), RESULTS + 1);
}

#[test]
fn a_step_that_has_waited_holds_its_own_activity() {
    let (mut replica, stream, _) = with_results();
    replica.acknowledge(stream, 1, Outcome::Success);
    let (_, id, _) = replica.sent.pop().unwrap();
    replica.sent.remove(0);
    start_activity(&mut replica);
    assert_eq!(run_all(&mut replica).len(), RESULTS - 2);
    replica.acknowledge(stream, id, Outcome::Success);
    assert_eq!(run_all(&mut replica), ["run-activity"]);
}

#[rstest]
#[case::timer("timer-0", "order")]
#[case::termination_by_the_parent("cascade-terminate", "order")]
#[case::another_workflow("new-event-0", "refund")]
fn other_steps_do_not_wait(#[case] name: &str, #[case] instance: &str) {
    let (mut replica, stream, _) = with_results();
    replica.names();
    replica.put(name, reminder_of(WORKFLOW, instance));
    assert_eq!(replica.names(), [(stream, name.into())]);
}

#[test]
fn all_steps_run_after_their_stream_has_closed() {
    let (mut replica, closed, _) = with_results();
    replica.names();
    replica.handle(Event::Closed { stream: closed });
    open(&mut replica);
    replica.wait(3);
    assert_eq!(run_all(&mut replica).len(), RESULTS);
}

#[test]
fn all_steps_run_after_a_new_load() {
    let (mut replica, _, steps) = with_results();
    replica.load(Partition::default(), steps);
    assert_eq!(run_all(&mut replica).len(), RESULTS);
}

#[test]
fn deleted_steps_do_not_delay_the_others() {
    let (mut replica, stream, mut steps) = with_results();
    replica.names();
    steps.pop();
    for StoredJob { name, .. } in steps.into_iter().rev() {
        replica.handle(Event::Deleted { name });
    }
    assert_eq!(replica.names(), [(stream, "new-event-99".into())]);
}

#[test]
fn steps_that_hang_delay_the_others_for_a_minute() {
    let (mut replica, ..) = with_results();
    for (seconds, sent) in [(59, AT_ONCE), (1, RESULTS)] {
        replica.wait(seconds);
        replica.sweep();
        replica.wait(0);
        assert_eq!(replica.sent.len(), sent);
    }
}
