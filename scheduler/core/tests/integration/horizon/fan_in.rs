//! Tests for a leader whose workflow has more steps than it sends at once.

use rstest::rstest;
use trilby_scheduler_core::{
    LeaderEvent, StreamId,
    horizon::{Limits, Size},
};

use super::{
    drain,
    leader::{LIMITS, Leader},
};
use crate::delivery::{
    fixture::{reminder_of, subscription},
    workflow_pause::{ACTIVITY, WORKFLOW},
};

const RESULTS: usize = 30;

fn open(leader: &mut Leader) -> StreamId {
    leader.open(subscription("app", &[WORKFLOW, ACTIVITY]))
}

/// Returns a leader that has more steps of the workflow `order` than unsent jobs fit into a queue.
fn with_results() -> (Leader, StreamId) {
    let mut leader = Leader::with_limits(Limits {
        sent_per_stream: Size {
            jobs: 100,
            bytes: 100_000,
        },
        unpaced_per_stream: 100,
        ..LIMITS
    });
    let stream = open(&mut leader);
    for task in 0..RESULTS {
        leader.put(&format!("new-event-{task}"), reminder_of(WORKFLOW, "order"));
        leader.wait(0);
    }
    (leader, stream)
}

fn has_sent(leader: &Leader, name: &str) -> bool {
    let mut sent = leader.sent.iter();
    sent.any(|(.., trigger)| trigger.version.name.ends_with(name))
}

#[test]
fn waiting_steps_leave_room_for_other_instances() {
    let (mut leader, _) = with_results();
    leader.put("start-es-1", reminder_of(WORKFLOW, "refund"));
    leader.wait(0);
    assert!(has_sent(&leader, "start-es-1"));
    assert_eq!(drain(&mut leader).len(), RESULTS + 1);
}

#[test]
fn an_activity_waits_for_the_steps_that_replace_evicted_ones() {
    let (mut leader, closed) = with_results();
    leader.put("run-activity", reminder_of(ACTIVITY, "order::31::1"));
    leader.wait(0);
    leader.close(closed);
    leader.scheduler.sweep(leader.now);
    open(&mut leader);
    leader.wait(0);
    leader.wait(3);
    assert!(!has_sent(&leader, "run-activity"));
    assert_eq!(drain(&mut leader).len(), RESULTS + 1);
}

#[rstest]
#[case::finished_by_another_leader(|leader: &mut Leader| leader.reconnect(|_| {}))]
#[case::undone_restore(|leader: &mut Leader| leader.handle(LeaderEvent::RestoreChanged))]
fn only_the_waiting_steps_that_are_still_stored_are_sent(#[case] notice: fn(&mut Leader)) {
    let (mut leader, _) = with_results();
    let sent = leader.sent.len();
    for task in sent + 1..RESULTS {
        let step = format!("||new-event-{task}");
        leader.stored.retain(|name, _| !name.ends_with(&step));
    }
    notice(&mut leader);
    leader.wait(3);
    assert_eq!(drain(&mut leader).len(), sent + 1);
}
