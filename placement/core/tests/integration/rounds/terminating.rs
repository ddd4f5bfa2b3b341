//! Tests hosts whose pods are being deleted.

use std::{collections::BTreeSet, net::IpAddr, sync::Arc};

use trilby_placement_core::{Event, Host, Operation, StreamId};

use crate::rounds::script::{Script, host};

fn join(script: &mut Script, stream: u64, address: &str) -> String {
    let host = Host {
        name: format!("{address}:50002"),
        ..host(stream, &["x"], Operation::Report)
    };
    let stream = StreamId(stream);
    script.event(Event::Opened { stream, host })
}

fn terminating(script: &mut Script, addresses: &[[u8; 4]]) -> String {
    let addresses: BTreeSet<IpAddr> = addresses
        .iter()
        .map(|octets| IpAddr::from(*octets))
        .collect();
    let addresses = Arc::new(addresses);
    script.event(Event::Terminating { addresses })
}

/// Checks that actors move off a terminating host before the host exits. Dapr's implementation
/// moves actors only after the stream closes, which aborts calls in flight.
#[test]
fn actors_move_before_their_host_exits() {
    let mut script = Script::new();
    join(&mut script, 1, "10.0.0.1");
    script.complete(&[1], 1);
    join(&mut script, 2, "10.0.0.2");
    script.complete(&[1, 2], 2);
    let sent = terminating(&mut script, &[[10, 0, 0, 1]]);
    assert_eq!(
        sent, "1:lock 3, 2:lock 3",
        "the terminating host must take part"
    );
    script.complete(&[1, 2], 3);
    assert_eq!(
        script.close(1),
        "",
        "closing the stream must not change the table"
    );
    assert_eq!(terminating(&mut script, &[]), "");
}

#[test]
fn terminating_host_keeps_type_that_has_no_other_host() {
    let mut script = Script::new();
    join(&mut script, 1, "10.0.0.1");
    script.complete(&[1], 1);
    assert_eq!(terminating(&mut script, &[[10, 0, 0, 1]]), "");
    let sent = join(&mut script, 2, "10.0.0.2");
    assert_eq!(
        sent, "1:lock 2, 2:lock 2",
        "a new host must take over the type"
    );
}
