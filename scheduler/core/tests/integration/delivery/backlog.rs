//! Tests for the number of due jobs that a replica reports for an app.

use proptest::prelude::*;
use rstest::rstest;
use trilby_model::NamespacedName;
use trilby_scheduler_core::{
    Event, JobMetadata, Outcome, Partition, PartitionEvent, Quorum, Spec, StreamId, backlog::total,
    engine::JobState,
};

use crate::delivery::fixture::{Fixture, job, limited, reminder, subscription};

fn jobs(replica: &Fixture, app_id: &str) -> Option<u64> {
    let app = NamespacedName::new("ns", app_id);
    let share = replica.scheduler.backlog(&app, replica.now);
    share.map(|share| share.jobs)
}

fn due_in(time: &str, (metadata, spec): (JobMetadata, Spec)) -> (JobMetadata, Spec) {
    let due_time = Some(time.to_owned());
    (metadata, Spec { due_time, ..spec })
}

#[test]
fn counts_jobs_that_run_or_wait_but_not_future_jobs() {
    let mut replica = Fixture::new();
    replica.put("without a sidecar", reminder("other", None));
    let stream = replica.open(limited(&[(None, 1)]));
    replica.put("running", reminder("type", None));
    replica.put("behind the limit", reminder("type", None));
    replica.put("future", due_in("60s", job("app")));
    assert_eq!(jobs(&replica, "app"), Some(3));
    replica.acknowledge(stream, 1, Outcome::Failed);
    replica.write();
    assert_eq!(jobs(&replica, "app"), Some(2), "the retry is not due");
    replica.wait(1);
    assert_eq!(jobs(&replica, "app"), Some(3));
    replica.wait(59);
    assert_eq!(jobs(&replica, "app"), Some(4));
}

/// The app `app` schedules each of these reminders.
#[rstest]
#[case::actor("cart", "app")]
#[case::activity("dapr.internal.ns.app.activity", "app")]
#[case::result_for_another_app("dapr.internal.ns.caller.workflow", "caller")]
#[case::retention("dapr.internal.ns.caller.retentioner", "caller")]
#[case::not_a_workflow_type("dapr.internal.ns2.caller.workflow", "app")]
fn a_reminder_counts_for_the_app_that_executes_it(#[case] actor_type: &str, #[case] app_id: &str) {
    let mut replica = Fixture::new();
    replica.put("due", reminder(actor_type, None));
    for other in ["app", "caller"] {
        assert_eq!(jobs(&replica, other), Some((other == app_id).into()));
    }
    let namesake = NamespacedName::new("ns2", app_id);
    let share = replica.scheduler.backlog(&namesake, replica.now);
    assert_eq!(share.unwrap().jobs, 0);
}

#[test]
fn a_job_that_reschedules_itself_counts_until_it_is_acknowledged() {
    let mut replica = Fixture::new();
    let stream = replica.open(subscription("app", &[]));
    replica.put("report", job("app"));
    replica.put("report", due_in("24h", job("app")));
    replica.wait(120);
    replica.sweep();
    assert_eq!(jobs(&replica, "app"), Some(1));
    replica.acknowledge(stream, 1, Outcome::Success);
    assert_eq!(jobs(&replica, "app"), Some(0));
}

#[test]
fn an_app_stays_busy_for_thirty_seconds_after_its_last_job() {
    let mut replica = Fixture::new();
    replica.load(Partition { index: 0, count: 1 }, []);
    let stream = replica.open(subscription("app", &[]));
    replica.put("short", job("app"));
    replica.acknowledge(stream, 1, Outcome::Success);
    replica.write();
    replica.sent.clear();
    for (seconds, expected) in [(0, 1), (30, 1), (1, 0)] {
        replica.wait(seconds);
        replica.sweep();
        let app = NamespacedName::new("ns", "app");
        let share = replica.scheduler.backlog(&app, replica.now).unwrap();
        assert_eq!(total(&[share]), Some(expected));
    }
}

#[rstest]
#[case::no_quorum(PartitionEvent::QuorumLost)]
#[case::no_lease(Event::Leased { until: jiff::Timestamp::UNIX_EPOCH })]
#[case::loading(PartitionEvent::Quorum { quorum: Quorum::default(), revision: i64::MAX })]
fn a_replica_that_may_lack_jobs_reports_no_backlog(#[case] event: impl Into<Event>) {
    let mut replica = Fixture::new();
    replica.handle(event);
    assert_eq!(jobs(&replica, "app"), None);
}

#[test]
fn a_replica_reports_no_backlog_until_it_has_fired_its_due_jobs() {
    let mut replica = Fixture::new();
    replica.put("soon", due_in("1s", job("app")));
    replica.now += jiff::SignedDuration::from_secs(1);
    assert_eq!(jobs(&replica, "app"), None);
    replica.wait(0);
    assert_eq!(jobs(&replica, "app"), Some(1));
}

/// Applies one of eight operations to one of a few reminders, streams or deliveries.
fn apply(replica: &mut Fixture, operation: u8, target: u64) {
    let name = format!("actorreminder||ns||type||id||{target}");
    match operation {
        0 => drop(replica.put(&target.to_string(), reminder("type", None))),
        1 => replica.handle(Event::Deleted { name }),
        2 => drop(replica.open(limited(&[(None, 2)]))),
        3 => replica.handle(Event::Closed {
            stream: StreamId(target),
        }),
        4 => {
            if let Some((stream, id, _)) = replica.sent.pop() {
                let is_success = target.is_multiple_of(2);
                let outcome = if is_success {
                    Outcome::Success
                } else {
                    Outcome::Failed
                };
                replica.acknowledge(stream, id, outcome);
            }
        }
        5 => replica.write(),
        6 => replica.sweep(),
        _ => replica.wait(1),
    }
}

proptest! {
    #[test]
    fn the_count_is_never_too_low_and_returns_to_zero(
        operations in prop::collection::vec((0_u8..8, 1_u64..6), 0..50),
    ) {
        let mut replica = Fixture::new();
        for (operation, target) in operations {
            apply(&mut replica, operation, target);
            let (listed, _) = replica.scheduler.earliest(("ns", ""), 10, replica.now);
            let states = [JobState::Running, JobState::Undeliverable];
            let due = listed.iter().filter(|job| states.contains(&job.state)).count();
            prop_assert!(jobs(&replica, "app") >= Some(due as u64));
        }
        for stream in (1..=50).map(StreamId) {
            replica.handle(Event::Closed { stream });
        }
        replica.load(Partition::default(), []);
        prop_assert_eq!(jobs(&replica, "app"), Some(0));
    }
}

#[test]
fn replica_that_has_left_reports_no_overdue_jobs() {
    let mut replica = Fixture::new();
    replica.put("job", job("app"));
    replica.handle(PartitionEvent::QuorumLost);
    assert_eq!(replica.scheduler.summaries(replica.now).len(), 1);
    replica.handle(Event::Leased { until: replica.now });
    assert!(replica.scheduler.summaries(replica.now).is_empty());
}
