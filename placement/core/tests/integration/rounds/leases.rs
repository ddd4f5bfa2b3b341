//! Tests leases. A host with a lease stops its actors by itself, so its hold has a known end.

use std::{sync::Arc, time::Duration};

use rstest::rstest;
use trilby_placement_core::{Event, Host, Namespace, Operation, Rings, Settings, StreamId};

use crate::rounds::script::{SETTINGS, START, Script, TIME_STEP, host};

const LEASE: Duration = Duration::from_secs(15);
const RENEWAL: Duration = Duration::from_secs(3);
const LEASED: Settings = Settings {
    unreachable_host_timeout: Duration::from_secs(5),
    ..SETTINGS
};
const REPLICATED: Settings = Settings {
    replicated: true,
    ..LEASED
};

fn connect(script: &mut Script, stream: u64, lease: Option<Duration>) -> String {
    let host = Host {
        name: format!("10.0.0.{stream}:1"),
        lease,
        ..host(stream, &["a"], Operation::Report)
    };
    let stream = StreamId(stream);
    script.event(Event::Opened { stream, host })
}

fn one_host(settings: Settings, lease: Option<Duration>) -> Script {
    let mut script = Script::of(Namespace::new(settings));
    connect(&mut script, 1, lease);
    for step in [Operation::Lock, Operation::Update, Operation::Unlock] {
        script.acknowledge(1, step, 1);
        script.event(Event::Replicated { version: 1 });
    }
    script
}

fn identify(script: &mut Script, number: u8, lease: Option<Duration>) -> String {
    let address = [10, 0, 0, number].into();
    script.event(Event::Identified { address, lease })
}

fn assert_stopped_after(script: &mut Script, seconds: u64) {
    let before = script.after(Duration::from_secs(seconds).saturating_sub(TIME_STEP));
    assert!(!before.contains("Stopped"), "{before}");
    let after = script.after(TIME_STEP);
    assert!(after.contains("Stopped 10.0.0.1:1"), "{after}");
}

#[test]
fn a_lease_is_renewed_after_the_last_renewal_was_acknowledged() {
    let mut script = one_host(LEASED, Some(LEASE));
    assert_eq!(script.namespace.deadline(), Some(START + RENEWAL));
    assert_eq!(script.after(RENEWAL), "1:renew 1");
    assert_eq!(script.after(RENEWAL), "");
    assert_eq!(script.acknowledge(1, Operation::Lock, 1), "");
    assert_eq!(script.after(RENEWAL), "1:renew 1");
}

#[test]
fn the_acknowledgment_of_a_renewal_does_not_count_for_an_update() {
    let mut script = Script::of(Namespace::new(LEASED));
    connect(&mut script, 1, Some(LEASE));
    assert_eq!(script.acknowledge(1, Operation::Lock, 1), "1:update 1");
    assert_eq!(script.after(RENEWAL), "1:renew 1");
    assert_eq!(script.acknowledge(1, Operation::Lock, 1), "");
    assert_eq!(script.acknowledge(1, Operation::Update, 1), "1:unlock 1");
}

#[test]
fn a_host_gets_its_lease_when_its_pod_is_known() {
    let mut script = one_host(LEASED, None);
    identify(&mut script, 2, Some(LEASE));
    assert_eq!(script.namespace.deadline(), None);
    identify(&mut script, 1, Some(LEASE));
    assert_eq!(script.after(RENEWAL), "1:renew 1");
}

#[test]
fn a_round_ends_the_lease_of_a_host_that_turns_out_to_be_too_old() {
    let mut script = one_host(LEASED, Some(LEASE));
    assert_eq!(identify(&mut script, 1, None), "1:lock 2");
    assert!(!script.namespace.has_lease(StreamId(1)));
}

#[rstest]
#[case::between_rounds(false, 32)]
#[case::during_an_update(true, 47)]
fn a_lost_host_is_held_until_it_has_stopped(#[case] is_updating: bool, #[case] seconds: u64) {
    let mut script = one_host(LEASED, Some(LEASE));
    if is_updating {
        script.report(1, &["a", "b"]);
        assert_eq!(script.acknowledge(1, Operation::Lock, 2), "1:update 2");
    }
    let stream = StreamId(1);
    script.event(Event::Lost { stream });
    assert_stopped_after(&mut script, seconds);
}

#[rstest]
#[case::exits(RENEWAL, "")]
#[case::lease_expired(LEASE, "hold 10.0.0.1:1")]
fn a_host_that_closes_its_stream_is_held_if_its_lease_may_have_expired(
    #[case] silence: Duration,
    #[case] expected: &str,
) {
    let mut script = one_host(LEASED, Some(LEASE));
    script.after(silence);
    assert_eq!(script.close(1), expected);
}

#[rstest]
#[case::connection_was_reset(false, "hold 10.0.0.1:1")]
#[case::pod_terminates(true, "")]
fn a_host_that_can_be_probed_is_held_until_it_has_exited(
    #[case] is_terminating: bool,
    #[case] expected: &str,
) {
    let mut script = Script::of(Namespace::new(LEASED));
    let host = Host {
        name: "10.0.0.1:1".into(),
        lease: Some(LEASE),
        is_verified: true,
        ..host(1, &["a"], Operation::Report)
    };
    let stream = StreamId(1);
    script.event(Event::Opened { stream, host });
    script.complete(&[1], 1);
    let addresses = is_terminating.then_some([10, 0, 0, 1].into());
    let addresses = Arc::new(addresses.into_iter().collect());
    script.event(Event::Terminating { addresses });
    assert_eq!(script.close(1), expected);
}

#[test]
fn a_hold_covers_the_longest_lease_that_a_host_may_have() {
    let mut script = one_host(LEASED, Some(LEASE));
    identify(&mut script, 1, Some(2 * LEASE));
    let stream = StreamId(1);
    script.event(Event::Lost { stream });
    assert_stopped_after(&mut script, 62);
}

#[rstest]
#[case::between_rounds(false, 32)]
#[case::during_a_round(true, 47)]
fn a_new_leader_waits_for_the_leases_of_its_predecessor(
    #[case] has_round: bool,
    #[case] seconds: u64,
) {
    let mut old = one_host(REPLICATED, Some(LEASE));
    if has_round {
        connect(&mut old, 2, Some(LEASE));
    }
    let table = Rings::clone(old.namespace.settled());
    let new = Namespace::with_table(REPLICATED, table, |_| Some(LEASE), START, START);
    assert_stopped_after(&mut Script::of(new), seconds);
}

#[test]
fn an_update_waits_until_the_followers_know_of_the_round() {
    let mut script = one_host(REPLICATED, Some(LEASE));
    assert_eq!(script.report(1, &["b"]), "replicate 2, 1:lock 2");
    assert_eq!(script.acknowledge(1, Operation::Lock, 2), "");
    assert_eq!(script.event(Event::Replicated { version: 2 }), "1:update 2");
}
