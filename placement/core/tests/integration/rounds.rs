//! Tests a namespace event by event, including cases that Dapr's implementation handles
//! incorrectly.

mod coalescing;
mod holds;
mod leases;
mod reconnect;
mod reset;
mod script;
mod terminating;
mod timeouts;

use std::time::Duration;

use trilby_placement_core::{Counts, Event, Host, Operation, StateTable, StreamId};

use crate::rounds::script::{Script, host, sent};

#[test]
fn first_host_triggers_a_round() {
    let mut script = Script::new();
    assert_eq!(script.join(1, &["a"]), "1:lock 1");
    assert_eq!(script.acknowledge(1, Operation::Lock, 1), "1:update 1");
    assert_eq!(script.acknowledge(1, Operation::Update, 1), "1:unlock 1");
    assert_eq!(script.acknowledge(1, Operation::Unlock, 1), "");
    assert_eq!(script.namespace.deadline(), None, "no deadline must remain");
    assert_eq!(script.listed(), ["host-1"]);
}

#[test]
fn messages_without_an_operation_acknowledge_the_current_step() {
    let mut script = Script::new();
    assert_eq!(script.join(1, &["a"]), "1:lock 1");
    assert_eq!(
        script.message_without_operation(1, &["a", "ignored in a round"]),
        "1:update 1"
    );
    assert_eq!(script.message_without_operation(1, &["a"]), "1:unlock 1");
    assert_eq!(script.message_without_operation(1, &["a"]), "");
    assert_eq!(
        script.message_without_operation(1, &["a"]),
        "",
        "an unchanged heartbeat must not start a round"
    );
    assert_eq!(
        script.message_without_operation(1, &["b"]),
        "1:lock 2",
        "a changed heartbeat must start a round"
    );
}

#[test]
fn joins_during_a_round_share_the_next_round() {
    let mut script = Script::new();
    script.join(1, &["a"]);
    assert_eq!(script.join(2, &["a"]) + &script.join(3, &["b"]), "");
    assert_eq!(
        script.listed(),
        ["host-1"],
        "waiting hosts must not be listed"
    );
    assert_eq!(script.complete(&[1], 1), "1:lock 3, 2:lock 3, 3:lock 3");
    assert_eq!(script.listed(), ["host-1", "host-2", "host-3"]);
}

#[test]
fn a_host_without_types_gets_the_table_and_joins_later_rounds() {
    let mut script = Script::new();
    assert_eq!(script.join(1, &[]), "1:lock 0, 1:update 0, 1:unlock 0");
    assert_eq!(
        script.complete(&[1], 0),
        "",
        "acknowledgments outside a round must be ignored"
    );
    assert_eq!(script.join(2, &["a"]), "1:lock 1, 2:lock 1");
    assert_eq!(script.acknowledge(2, Operation::Lock, 1), "");
    assert_eq!(
        script.acknowledge(1, Operation::Lock, 1),
        "1:update 1, 2:update 1"
    );
    script.acknowledge(1, Operation::Update, 1);
    assert_eq!(script.join(3, &[]), "");
    script.acknowledge(2, Operation::Update, 1);
    script.acknowledge(1, Operation::Unlock, 1);
    assert_eq!(
        script.acknowledge(2, Operation::Unlock, 1),
        "3:lock 1, 3:update 1, 3:unlock 1"
    );
    assert_eq!(
        script.report(3, &[]),
        "3:lock 1, 3:update 1, 3:unlock 1",
        "a repeated report must resend the table"
    );
    assert_eq!(
        script.close(3),
        "",
        "a host without types must not start a round"
    );
}

#[test]
fn host_that_leaves_is_removed_in_the_next_round() {
    let mut script = Script::with_second_joining();
    script.acknowledge(1, Operation::Lock, 2);
    assert_eq!(
        script.acknowledge(2, Operation::Lock, 2),
        "1:update 2, 2:update 2"
    );
    script.acknowledge(1, Operation::Update, 2);
    assert_eq!(
        script.close(2),
        "1:unlock 2",
        "a closed stream must not be waited for"
    );
    assert_eq!(
        script.listed(),
        ["host-1", "host-2"],
        "the round must keep the table it started with"
    );
    assert_eq!(script.acknowledge(1, Operation::Unlock, 2), "1:lock 3");
    assert_eq!(script.listed(), ["host-1"]);
}

#[test]
fn a_leave_and_a_join_share_a_round() {
    let mut script = Script::with_second_joining();
    script.join(3, &["a"]);
    script.close(2);
    assert_eq!(script.complete(&[1], 2), "1:lock 4, 3:lock 4");
}

#[test]
fn acknowledgment_counts_only_for_its_step_and_version() {
    let mut script = Script::new();
    script.join(1, &["a"]);
    assert_eq!(
        script.acknowledge(1, Operation::Update, 1),
        "",
        "wrong step"
    );
    assert_eq!(
        script.acknowledge(1, Operation::Lock, 9),
        "",
        "future version"
    );
    assert_eq!(
        script.acknowledge(1, Operation::Lock, 0),
        "",
        "outdated version"
    );
    assert_eq!(script.acknowledge(1, Operation::Lock, 1), "1:update 1");
    assert_eq!(
        script.acknowledge(1, Operation::Lock, 1),
        "",
        "duplicate acknowledgment"
    );
    let ack = Host {
        operation: Operation::Update,
        ..Host::default()
    };
    let unversioned = Event::Received {
        stream: StreamId(1),
        host: ack,
    };
    assert_eq!(script.event(unversioned), "1:unlock 1");
}

#[test]
fn reports_during_lock_restart_the_round_once() {
    let mut script = Script::new();
    script.join(1, &["a"]);
    let report = |types: &[&str]| {
        let host = host(1, types, Operation::Report);
        Event::Received {
            stream: StreamId(1),
            host,
        }
    };
    let now = script.now;
    assert_eq!(script.namespace.handle(now, report(&["a", "b"])), []);
    assert_eq!(script.namespace.handle(now, report(&["a", "b", "c"])), []);
    assert_eq!(
        sent(&script.namespace.flush(now)),
        "1:lock 3",
        "each change must increment the version"
    );
    assert_eq!(
        script.acknowledge(1, Operation::Lock, 1),
        "",
        "an acknowledgment of the replaced round must be ignored"
    );
    assert_eq!(script.acknowledge(1, Operation::Lock, 3), "1:update 3");
}

#[test]
fn reports_after_lock_wait_for_the_next_round() {
    let mut script = Script::new();
    script.join(1, &["a"]);
    script.acknowledge(1, Operation::Lock, 1);
    assert_eq!(script.report(1, &["b"]), "");
    assert_eq!(script.acknowledge(1, Operation::Update, 1), "1:unlock 1");
    assert_eq!(script.report(1, &["c"]), "");
    assert_eq!(script.acknowledge(1, Operation::Unlock, 1), "1:lock 3");
}

#[test]
fn a_queued_stream_that_closes_changes_nothing() {
    let mut script = Script::with_window(Duration::from_secs(1));
    script.join(1, &["a"]);
    script.join(2, &["b"]);
    assert_eq!(script.close(2), "");
    script.complete(&[1], 1);
    assert_eq!(script.after(Duration::from_secs(1)), "");
    assert_eq!(
        (script.listed(), script.namespace.version()),
        (vec!["host-1".into()], 1)
    );
}

#[test]
fn versions_count_changes() {
    let mut script = Script::with_one_host();
    script.join(2, &["b"]);
    script.complete(&[1, 2], 2);
    script.report(1, &["a", "c"]);
    script.complete(&[1, 2], 3);
    script.close(2);
    assert_eq!(script.namespace.version(), 4);
}

#[test]
fn counts_streams_by_their_first_message() {
    let mut script = Script::new();
    let counts = |runtimes, actor_runtimes| Counts {
        runtimes,
        actor_runtimes,
    };
    script.join(1, &[]);
    assert_eq!(
        script.namespace.counts(),
        counts(1, None),
        "no stream with actor types has connected yet"
    );
    script.join(2, &["a"]);
    script.join(3, &["a"]);
    assert_eq!(
        script.namespace.counts(),
        counts(2, Some(1)),
        "waiting streams must not be counted"
    );
    script.complete(&[1, 2], 1);
    script.report(1, &["late"]);
    assert_eq!(
        script.namespace.counts(),
        counts(3, Some(2)),
        "later reports must not change the actor count"
    );
    for stream in [3, 2, 1] {
        script.close(stream);
    }
    assert_eq!(script.namespace.counts(), counts(0, Some(0)));
}

#[test]
fn the_state_shows_the_round_in_progress() {
    let mut script = Script::new();
    script.join(1, &["b", "a"]);
    let state = StateTable::from(&script.namespace);
    assert_eq!(state.version, 1);
    assert_eq!(state.hosts.first().unwrap().entities, ["a", "b"]);
}
