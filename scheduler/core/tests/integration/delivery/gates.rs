//! Tests for concurrency limits.

use rstest::rstest;
use trilby_scheduler_core::{Event, Outcome, Partition, streams::GateMetric};

use crate::delivery::fixture::{Fixture, limited, reminder, subscription};

/// Returns a replica with one stream that declares `limits`, and one reminder per item of `keys`.
fn replica(limits: &[(Option<&str>, u32)], keys: &[&str]) -> Fixture {
    let mut replica = Fixture::new();
    replica.open(limited(limits));
    for (number, key) in keys.iter().enumerate() {
        replica.put(&format!("{key}{number}"), reminder("type", Some(key)));
    }
    replica
}

/// Returns the names of the jobs sent since the last call.
fn sent(replica: &mut Fixture) -> Vec<String> {
    replica.names().into_iter().map(|(_, name)| name).collect()
}

#[rstest]
fn any_outcome_makes_room_for_the_next(
    #[values(Outcome::Success, Outcome::Failed)] outcome: Outcome,
) {
    let mut replica = replica(&[(None, 2)], &["a"; 4]);
    assert_eq!(sent(&mut replica), ["a0", "a1"]);
    let stream = trilby_scheduler_core::StreamId(1);
    replica.acknowledge(stream, 1, outcome);
    assert_eq!(sent(&mut replica), ["a2"]);
    replica.acknowledge(stream, 1, outcome);
    assert_eq!(sent(&mut replica), [""; 0], "a repeated ack frees no slot");
}

#[test]
fn the_job_of_a_closed_stream_goes_first() {
    let mut replica = replica(&[(None, 1)], &["a"; 3]);
    assert_eq!(sent(&mut replica), ["a0"]);
    replica.open(limited(&[(None, 1)]));
    let stream = trilby_scheduler_core::StreamId(1);
    replica.handle(Event::Closed { stream });
    assert_eq!(sent(&mut replica), ["a0"], "the app may still run it");
}

#[test]
fn throttled_key_blocks_no_other_key_and_keeps_its_position() {
    let limits = [(None, 2), (Some("hot"), 1)];
    let mut replica = replica(&limits, &["hot", "hot", "cold", "cold", "hot"]);
    assert_eq!(sent(&mut replica), ["hot0", "cold2"]);
    let waiting = replica.gates.iter().filter_map(|metric| match metric {
        GateMetric::Waiting(gate, count) => Some((gate.as_str(), *count)),
        _ => None,
    });
    let waiting: Vec<_> = waiting.collect();
    assert_eq!(waiting, [("type", 1), ("type", 2), ("type", 3)]);
    let stream = trilby_scheduler_core::StreamId(1);
    replica.acknowledge(stream, 2, Outcome::Success);
    assert_eq!(sent(&mut replica), ["cold3"]);
    replica.acknowledge(stream, 1, Outcome::Success);
    assert_eq!(sent(&mut replica), ["hot1"]);
}

#[test]
fn key_limit_applies_without_a_type_limit() {
    let mut replica = replica(&[(Some("slow"), 1)], &["slow", "slow", "fast", "fast"]);
    assert_eq!(sent(&mut replica), ["slow0", "fast2", "fast3"]);
    let throttled = GateMetric::Throttled("type:slow".into());
    assert!(replica.gates.contains(&throttled));
}

#[test]
fn limit_applies_to_all_streams_until_its_last_declaring_stream_closes() {
    let mut replica = replica(&[(None, 1)], &["a"; 3]);
    replica.open(subscription("other", &["type"]));
    assert_eq!(sent(&mut replica), ["a0"]);
    let stream = trilby_scheduler_core::StreamId(1);
    replica.handle(Event::Closed { stream });
    assert_eq!(sent(&mut replica).len(), 3);
}

#[test]
fn the_last_stream_sets_the_limit() {
    let mut replica = replica(&[(None, 1)], &["a"; 4]);
    assert_eq!(sent(&mut replica).len(), 1);
    replica.open(limited(&[(None, 3)]));
    assert_eq!(sent(&mut replica).len(), 2);
}

#[test]
fn replicas_share_a_limit() {
    let mut replica = replica(&[(None, 7)], &[]);
    replica.load(Partition { index: 1, count: 3 }, []);
    for number in 0..9 {
        replica.put(&number.to_string(), reminder("type", None));
    }
    assert_eq!(sent(&mut replica).len(), 2);
    replica.load(Partition::default(), []);
    assert_eq!(
        sent(&mut replica),
        [""; 0],
        "jobs that were not reloaded are no longer owned"
    );
}

#[test]
fn reminder_deleted_while_waiting_is_not_sent() {
    let mut replica = replica(&[(None, 1)], &["a"; 3]);
    assert_eq!(sent(&mut replica), ["a0"]);
    let name = "actorreminder||ns||type||id||a1".to_owned();
    replica.handle(Event::Deleted { name });
    replica.acknowledge(trilby_scheduler_core::StreamId(1), 1, Outcome::Success);
    assert_eq!(sent(&mut replica), ["a2"]);
}
