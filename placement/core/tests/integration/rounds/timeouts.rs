//! Tests streams that could delay a new table, for example by not acknowledging placement orders.

use std::time::Duration;

use rstest::rstest;
use trilby_placement_core::{Operation, StreamId};

use crate::rounds::script::{Script, TIME_STEP, TIMEOUT};

#[rstest]
#[case::lock(&[])]
#[case::update(&[Operation::Lock])]
#[case::unlock(&[Operation::Lock, Operation::Update])]
fn closes_unresponsive_stream_and_continues_with_the_others(#[case] completed_steps: &[Operation]) {
    let mut script = Script::with_second_joining();
    for step in completed_steps {
        script.acknowledge(1, *step, 2);
        script.acknowledge(2, *step, 2);
    }
    let next = [Operation::Lock, Operation::Update, Operation::Unlock][completed_steps.len()];
    script.acknowledge(1, next, 2);
    script.join(3, &[]);
    assert_eq!(script.after(TIMEOUT.saturating_sub(TIME_STEP)), "");
    assert_eq!(
        script.after(TIME_STEP),
        "2:dissemination timeout after 8s for version 2, 1:lock 3, 3:lock 3"
    );
    assert_eq!(script.listed(), ["host-1"]);
    assert_eq!(script.complete(&[1, 3], 3), "");
}

#[test]
fn each_step_gets_a_full_timeout_after_a_slow_previous_step() {
    let mut script = Script::with_second_joining();
    for step in [Operation::Lock, Operation::Update, Operation::Unlock] {
        assert_eq!(script.after(TIMEOUT / 2), "", "{step:?}");
        script.acknowledge(1, step, 2);
        assert_eq!(script.after((TIMEOUT / 2).saturating_sub(TIME_STEP)), "");
        script.acknowledge(2, step, 2);
    }
    assert_eq!(script.listed(), ["host-1", "host-2"]);
    assert_eq!(script.namespace.deadline(), None);
}

/// Checks that a round advances when a stream without actor types closes. In Dapr's implementation,
/// the round stalls.
#[test]
fn a_typeless_stream_that_leaves_does_not_stall_a_round() {
    let mut script = Script::new();
    script.join(1, &[]);
    script.join(2, &["a"]);
    script.acknowledge(2, Operation::Lock, 1);
    assert_eq!(script.close(1), "2:update 1");
}

/// Checks that a waiting stream is registered when the last registered stream closes. In Dapr's
/// implementation, the stream keeps waiting.
#[test]
fn waiting_stream_is_admitted_when_the_last_member_closes() {
    let mut script = Script::new();
    script.join(1, &["a"]);
    script.join(2, &["b"]);
    assert_eq!(script.close(1), "2:lock 3");
    assert_eq!(script.listed(), ["host-2"]);
}

/// Checks that no stream times out after its round has completed. In Dapr's implementation, the
/// timer of a round that has just completed can close all streams.
#[test]
fn late_tick_closes_no_streams() {
    let mut script = Script::with_one_host();
    assert_eq!(script.after(TIMEOUT * 2), "");
    assert!(script.namespace.is_registered(StreamId(1)));
}

/// Checks that a report from a closed stream is ignored. In Dapr's implementation, such a report
/// puts the host back in the table.
#[test]
fn reports_of_a_closed_stream_are_ignored() {
    let mut script = Script::new();
    script.join(1, &["a"]);
    script.after(TIMEOUT);
    assert_eq!(script.report(1, &["late"]), "");
    assert_eq!(script.listed(), Vec::<String>::new());
    assert_eq!(script.close(1), "");
}

/// Checks that acknowledging a push (a table sent outside a round) does not trigger another push.
/// Dapr's implementation pushes again after each such acknowledgment if the client's messages have
/// no `operation`.
#[test]
fn acknowledging_a_push_does_not_trigger_another_push() {
    let mut script = Script::new();
    script.join(1, &[]);
    assert_eq!(
        script.message_without_operation(1, &[]) + &script.message_without_operation(1, &[]),
        ""
    );
}

/// Checks that an unchanged report during a round does not trigger a push. A push sends the table
/// to the reporting stream alone. After such a push, Dapr's implementation ignores that stream's
/// acknowledgments for the round.
#[test]
fn unchanged_report_during_a_round_does_not_trigger_a_push() {
    let mut script = Script::new();
    script.join(1, &[]);
    script.join(2, &["a"]);
    assert_eq!(script.report(1, &[]), "");
    script.acknowledge(1, Operation::Lock, 1);
    assert_eq!(
        script.acknowledge(2, Operation::Lock, 1),
        "1:update 1, 2:update 1"
    );
}

/// Checks that a report ends the coalescing window and adds the waiting streams to the new round.
/// In Dapr's implementation, the window can expire during a round. That round then waits for
/// streams that never received a LOCK.
#[test]
fn report_ends_the_window_and_admits_waiting_streams() {
    let mut script = Script::with_window(Duration::from_millis(500));
    script.join(1, &["a"]);
    script.complete(&[1], 1);
    assert_eq!(script.join(2, &[]), "", "a join must wait for the window");
    assert_eq!(script.report(1, &["b"]), "1:lock 2, 2:lock 2");
    assert_eq!(
        script.after(Duration::from_millis(500)),
        "",
        "the window must already be closed"
    );
    assert_eq!(script.complete(&[1, 2], 2), "");
}

/// Checks that constant reports neither extend the timeout of an unresponsive stream nor delay the
/// table. In Dapr's implementation, such reports extend the timeout indefinitely.
#[test]
fn constant_reports_do_not_extend_timeouts_or_delay_the_table() {
    let mut script = Script::with_second_joining();
    let started = script.now;
    let mut sent = String::new();
    for n in 0.. {
        sent += &script.report(1, &["a", if n % 2 == 0 { "b" } else { "c" }]);
        let version = script.namespace.version();
        sent += &script.acknowledge(1, Operation::Lock, version);
        sent += &script.after(Duration::from_millis(100));
        if sent.contains("1:update") {
            break;
        }
    }
    assert!(sent.contains("2:dissemination timeout after 8s"), "{sent}");
    assert!(script.now <= started + TIMEOUT * 3 / 2, "{:?}", script.now);
}

/// Checks that the table is sent even if one client reports faster than another client
/// acknowledges. If every report restarted the round, the slower client would never catch up.
#[test]
fn rapid_reports_do_not_delay_the_table() {
    let mut script = Script::with_second_joining();
    let started = script.now;
    let mut sent = String::new();
    let types = ["b", "c"].iter().cycle();
    for (kind, late) in types.zip(2..) {
        script.report(1, &["a", kind]);
        let version = script.namespace.version();
        script.acknowledge(1, Operation::Lock, version);
        sent += &script.acknowledge(2, Operation::Lock, late);
        if sent.contains("1:update") || script.now > started + TIMEOUT {
            break;
        }
        script.after(Duration::from_millis(100));
    }
    assert!(sent.contains("1:update"), "{sent}");
    assert!(
        script.now <= started + TIMEOUT / 2 + Duration::from_millis(200),
        "{:?}",
        script.now
    );
}

#[test]
fn a_stream_has_its_whole_timeout_when_another_times_out() {
    let mut script = Script::with_second_joining();
    script.acknowledge(1, Operation::Lock, 2);
    script.after((TIMEOUT / 2).saturating_sub(TIME_STEP));
    assert_eq!(script.report(1, &["b"]), "1:lock 3, 2:lock 3");
    let sent = script.after(TIMEOUT / 2 + TIME_STEP);
    assert_eq!(
        sent,
        "2:dissemination timeout after 8s for version 3, 1:lock 4"
    );
}

#[test]
fn window_batches_joins_and_leaves() {
    let window = Duration::from_millis(500);
    let mut script = Script::with_window(window);
    assert_eq!(
        script.join(1, &["a"]),
        "1:lock 1",
        "the first event is never delayed"
    );
    script.join(2, &["a"]);
    assert_eq!(script.complete(&[1], 1), "");
    assert_eq!(script.namespace.deadline(), Some(script.now + window));
    assert_eq!(script.after(Duration::from_millis(200)), "");
    assert_eq!(script.join(3, &["a"]) + &script.close(1), "");
    assert_eq!(
        script.after(Duration::from_millis(300)),
        "2:lock 4, 3:lock 4"
    );
    script.complete(&[2, 3], 4);
    assert_eq!(script.after(window), "");
    assert_eq!(script.namespace.deadline(), None);
}
