//! Streams that do not answer, or would delay a table.

use std::time::Duration;

use rstest::rstest;
use trilby_placement_core::{Operation, StreamId};

use crate::script::{INSTANT, Script, TIMEOUT};

#[rstest]
#[case::lock(&[])]
#[case::update(&[Operation::Lock])]
#[case::unlock(&[Operation::Lock, Operation::Update])]
fn a_silent_stream_is_dropped_and_the_others_go_on(#[case] answers: &[Operation]) {
    let mut script = Script::with_second_joining();
    for answer in answers {
        script.answer(1, *answer, 2);
        script.answer(2, *answer, 2);
    }
    let next = [Operation::Lock, Operation::Update, Operation::Unlock][answers.len()];
    script.answer(1, next, 2);
    script.join(3, &[]);
    assert_eq!(script.after(TIMEOUT.saturating_sub(INSTANT)), "");
    assert_eq!(
        script.after(INSTANT),
        "2:dissemination timeout after 8s for version 2, 1:lock 3, 3:lock 3"
    );
    assert_eq!(script.listed(), ["host-1"]);
    assert_eq!(script.complete(&[1, 3], 3), "");
}

#[test]
fn each_step_has_a_full_timeout_after_a_slow_answer_to_the_previous_step() {
    let mut script = Script::with_second_joining();
    for step in [Operation::Lock, Operation::Update, Operation::Unlock] {
        assert_eq!(script.after(TIMEOUT / 2), "", "{step:?}");
        script.answer(1, step, 2);
        assert_eq!(script.after((TIMEOUT / 2).saturating_sub(INSTANT)), "");
        script.answer(2, step, 2);
    }
    assert_eq!(script.listed(), ["host-1", "host-2"]);
    assert_eq!(script.namespace.deadline(), None);
}

/// Weak point 1 of the original: such a leave did not advance the round.
#[test]
fn a_typeless_stream_that_leaves_does_not_stall_a_round() {
    let mut script = Script::new();
    script.join(1, &[]);
    script.join(2, &["a"]);
    script.answer(2, Operation::Lock, 1);
    assert_eq!(script.close(1), "2:update 1");
}

/// Weak point 2: when the last registered stream closed, waiting ones went on waiting.
#[test]
fn a_waiting_stream_goes_on_when_no_other_is_left() {
    let mut script = Script::new();
    script.join(1, &["a"]);
    script.join(2, &["b"]);
    assert_eq!(script.close(1), "2:lock 3");
    assert_eq!(script.listed(), ["host-2"]);
}

/// Weak point 3: a timer of a round that had just completed dropped everybody.
#[test]
fn a_late_tick_drops_nobody() {
    let mut script = Script::with_one_host();
    assert_eq!(script.after(TIMEOUT * 2), "");
    assert!(script.namespace.is_registered(StreamId(1)));
}

/// Weak point 4: a report of a closed stream brought its host back.
#[test]
fn reports_of_a_closed_stream_are_ignored() {
    let mut script = Script::new();
    script.join(1, &["a"]);
    script.after(TIMEOUT);
    assert_eq!(script.report(1, &["late"]), "");
    assert_eq!(script.listed(), Vec::<String>::new());
    assert_eq!(script.close(1), "");
}

/// Weak point 8: each answer of such a client to a push brought another push.
#[test]
fn an_answer_to_a_push_brings_no_push() {
    let mut script = Script::new();
    script.join(1, &[]);
    assert_eq!(
        script.message_without_operation(1, &[]) + &script.message_without_operation(1, &[]),
        ""
    );
}

/// Weak point 9: a push in a round made the round's own answers be ignored.
#[test]
fn an_unchanged_report_in_a_round_brings_no_push() {
    let mut script = Script::new();
    script.join(1, &[]);
    script.join(2, &["a"]);
    assert_eq!(script.report(1, &[]), "");
    script.answer(1, Operation::Lock, 1);
    assert_eq!(
        script.answer(2, Operation::Lock, 1),
        "1:update 1, 2:update 1"
    );
}

/// Weak point 10: a window that ended in a round waited for streams that had been sent no LOCK.
#[test]
fn a_report_ends_the_window_and_takes_all_along() {
    let mut script = Script::with_window(Duration::from_millis(500));
    script.join(1, &["a"]);
    script.complete(&[1], 1);
    assert_eq!(script.join(2, &[]), "", "the window is open");
    assert_eq!(script.report(1, &["b"]), "1:lock 2, 2:lock 2");
    assert_eq!(
        script.after(Duration::from_millis(500)),
        "",
        "the window is no more"
    );
    assert_eq!(script.complete(&[1, 2], 2), "");
}

/// Weak point 11: constant change gave a silent stream time without end.
#[test]
fn constant_reports_neither_save_a_silent_stream_nor_put_the_table_off() {
    let mut script = Script::with_second_joining();
    let started = script.now;
    let mut sent = String::new();
    for n in 0.. {
        sent += &script.report(1, &["a", if n % 2 == 0 { "b" } else { "c" }]);
        let version = script.namespace.version();
        sent += &script.answer(1, Operation::Lock, version);
        sent += &script.after(Duration::from_millis(100));
        if sent.contains("1:update") {
            break;
        }
    }
    assert!(sent.contains("2:dissemination timeout after 8s"), "{sent}");
    assert!(script.now <= started + TIMEOUT * 3 / 2, "{:?}", script.now);
}

/// A client whose answers take longer than another's next report would never be in time.
#[test]
fn reports_in_quick_succession_do_not_put_the_table_off() {
    let mut script = Script::with_second_joining();
    let started = script.now;
    let mut sent = String::new();
    let types = ["b", "c"].iter().cycle();
    for (kind, late) in types.zip(2..) {
        script.report(1, &["a", kind]);
        let version = script.namespace.version();
        script.answer(1, Operation::Lock, version);
        sent += &script.answer(2, Operation::Lock, late);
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
    script.answer(1, Operation::Lock, 2);
    script.after((TIMEOUT / 2).saturating_sub(INSTANT));
    assert_eq!(script.report(1, &["b"]), "1:lock 3, 2:lock 3");
    let sent = script.after(TIMEOUT / 2 + INSTANT);
    assert_eq!(
        sent,
        "2:dissemination timeout after 8s for version 3, 1:lock 4"
    );
}

#[test]
fn a_window_gathers_joins_and_leaves() {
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
