//! Tests holds. A hold keeps a host in the table after its stream has closed, because the host may
//! still run actors.

use std::{sync::Arc, time::Duration};

use trilby_placement_core::{Address, Event, Host, Namespace, Operation, Settings, StreamId};

use crate::rounds::script::{HOLD_TIMEOUT, SETTINGS, Script, TIME_STEP, TIMEOUT, host};

const WARM_UP: Duration = Duration::from_secs(2);

fn name(number: u64) -> String {
    format!("10.0.0.{number}:1")
}

/// Opens a stream for the host with this number.
fn connect(script: &mut Script, stream: u64, number: u64, types: &[&str]) -> String {
    let host = Host {
        name: name(number),
        ..host(stream, types, Operation::Report)
    };
    let stream = StreamId(stream);
    script.event(Event::Opened { stream, host })
}

fn lose(script: &mut Script, stream: u64) -> String {
    let stream = StreamId(stream);
    script.event(Event::Lost { stream })
}

/// Returns the numbers of the hosts in the ring of a type.
fn ring(script: &Script, actor_type: &str) -> Vec<u64> {
    let types = script.namespace.hosts().table().types();
    let rings = types.filter(|(name, _)| *name == actor_type);
    let hosts = rings.flat_map(|(_, hosts)| hosts);
    let number = |host: &Address| (1..10).find(|number| name(*number) == host.name);
    hosts.filter_map(number).collect()
}

/// Returns a test script in which hosts 1 and 2 both serve actor type `a` and have table version 2.
fn two_hosts(settings: Settings) -> Script {
    let mut script = Script::of(Namespace::new(settings));
    connect(&mut script, 1, 1, &["a"]);
    script.complete(&[1], 1);
    connect(&mut script, 2, 2, &["a"]);
    script.complete(&[1, 2], 2);
    script
}

fn with_second_held() -> Script {
    let mut script = two_hosts(SETTINGS);
    assert_eq!(lose(&mut script, 2), "hold 10.0.0.2:1");
    script
}

#[test]
fn the_rings_of_a_held_host_do_not_change_but_other_rings_do() {
    let mut script = with_second_held();
    assert_eq!(
        connect(&mut script, 3, 3, &["a", "b"]),
        "1:lock 3, 3:lock 3"
    );
    assert_eq!(
        (ring(&script, "a"), ring(&script, "b")),
        (vec![1, 2], vec![3])
    );
}

fn three_hosts() -> Script {
    let mut script = two_hosts(SETTINGS);
    connect(&mut script, 3, 3, &["a"]);
    script.complete(&[1, 2, 3], 3);
    script
}

#[test]
fn a_host_that_exits_during_a_hold_leaves_the_ring() {
    let mut script = three_hosts();
    lose(&mut script, 2);
    script.close(3);
    assert_eq!(ring(&script, "a"), [1, 2]);
}

#[test]
fn overlapping_holds_each_end_at_their_own_timeout() {
    let mut script = three_hosts();
    lose(&mut script, 2);
    script.after(HOLD_TIMEOUT / 2);
    lose(&mut script, 3);
    script.after(HOLD_TIMEOUT / 2);
    assert_eq!(ring(&script, "a"), [1, 3]);
}

#[test]
fn a_chain_of_holds_ends_after_two_timeouts() {
    let mut script = three_hosts();
    for stream in 1..=3 {
        lose(&mut script, stream);
        script.after(HOLD_TIMEOUT * 2 / 3 + TIME_STEP);
    }
    assert!(!script.namespace.awaits_hosts());
}

#[test]
fn a_host_that_reconnects_during_another_hold_keeps_its_actors() {
    let mut script = three_hosts();
    lose(&mut script, 2);
    lose(&mut script, 3);
    connect(&mut script, 4, 3, &["a"]);
    assert_eq!(ring(&script, "a"), [1, 2, 3]);
}

#[test]
fn removes_held_host_that_is_confirmed_gone() {
    let mut script = with_second_held();
    let sent = script.event(Event::Gone { name: name(2) });
    assert_eq!(sent, "Gone 10.0.0.2:1, 1:lock 3");
    assert_eq!(ring(&script, "a"), [1]);
}

#[test]
fn a_host_that_reconnects_is_released_without_a_round() {
    let mut script = with_second_held();
    let sent = connect(&mut script, 3, 2, &["a"]);
    let push = "3:lock 2, 3:update 2, 3:unlock 2";
    assert_eq!(sent, format!("Reconnected 10.0.0.2:1, {push}"));
    assert!(!script.namespace.awaits_hosts());
}

#[test]
fn a_host_that_has_already_reconnected_is_not_held() {
    let mut script = two_hosts(SETTINGS);
    connect(&mut script, 3, 2, &["a"]);
    assert_eq!(lose(&mut script, 2), "");
}

#[test]
fn a_silent_host_is_removed_at_the_timeout() {
    let mut script = with_second_held();
    assert_eq!(script.after(HOLD_TIMEOUT.saturating_sub(TIME_STEP)), "");
    assert_eq!(script.after(TIME_STEP), "Expired 10.0.0.2:1, 1:lock 3");
    assert_eq!(ring(&script, "a"), [1]);
}

#[test]
fn zero_timeout_removes_lost_host_immediately() {
    let mut script = two_hosts(Settings {
        unreachable_host_timeout: Duration::ZERO,
        ..SETTINGS
    });
    assert_eq!(lose(&mut script, 2), "1:lock 3");
}

#[test]
fn terminating_pod_does_not_release_hold() {
    let mut script = with_second_held();
    let addresses = Arc::new([[10, 0, 0, 2].into()].into());
    assert_eq!(script.event(Event::Terminating { addresses }), "");
    assert_eq!(ring(&script, "a"), [1, 2]);
}

#[test]
fn a_table_that_the_lost_host_has_not_acknowledged_is_never_unlocked() {
    let mut script = two_hosts(SETTINGS);
    connect(&mut script, 3, 3, &["a"]);
    for stream in [1, 2, 3] {
        script.acknowledge(stream, Operation::Lock, 3);
    }
    for stream in [1, 3] {
        script.acknowledge(stream, Operation::Update, 3);
    }
    assert_eq!(lose(&mut script, 2), "hold 10.0.0.2:1, 1:lock 5, 3:lock 5");
    assert_eq!(ring(&script, "a"), [1, 2]);
}

/// Checks that a timed-out host stays in the table only if it may be running actors. Host 3 is
/// removed because it never received an UNLOCK. The unresponsive clients in Dapr's integration
/// suite behave like host 3.
#[test]
fn the_dissemination_timeout_holds_only_hosts_that_may_run_actors() {
    let mut script = two_hosts(SETTINGS);
    connect(&mut script, 3, 3, &["a", "b"]);
    script.acknowledge(1, Operation::Lock, 3);
    let sent = script.after(TIMEOUT);
    assert!(sent.contains("hold 10.0.0.2:1"), "{sent}");
    assert!(!sent.contains("hold 10.0.0.3:1"), "{sent}");
    assert_eq!(script.namespace.hosts().table().types().count(), 1);
    assert_eq!(ring(&script, "a"), [1, 2]);
}

#[test]
fn a_new_leader_serves_the_old_ring_until_the_missing_host_is_gone() {
    let mut script = Script::new_leader(&[&name(1), &name(2)], WARM_UP);
    connect(&mut script, 1, 1, &["x"]);
    connect(&mut script, 3, 3, &["x"]);
    let sent = script.after(WARM_UP);
    assert_eq!(
        sent,
        "hold 10.0.0.2:1, Reconnected 10.0.0.1:1, 1:lock 2, 3:lock 2"
    );
    assert_eq!(ring(&script, "x"), [1, 2]);
    script.event(Event::Gone { name: name(2) });
    assert_eq!(ring(&script, "x"), [1, 3]);
}

#[test]
fn a_host_that_reconnects_and_exits_during_the_warm_up_is_released() {
    let mut script = Script::new_leader(&[&name(1), &name(2)], WARM_UP);
    connect(&mut script, 2, 2, &["x"]);
    assert_eq!(script.close(2), "Reconnected 10.0.0.2:1");
    connect(&mut script, 1, 1, &["x"]);
    assert_eq!(ring(&script, "x"), [1]);
    assert!(!script.namespace.awaits_hosts());
}

fn replicating() -> Script {
    let mut script = Script::of(Namespace::new(Settings {
        replicated: true,
        ..SETTINGS
    }));
    script.join(1, &["a"]);
    script.acknowledge(1, Operation::Lock, 1);
    assert_eq!(script.acknowledge(1, Operation::Update, 1), "replicate 1");
    script
}

#[test]
fn a_table_is_replicated_before_it_is_unlocked() {
    let mut script = replicating();
    assert_eq!(script.event(Event::Replicated { version: 0 }), "");
    assert_eq!(script.event(Event::Replicated { version: 1 }), "1:unlock 1");
}

#[test]
fn replication_that_does_not_complete_delays_the_unlock_only_until_its_timeout() {
    let mut script = replicating();
    let wait = script
        .namespace
        .deadline()
        .unwrap()
        .saturating_sub(script.now);
    assert_eq!(script.after(wait.saturating_sub(TIME_STEP)), "");
    assert_eq!(script.after(TIME_STEP), "1:unlock 1");
}
