//! Tests for an app or actor type that acknowledges its jobs late or never, or that fails them.

use jiff::{SignedDuration, Timestamp};
use rstest::rstest;
use trilby_scheduler_core::{
    Event, JobMetadata, Outcome, Partition, PartitionEvent, Quorum, Spec, StreamId,
    engine::JobState, streams::GateMetric,
};

use crate::delivery::fixture::{Fixture, job, limited, reminder, subscription};

fn names(replica: &mut Fixture) -> Vec<String> {
    replica.names().into_iter().map(|(_, name)| name).collect()
}

#[test]
fn an_unacknowledged_job_does_not_keep_its_payload_after_it_changes() {
    let mut replica = Fixture::new();
    replica.open(subscription("app", &[]));
    replica.put("overwritten", job("app"));
    replica.put("overwritten", job("app"));
    let name = replica.put("deleted", job("app")).name;
    replica.handle(Event::Deleted { name });
    let sent = replica.sent.iter();
    let payloads = sent.map(|(_, _, trigger)| trigger.delivery().is_some());
    assert_eq!(payloads.collect::<Vec<_>>(), [false, true, false]);
}

#[test]
fn obsolete_deliveries_that_are_never_acknowledged_are_forgotten() {
    let mut replica = Fixture::new();
    replica.open(subscription("app", &[]));
    replica.put("running", job("app"));
    for _ in 0..3_001 {
        replica.put("overwritten", job("app"));
    }
    replica.sent.clear();
    replica.sweep();
    assert_eq!(replica.outcomes.len(), 2_000);
    assert_eq!(names(&mut replica), [""; 0], "no job is delivered again");
}

#[test]
fn a_deleted_reminder_that_still_runs_counts_toward_its_concurrency_limit() {
    let mut replica = Fixture::new();
    let stream = replica.open(limited(&[(None, 1)]));
    let name = replica.put("deleted", reminder("type", None)).name;
    replica.put("waiting", reminder("type", None));
    replica.handle(Event::Deleted { name });
    replica.sweep();
    assert_eq!(names(&mut replica), ["deleted"]);
    replica.acknowledge(stream, 1, Outcome::Success);
    assert_eq!(names(&mut replica), ["waiting"]);
}

#[test]
fn overwrites_behind_a_closed_gate_fail_no_reminder() {
    let mut replica = Fixture::new();
    let stream = replica.open(limited(&[(None, 1)]));
    replica.put("slow", reminder("type", None));
    for _ in 0..1_000 {
        replica.put("overwritten", reminder("type", None));
    }
    replica.sweep();
    assert_eq!(
        replica.gates.last(),
        Some(&GateMetric::Waiting("type".into(), 1))
    );
    assert_eq!(names(&mut replica), ["slow"]);
    replica.acknowledge(stream, 1, Outcome::Success);
    assert_eq!(names(&mut replica), ["overwritten"]);
    assert_eq!(replica.outcomes.len(), 1);
}

#[rstest]
#[case::activity("dapr.internal.ns.app.activity", 0, JobState::Running)]
#[case::retried_activity("dapr.internal.ns.app.activity", 1, JobState::Retrying)]
#[case::reminder("cart", 0, JobState::Overdue)]
fn a_long_activity_is_not_overdue(
    #[case] actor_type: &str,
    #[case] failures: u64,
    #[case] expected: JobState,
) {
    let mut replica = Fixture::new();
    let stream = replica.open(subscription("app", &[actor_type]));
    replica.put("running", reminder(actor_type, None));
    for id in 1..=failures {
        replica.acknowledge(stream, id, Outcome::Failed);
        replica.write();
    }
    replica.wait(120);
    let (jobs, _) = replica.scheduler.earliest(("ns", ""), 1, replica.now);
    assert_eq!(jobs[0].state, expected);
}

#[rstest]
#[case::reminder(reminder("type", None), |stream| Event::Lost { stream }, 1 + 120)]
#[case::host_exited(reminder("type", None), |stream| Event::Closed { stream }, 4)]
#[case::other_type(reminder("other", None), |stream| Event::Lost { stream }, 4)]
#[case::job(job("app"), |stream| Event::Lost { stream }, 4)]
fn only_reminders_are_retried_while_their_host_may_be_held(
    #[case] failing: (JobMetadata, Spec),
    #[case] end: fn(StreamId) -> Event,
    #[case] expected_attempts: usize,
) {
    let mut replica = replica_long_after_its_start();
    replica.open(subscription("app", &["type", "other"]));
    let ended = replica.open(subscription("app", &["type"]));
    replica.handle(end(ended));
    replica.put("failing", failing);
    assert_eq!(fail_every_attempt(&mut replica), expected_attempts);
}

#[rstest]
#[case::reminder(reminder("type", None), 3, 5, 24)]
#[case::long_after(reminder("type", None), 3, 120, 4)]
#[case::only_replica(reminder("type", None), 1, 5, 4)]
#[case::job(job("app"), 3, 5, 4)]
fn reminders_are_retried_if_a_change_of_replicas_may_hide_a_lost_host(
    #[case] failing: (JobMetadata, Spec),
    #[case] replicas: usize,
    #[case] seconds_after_change: i64,
    #[case] expected_attempts: usize,
) {
    let mut replica = replica_long_after_its_start();
    replica.open(subscription("app", &["type"]));
    let quorum = Quorum {
        hosts: vec![String::new(); replicas],
        ..Quorum::default()
    };
    replica.handle(PartitionEvent::Quorum {
        quorum,
        revision: 0,
    });
    replica.handle(PartitionEvent::Loaded);
    replica.wait(seconds_after_change);
    replica.put("failing", failing);
    assert_eq!(fail_every_attempt(&mut replica), expected_attempts);
}

#[test]
fn reminders_are_retried_after_the_only_replica_has_loaded_stored_jobs() {
    let mut replica = replica_long_after_its_start();
    replica.open(subscription("app", &["type"]));
    let stored = replica.store("failing", reminder("type", None));
    replica.load(Partition::default(), [stored]);
    assert_eq!(fail_every_attempt(&mut replica), 1 + 24);
}

fn replica_long_after_its_start() -> Fixture {
    let mut replica = Fixture::with_reminder_retry_time(SignedDuration::from_mins(2));
    replica.handle(Event::Leased {
        until: Timestamp::MAX,
    });
    replica.wait(120);
    replica
}

/// Fails a delivery every five seconds until none follows. Returns the number of attempts.
fn fail_every_attempt(replica: &mut Fixture) -> usize {
    while let Some((stream, id, _)) = replica.sent.pop() {
        replica.acknowledge(stream, id, Outcome::Failed);
        replica.write();
        replica.wait(5);
    }
    replica.outcomes.len()
}
