//! Tests the reset. This placement order is sent at the start of a stream to unblock all actor
//! types in the sidecar.

use trilby_placement_core::{Event, Operation, StreamId};

use crate::rounds::script::{Script, host, sent};

fn opened(script: &mut Script, stream: u64, types: &[&str], operation: Operation) -> String {
    let host = host(stream, types, operation);
    let stream = StreamId(stream);
    sent(&script.commands(Event::Opened { stream, host }))
}

/// Checks that a sidecar receives a reset before its first UNLOCK. A reset is a table in which
/// every actor type has changed. A reconnecting sidecar may still be blocking calls if its previous
/// stream closed between UPDATE and UNLOCK.
#[test]
fn a_sidecar_sees_every_type_change_before_its_first_unlock() {
    let mut script = Script::new();
    let first = opened(&mut script, 1, &["a"], Operation::Report);
    assert_eq!(first, "1:lock 0, 1:reset 0, 1:lock 1");
    assert_eq!(
        script.acknowledge(1, Operation::Lock, 0),
        "",
        "outdated version"
    );
    assert_eq!(
        script.acknowledge(1, Operation::Update, 0),
        "",
        "outdated version"
    );
    script.complete(&[1], 1);
    let new_stream = opened(&mut script, 2, &[], Operation::Report);
    let push = "2:lock 1, 2:update 1, 2:unlock 1";
    assert_eq!(new_stream, format!("2:lock 1, 2:reset 1, {push}"));
    let again = host(2, &[], Operation::Report);
    let stream = StreamId(2);
    let again = script.commands(Event::Received {
        stream,
        host: again,
    });
    assert_eq!(
        sent(&again),
        push,
        "the reset must be sent only once per stream"
    );
}

/// Checks that no reset is sent to a client whose messages have no `operation`. Such a client sends
/// acknowledgments without a version. Its acknowledgments of the reset would wrongly count toward
/// the dissemination round.
#[test]
fn client_without_operations_gets_no_reset() {
    let mut script = Script::new();
    let sent = opened(&mut script, 1, &["a"], Operation::Unknown);
    assert_eq!(sent, "1:lock 1");
}
