//! Tests the batching of sidecars that join during a dissemination round. These tests configure no
//! coalescing window.

use std::time::Duration;

use rstest::rstest;
use trilby_placement_core::{Namespace, Operation};

use crate::rounds::script::{SETTINGS, START, Script, TIMEOUT};

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

/// Advances the clock by `time`, then makes host 1 complete the dissemination round. Returns the
/// commands that follow the last acknowledgment.
fn round(script: &mut Script, time: Duration, version: u64) -> String {
    assert_eq!(script.after(time), "");
    script.complete(&[1], version)
}

#[rstest]
#[case::short(Duration::from_millis(100), Duration::from_millis(50))]
#[case::long(SECOND, Duration::from_millis(250))]
fn joins_during_a_round_wait_for_others(#[case] lasts: Duration, #[case] window: Duration) {
    let mut script = Script::new();
    script.join(1, &["a"]);
    script.join(2, &["a"]);
    assert_eq!(round(&mut script, lasts, 1), "");
    assert_eq!(script.namespace.deadline(), Some(script.now + window));
    assert_eq!(script.join(3, &["a"]), "");
    assert_eq!(script.after(window.saturating_sub(MILLISECOND)), "");
    let sent = script.after(MILLISECOND);
    assert_eq!(sent, "1:lock 3, 2:lock 3, 3:lock 3");
}

#[test]
fn a_join_between_rounds_does_not_wait() {
    let mut script = Script::new();
    script.join(1, &["a"]);
    assert_eq!(round(&mut script, SECOND, 1), "");
    assert_eq!(script.namespace.deadline(), None);
    assert_eq!(script.join(2, &["a"]), "1:lock 2, 2:lock 2");
}

#[test]
fn a_join_that_changes_no_table_does_not_wait() {
    let mut script = Script::new();
    script.join(1, &["a"]);
    script.join(2, &[]);
    let sent = round(&mut script, SECOND, 1);
    assert_eq!(sent, "2:lock 1, 2:update 1, 2:unlock 1");
}

#[test]
fn a_report_does_not_wait() {
    let mut script = Script::new();
    script.join(1, &["a"]);
    script.join(2, &["a"]);
    assert_eq!(round(&mut script, SECOND, 1), "");
    assert_eq!(script.report(1, &["b"]), "1:lock 3, 2:lock 3");
}

#[test]
fn a_stream_does_not_wait_after_another_timed_out() {
    let mut script = Script::new();
    script.join(1, &["a"]);
    script.join(2, &["a"]);
    let sent = script.after(TIMEOUT);
    assert!(sent.ends_with("2:lock 3"), "{sent}");
}

/// Checks that a new leader delays its first dissemination round if it knows no hosts. Otherwise,
/// the first sidecar to reconnect would be assigned all actors, or would find no host for any
/// actor.
#[test]
fn a_new_leader_that_knows_no_hosts_waits_briefly() {
    let mut script = Script::of(Namespace::with_unknown_hosts(SETTINGS, START + SECOND));
    assert_eq!(script.join(1, &[]) + &script.join(2, &["x"]), "");
    assert_eq!(script.after(SECOND), "1:lock 1, 2:lock 1");
    script.acknowledge(1, Operation::Lock, 1);
    assert_eq!(
        script.acknowledge(2, Operation::Lock, 1),
        "1:update 1, 2:update 1"
    );
}
