//! Tests sidecars that reconnect to the same leader or to a new one.

use std::time::Duration;

use trilby_placement_core::{Event, Operation, StreamId};

use crate::rounds::script::{Script, host};

/// Checks that a reconnecting host receives the table directly. The other sidecars already have
/// this table, so it is not sent to them again.
#[test]
fn a_host_that_reconnects_gets_the_table_without_a_round() {
    let mut script = Script::new();
    script.join(1, &["x"]);
    script.complete(&[1], 1);
    script.join(2, &["y"]);
    script.complete(&[1, 2], 2);
    let mut reconnected = host(1, &["x"], Operation::Report);
    let stream = StreamId(3);
    let opened = script.event(Event::Opened {
        stream,
        host: reconnected.clone(),
    });
    assert_eq!(opened, "3:lock 2, 3:update 2, 3:unlock 2");
    assert_eq!(
        script.close(1),
        "",
        "closing the old stream must not change the table"
    );
    assert_eq!(script.listed(), ["host-1", "host-2"]);
    reconnected.id = "other".into();
    let opened = script.event(Event::Opened {
        stream: StreamId(4),
        host: reconnected,
    });
    assert_eq!(
        opened, "2:lock 3, 3:lock 3, 4:lock 3",
        "a different app ID under the same name must start a round"
    );
}

fn warming_up(names: &[&str]) -> Script {
    Script::new_leader(names, Duration::from_secs(2))
}

#[test]
fn a_new_leader_begins_when_all_hosts_have_reconnected() {
    let mut script = warming_up(&["host-1", "host-2"]);
    assert_eq!(script.join(1, &["x"]), "");
    assert_eq!(
        script.join(3, &["x"]),
        "",
        "an unexpected host must not end the warm-up"
    );
    assert_eq!(script.join(2, &["x"]), "1:lock 3, 2:lock 3, 3:lock 3");
}

#[test]
fn a_new_leader_waits_until_its_timeout() {
    let mut script = warming_up(&["host-1", "host-2"]);
    assert_eq!(script.join(1, &["x"]), "");
    assert_eq!(script.after(Duration::from_millis(1999)), "");
    assert_eq!(
        script.namespace.deadline(),
        Some(script.now + Duration::from_millis(1))
    );
    assert_eq!(script.after(Duration::from_millis(1)), "1:lock 1");
    assert_eq!(script.join(2, &["x"]), "");
    assert_eq!(script.complete(&[1], 1), "1:lock 2, 2:lock 2");
}

#[test]
fn leader_that_expects_no_hosts_starts_immediately() {
    assert_eq!(warming_up(&[]).join(1, &["x"]), "1:lock 1");
}

/// Reconnects one of `count` expected hosts every 500 ms. Returns the number of hosts that have
/// reconnected when the first round starts.
fn hosts_in_the_first_round(count: u64) -> usize {
    let names: Vec<_> = (1..=count).map(|host| format!("host-{host}")).collect();
    let mut script = warming_up(&names.iter().map(String::as_str).collect::<Vec<_>>());
    for stream in 1..=count {
        let sent = script.join(stream, &["x"]) + &script.after(Duration::from_millis(500));
        if !sent.is_empty() {
            break;
        }
    }
    script.listed().len()
}

#[test]
fn arriving_hosts_extend_the_warm_up_up_to_a_limit() {
    assert_eq!(hosts_in_the_first_round(15), 15);
    assert_eq!(hosts_in_the_first_round(100), 20);
}
