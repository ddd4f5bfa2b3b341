//! Tests for a leader that has only the jobs within its horizon in memory.

mod fan_in;
mod leader;

use proptest::prelude::*;
use prost_types::Any;
use rstest::rstest;
use trilby_scheduler_core::{
    Event, JobMetadata, LeaderEvent, Outcome, Spec, StreamId,
    horizon::Limits,
    record::{Constant, FailurePolicy, Policy},
};

use self::leader::Leader;
use crate::delivery::{
    fixture::{job, limited, reminder, subscription},
    workflow_pause::WORKFLOW,
};

type Job = (JobMetadata, Spec);

fn after(seconds: u32, (metadata, spec): Job) -> Job {
    let due_time = Some(format!("{seconds}s"));
    (metadata, Spec { due_time, ..spec })
}

/// Acknowledges deliveries until none is left, and returns the names of the jobs.
fn drain(leader: &mut Leader) -> Vec<String> {
    let next = || {
        leader.wait(0);
        leader.acknowledge(Outcome::Success)
    };
    std::iter::from_fn(next).collect()
}

#[test]
fn only_workflows_wait_after_a_change_of_the_leader() {
    let mut leader = Leader::new();
    leader.open(subscription("app", &[WORKFLOW]));
    leader.put("first", reminder(WORKFLOW, None));
    assert_eq!(drain(&mut leader), ["first"]);
    leader.reconnect(|leader| {
        leader.store("step", reminder(WORKFLOW, None));
        leader.store("job", job("app"));
    });
    assert_eq!(drain(&mut leader), ["job"]);
    leader.wait(3);
    assert_eq!(drain(&mut leader), ["step"]);
}

/// Returns a leader with a limit of 1 whose only stream has closed during the job `running`. More
/// jobs than a queue can hold are due before that job.
fn interrupted_under_a_limit() -> Leader {
    let mut leader = Leader::new();
    let stream = leader.open(limited(&[(None, 1)]));
    leader.put("running", reminder("type", None));
    leader.wait(0);
    for number in 0..20 {
        let (metadata, spec) = reminder("type", None);
        let due_time = Some("2025-01-01T00:00:00Z".into());
        leader.put(&number.to_string(), (metadata, Spec { due_time, ..spec }));
    }
    leader.wait(0);
    leader.close(stream);
    leader
}

#[test]
fn an_interrupted_job_keeps_its_place_in_a_limit() {
    let mut leader = interrupted_under_a_limit();
    leader.open(limited(&[(None, 1)]));
    let names = drain(&mut leader);
    assert_eq!((&*names[0], names.len()), ("running", 21));
}

#[test]
fn an_interrupted_job_leaves_the_memory_if_its_app_does_not_return() {
    let mut leader = interrupted_under_a_limit();
    leader.wait(120);
    leader.scheduler.sweep(leader.now);
    assert_eq!(leader.in_memory(), 0);
    leader.open(limited(&[(None, 1)]));
    assert_eq!(drain(&mut leader).len(), 21);
}

#[test]
fn a_leader_delays_the_retry_of_an_interrupted_workflow_step() {
    let mut leader = Leader::new();
    let closed = leader.open(subscription("app", &[WORKFLOW]));
    leader.put("step", reminder(WORKFLOW, None));
    leader.wait(0);
    leader.close(closed);
    leader.open(subscription("app", &[WORKFLOW]));
    assert_eq!(drain(&mut leader), [""; 0]);
    leader.wait(3);
    assert_eq!(drain(&mut leader), ["step"]);
}

#[test]
fn a_job_is_in_memory_only_while_it_is_due_soon_and_has_a_stream() {
    let mut leader = Leader::new();
    leader.put("unserved", job("other"));
    leader.open(subscription("app", &[]));
    leader.put("later", after(3_600, job("app")));
    leader.wait(3_500);
    assert_eq!(leader.in_memory(), 0);
    leader.wait(90);
    assert_eq!((leader.in_memory(), leader.sent.len()), (1, 0));
    leader.wait(10);
    assert_eq!(drain(&mut leader), ["later"]);

    leader.open(subscription("other", &[]));
    assert_eq!(drain(&mut leader), ["unserved"]);
}

#[test]
fn a_job_that_another_replica_has_deleted_to_undo_a_restore_does_not_fire() {
    let mut leader = Leader::new();
    leader.open(subscription("app", &[]));
    for name in ["deleted", "kept"] {
        leader.put(name, after(10, job("app")));
    }
    leader.wait(0);
    leader.stored.retain(|name, _| name.ends_with("kept"));
    leader.handle(LeaderEvent::RestoreChanged);
    leader.wait(10);
    assert_eq!(drain(&mut leader), ["kept"]);
}

#[test]
fn a_backlog_is_delivered_in_order_with_few_jobs_in_memory() {
    let mut leader = Leader::new();
    leader.open(subscription("app", &[]));
    let names: Vec<_> = (0..200).map(|number| number.to_string()).collect();
    for name in &names {
        leader.put(name, job("app"));
        leader.wait(0);
        assert!(leader.in_memory() < 10);
    }
    assert_eq!(drain(&mut leader), names);
    assert!(leader.stored.is_empty());
}

#[test]
fn more_streams_can_run_more_jobs_at_once() {
    let mut leader = Leader::new();
    for number in 0..100 {
        leader.put(&number.to_string(), job("app"));
    }
    for _ in 0..10 {
        leader.open(subscription("app", &[]));
        leader.wait(0);
    }
    assert!((30..40).contains(&leader.sent.len()));
}

#[test]
fn the_leader_explains_why_a_job_is_not_in_memory() {
    use trilby_scheduler_core::scheduler::Decision::{Deferred, Loaded, NoStream};

    let mut leader = Leader::new();
    leader.scheduler.explain();
    leader.put("unserved", job("other"));
    leader.open(subscription("app", &[]));
    let (metadata, mut spec) = job("app");
    spec.due_time = Some("1h".into());
    leader.put("later", (metadata, spec));
    assert_eq!(leader.decisions, [Loaded, NoStream, Loaded, Deferred]);
}

/// Returns a leader with the real limits, whose one sidecar has begun to receive a large backlog.
fn with_a_large_backlog() -> Leader {
    let mut leader = Leader::with_limits(Limits::default());
    for number in 0..8_000 {
        leader.put(&number.to_string(), job("app"));
    }
    for _ in 0..3 {
        leader.open(subscription("app", &[]));
    }
    leader.wait(0);
    leader
}

#[test]
fn a_backlog_does_not_pile_up_in_a_sidecar_that_completes_jobs() {
    let mut leader = with_a_large_backlog();
    for _ in 0..8 {
        assert!((500..=2_000).contains(&leader.sent.len()));
        for _ in 0..500 {
            leader.acknowledge(Outcome::Success);
        }
        leader.wait(1);
    }
}

#[test]
fn a_backlog_of_long_jobs_is_started_without_waiting_for_their_results() {
    let mut leader = with_a_large_backlog();
    for _ in 0..7 {
        leader.wait(3);
    }
    assert_eq!(leader.sent.len(), 8_000);
}

#[test]
fn a_throttled_backlog_does_not_hide_jobs_with_another_key() {
    let mut leader = Leader::new();
    leader.open(limited(&[(Some("slow"), 1)]));
    for number in 0..50 {
        leader.put(&number.to_string(), reminder("type", Some("slow")));
    }
    leader.wait(1);
    leader.put("other", reminder("type", Some("fast")));
    leader.wait(0);
    assert!(leader.in_memory() < 10);
    assert_eq!(drain(&mut leader)[..2], ["0", "other"]);
}

#[test]
fn a_due_job_displaces_later_jobs_from_a_full_queue() {
    let mut leader = Leader::new();
    leader.open(subscription("app", &[]));
    for number in 0..50 {
        leader.put(&number.to_string(), after(10, job("app")));
    }
    leader.put("now", job("app"));
    assert_eq!(drain(&mut leader), ["now"]);
}

/// Returns a leader whose only job has just failed, and is retried after 10 minutes.
fn after_a_failure() -> Leader {
    let mut leader = Leader::new();
    leader.open(subscription("app", &[]));
    let (metadata, mut spec) = job("app");
    spec.failure_policy = Some(FailurePolicy {
        policy: Some(Policy::Constant(Constant {
            interval: Some(prost_types::Duration {
                seconds: 600,
                nanos: 0,
            }),
            max_retries: None,
        })),
    });
    leader.put("flaky", (metadata, spec));
    leader.wait(0);
    leader.acknowledge(Outcome::Failed);
    leader
}

#[test]
fn a_job_whose_progress_a_previous_leader_has_stored_is_found_again() {
    let mut leader = after_a_failure();
    leader.preempt_write(jiff::SignedDuration::from_secs(5));
    leader.wait(0);
    leader.wait(600);
    assert_eq!(drain(&mut leader), ["flaky"]);
}

#[rstest]
#[case::first_leader(false, 4)]
#[case::later_leader(true, 1 + 24)]
fn reminders_are_retried_if_an_earlier_leader_may_have_lost_a_host(
    #[case] has_predecessor: bool,
    #[case] expected_attempts: usize,
) {
    let mut leader = Leader::new();
    if has_predecessor {
        leader.reconnect(|_| {});
    }
    leader.open(subscription("app", &["type"]));
    leader.put("failing", reminder("type", None));
    leader.wait(0);
    let attempts = std::iter::from_fn(|| {
        leader.acknowledge(Outcome::Failed)?;
        leader.wait(5);
        Some(())
    });
    assert_eq!(attempts.count(), expected_attempts);
}

#[test]
fn the_steps_of_old_workflows_do_not_overtake_a_backlog() {
    let mut leader = Leader::new();
    leader.open(limited(&[(None, 1)]));
    let step = |start: jiff::Timestamp| {
        let (metadata, spec) = reminder("type", None);
        let due_time = Some(start.to_string());
        (metadata, Spec { due_time, ..spec })
    };
    let start = leader.now;
    for number in 0..20 {
        leader.put(&format!("old-{number}"), step(start));
    }
    leader.wait(1);
    leader.put("new", step(leader.now));
    let mut rounds = (0..30).map(|number| {
        leader.wait(1);
        leader.put(&format!("next-{number}"), step(start));
        leader.acknowledge(Outcome::Success)
    });
    assert!(rounds.any(|name| name.as_deref() == Some("new")));
}

#[test]
fn jobs_with_many_missed_ticks_take_turns_with_a_new_job() {
    const LATE_JOBS: usize = 20;
    let mut leader = Leader::new();
    for number in 0..LATE_JOBS {
        let (metadata, mut spec) = job("app");
        spec.schedule = Some("@every 1m".into());
        leader.put(&number.to_string(), (metadata, spec));
    }
    leader.wait(24 * 3_600);
    leader.open(subscription("app", &[]));
    leader.put("new", job("app"));
    let mut deliveries = (0..2 * LATE_JOBS).map(|_| {
        leader.wait(1);
        leader.acknowledge(Outcome::Success)
    });
    assert!(deliveries.any(|name| name.as_deref() == Some("new")));
}

#[test]
fn a_job_that_is_stored_during_a_deferred_read_is_not_skipped() {
    let mut leader = Leader::new();
    leader.put("old", job("app"));
    leader.open(subscription("app", &[]));
    leader.read();
    leader.defer();
    leader.put("new", job("app"));
    assert_eq!(drain(&mut leader), ["old", "new"]);
}

#[test]
fn a_stream_that_never_responds_does_not_stop_the_others() {
    let mut leader = Leader::new();
    let hung = leader.open(subscription("app", &[]));
    leader.open(subscription("app", &[]));
    for number in 0..100 {
        leader.put(&number.to_string(), job("app"));
        leader.wait(0);
        leader.sent.retain(|(stream, ..)| *stream != hung);
        drain(&mut leader);
    }
    assert_eq!(leader.stored.len(), leader::LIMITS.sent_per_stream.jobs);
}

#[test]
fn an_evicted_job_keeps_its_retry_interval() {
    let mut leader = after_a_failure();
    leader.wait(0);
    assert_eq!(leader.in_memory(), 0);
    leader.wait(599);
    assert!(leader.sent.is_empty());
    leader.wait(1);
    assert_eq!(drain(&mut leader), ["flaky"]);
}

/// One step of a client, a sidecar or the store.
#[derive(Clone, Debug)]
enum Step {
    Put(u8, Shape),
    Delete(usize),
    Open,
    Close(usize),
    Acknowledge(Outcome),
    Read,
    Defer,
    FinishDeferred,
    Write,
    Report,
    Fire,
    /// A restore begins or ends.
    Restore,
    Wait(i64),
    /// Another leader stores a job.
    Reconnect(u8, Shape),
}

#[derive(Clone, Debug)]
struct Shape {
    kind: u8,
    due: u32,
    period: Option<u32>,
    payload: usize,
}

impl Shape {
    fn job(&self) -> Job {
        let (metadata, mut spec) = match self.kind {
            0 => job("app"),
            1 => reminder("type", None),
            _ => reminder("type", Some("slow")),
        };
        spec.schedule = self.period.map(|period| format!("@every {period}s"));
        spec.repeats = self.period.map(|_| 3);
        spec.payload = Some(Any {
            value: vec![0; self.payload],
            ..Any::default()
        });
        after(self.due, (metadata, spec))
    }
}

fn step() -> impl Strategy<Value = Step> {
    let shape = || {
        let due = prop_oneof![Just(0), 0..80_u32];
        let payload = prop_oneof![9 => Just(0), 1 => 0..9_000_usize];
        let fields = (0..3_u8, due, proptest::option::of(1..60_u32), payload);
        fields.prop_map(|(kind, due, period, payload)| Shape {
            kind,
            due,
            period,
            payload,
        })
    };
    prop_oneof![
        12 => (0..40_u8, shape()).prop_map(|(name, shape)| Step::Put(name, shape)),
        1 => (0..40_usize).prop_map(Step::Delete),
        2 => Just(Step::Open),
        2 => (0..2_usize).prop_map(Step::Close),
        8 => Just(Step::Acknowledge(Outcome::Success)),
        2 => Just(Step::Acknowledge(Outcome::Failed)),
        6 => Just(Step::Read),
        4 => Just(Step::Defer),
        2 => Just(Step::FinishDeferred),
        8 => Just(Step::Write),
        8 => Just(Step::Report),
        8 => Just(Step::Fire),
        1 => Just(Step::Restore),
        2 => (0..20_i64).prop_map(Step::Wait),
        1 => (0..40_u8, shape()).prop_map(|(name, shape)| Step::Reconnect(name, shape)),
    ]
}

fn take(step: Step, leader: &mut Leader, streams: &mut Vec<StreamId>) {
    match step {
        Step::Put(name, shape) => leader.put(&name.to_string(), shape.job()),
        Step::Delete(index) => {
            if let Some(name) = leader.stored.keys().nth(index).cloned() {
                leader.stored.remove(&name);
                leader.handle(Event::Deleted { name });
            }
        }
        Step::Open => streams.push(leader.open(limited(&[(Some("slow"), 1)]))),
        Step::Close(index) if index < streams.len() => leader.close(streams.remove(index)),
        Step::Close(_) => {}
        Step::Acknowledge(outcome) => drop(leader.acknowledge(outcome)),
        Step::Read => _ = leader.read(),
        Step::Defer => leader.defer(),
        Step::FinishDeferred => _ = leader.finish_deferred(),
        Step::Write => _ = leader.write(),
        Step::Report => _ = leader.report(),
        Step::Restore => leader.handle(LeaderEvent::RestoreChanged),
        Step::Fire => leader.fire(),
        Step::Wait(seconds) => leader.now += jiff::SignedDuration::from_secs(seconds),
        Step::Reconnect(name, shape) => {
            leader.reconnect(|leader| drop(leader.store(&name.to_string(), shape.job())));
        }
    }
}

proptest! {
    /// The model checks that no delivery is early, stale or repeated.
    #[test]
    fn every_job_fires_on_time_in_any_order_of_events(steps in proptest::collection::vec(step(), 0..400)) {
        let mut leader = Leader::new();
        let mut streams = Vec::new();
        for step in steps {
            take(step, &mut leader, &mut streams);
        }
        if streams.is_empty() {
            take(Step::Open, &mut leader, &mut streams);
        }
        for _ in 0..30 {
            drain(&mut leader);
            let now = leader.now.as_microsecond();
            prop_assert!(leader.stored.values().all(|job| job.due > now));
            leader.wait(10);
        }
        drain(&mut leader);
        prop_assert_eq!((leader.stored.len(), leader.in_memory()), (0, 0));
    }
}
