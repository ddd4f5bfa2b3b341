//! Tests for how one replica delivers its jobs to streams.

mod backlog;
mod exact_limits;
mod explanations;
mod fan_in;
pub(crate) mod fixture;
mod frozen_sidecar;
mod gates;
mod isolation;
mod loading;
mod progress;
mod unsaved_steps;
pub(crate) mod workflow_pause;

use jiff::SignedDuration;
use prost::Message;
use prost_types::Any;
use trilby_scheduler_core::{
    Command, Event, Outcome, Partition, PartitionEvent, Spec, StoredCounter, StoredJob,
    engine::{Change, JobState},
    record::Counter,
    streams::{SubscriptionError, TargetType},
};

use fixture::{Fixture, every_second, job, limited, reminder, subscription};

#[test]
fn a_job_without_a_stream_waits_for_one_of_its_app() {
    let mut replica = Fixture::new();
    replica.put("one", job("one"));
    replica.put("two", job("two"));
    replica.put("three", reminder("type", None));
    replica.wait(60);
    let undeliverable = [TargetType::Job, TargetType::Job, TargetType::ActorReminder];
    assert_eq!(
        replica.outcomes,
        undeliverable.map(|target| (target, Outcome::Undeliverable)),
        "each job is tried once"
    );
    let one = replica.open(subscription("one", &[]));
    assert_eq!(replica.names(), [(one, "one".into())]);
    let host = replica.open(subscription("three", &["type"]));
    assert_eq!(replica.names(), [(host, "three".into())]);
    assert!(
        replica.writes.is_empty(),
        "an undeliverable job must not be counted"
    );
}

#[test]
fn summaries_count_jobs_by_state() {
    let mut replica = Fixture::new();
    let states = |replica: &Fixture, app: &str| {
        let summaries = replica.scheduler.summaries(replica.now);
        Vec::from_iter(summaries[&*format!("app||ns||{app}||")].jobs.clone())
    };
    replica.open(subscription("app", &[]));
    for (name, app) in [("a", "gone"), ("b", "app"), ("c", "app")] {
        replica.put(name, job(app));
    }
    let (stream, id, _) = replica.sent[0];
    replica.acknowledge(stream, id, Outcome::Failed);
    replica.write();
    let recent = [(JobState::Running, 1), (JobState::Retrying, 1)];
    assert_eq!(states(&replica, "app"), recent);
    replica.wait(120);
    assert_eq!(states(&replica, "app"), [(JobState::Overdue, 2)]);
    assert_eq!(states(&replica, "gone"), [(JobState::Undeliverable, 1)]);
}

#[test]
fn lists_the_matching_jobs_of_a_namespace_that_are_due_first() {
    let mut replica = Fixture::new();
    replica.open(subscription("app", &[]));
    for name in ["a", "b", "c"] {
        replica.put(name, job("app"));
    }
    let (stream, id, _) = replica.sent[0];
    replica.acknowledge(stream, id, Outcome::Failed);
    replica.write();
    let list = |search, limit| {
        let (jobs, omitted) = replica.scheduler.earliest(search, limit, replica.now);
        let jobs = jobs.iter().map(|job| (job.name, job.attempts));
        (jobs.collect::<Vec<_>>(), omitted)
    };
    assert_eq!(list(("ns", ""), 2), (vec![("b", 0), ("c", 0)], 1));
    assert_eq!(list(("ns", "app||a"), 2), (vec![("a", 1)], 0));
    assert_eq!(list(("n", ""), 2), (Vec::new(), 0));
}

#[test]
fn streams_receive_scheduled_jobs_round_robin() {
    let mut replica = Fixture::new();
    let streams = [(); 3].map(|()| replica.open(subscription("app", &[])));
    let payload = Any {
        type_url: "any".into(),
        value: vec![1, 2],
    };
    for number in 0..6 {
        let (metadata, spec) = job("app");
        let payload = Some(payload.clone());
        replica.put(&format!("||{number}"), (metadata, Spec { payload, ..spec }));
    }
    for (number, (stream, id, trigger)) in replica.sent.iter().enumerate() {
        assert_eq!(*stream, streams[number % 3]);
        assert_eq!(*id, number as u64 / 3 + 1);
        let delivery = trigger.delivery().unwrap();
        assert_eq!(delivery.name, format!("||{number}"));
        assert_eq!(delivery.metadata, job("app").1.metadata.unwrap());
        assert_eq!(delivery.data, Some(payload.clone()));
    }
}

#[test]
fn unacknowledged_jobs_of_a_closed_stream_are_redelivered() {
    let mut replica = Fixture::new();
    let closed = replica.open(subscription("app", &[]));
    replica.put("a", job("app"));
    replica.put("b", job("app"));
    replica.acknowledge(closed, 1, Outcome::Success);
    replica.names();
    let open = replica.open(subscription("app", &[]));
    replica.handle(Event::Closed { stream: closed });
    assert_eq!(replica.names(), [(open, "b".into())]);
    replica.handle(Event::Closed { stream: closed });
    assert_eq!(replica.names(), []);
}

#[test]
fn unknown_acknowledgments_are_ignored() {
    let mut replica = Fixture::new();
    let stream = replica.open(subscription("app", &[]));
    replica.put("a", job("app"));
    for id in [0, 2, 1, 1] {
        replica.acknowledge(stream, id, Outcome::Success);
    }
    assert_eq!(replica.writes.len(), 1);
    assert_eq!(replica.writes[0].change, Change::Finish);
}

#[test]
fn a_job_is_never_in_flight_twice_and_its_next_tick_waits_for_the_write() {
    let mut replica = Fixture::new();
    let stream = replica.open(subscription("app", &[]));
    replica.put("a", every_second("app"));
    replica.wait(10);
    assert_eq!(replica.names().len(), 1);
    replica.acknowledge(stream, 1, Outcome::Success);
    assert_eq!(replica.names(), []);
    replica.write();
    assert_eq!(replica.names().len(), 1, "a late tick is not skipped");
}

#[test]
fn new_version_replaces_the_old_one_in_any_state() {
    let mut replica = Fixture::new();
    replica.put("a", job("app"));
    let stream = replica.open(subscription("app", &[]));
    replica.put("a", job("app"));
    replica.put("a", every_second("app"));
    assert_eq!(replica.names().len(), 3);
    replica.acknowledge(stream, 1, Outcome::Success);
    replica.acknowledge(stream, 2, Outcome::Success);
    assert_eq!(replica.writes, [], "old versions cause no writes");
    replica.acknowledge(stream, 3, Outcome::Success);
    let name = replica.writes[0].version.name.to_string();
    replica.handle(Event::Deleted { name });
    replica.write();
    replica.wait(5);
    assert_eq!(replica.names(), []);
}

#[test]
fn in_flight_jobs_survive_a_membership_change() {
    let mut replica = Fixture::new();
    let stream = replica.open(subscription("app", &[]));
    let stored = replica.put("a", job("app"));
    let taken = replica.put("b", job("app"));
    assert_eq!(replica.names().len(), 2);
    replica.handle(PartitionEvent::QuorumLost);
    replica.load(Partition { index: 1, count: 2 }, [stored.clone()]);
    assert_eq!(replica.names(), [], "an in-flight job is not sent again");
    replica.handle(PartitionEvent::QuorumLost);
    replica.put("c", job("app"));
    assert_eq!(replica.names(), [], "another replica may own the job");
    replica.handle(PartitionEvent::Loaded);
    assert_eq!(replica.names(), [], "Loaded is ignored without a quorum");
    replica.acknowledge(stream, 1, Outcome::Success);
    replica.acknowledge(stream, 2, Outcome::Success);
    let written: Vec<_> = replica
        .writes
        .iter()
        .map(|write| &*write.version.name)
        .collect();
    assert_eq!(written, [stored.name]);
    replica.load(Partition { index: 0, count: 2 }, [taken]);
    assert_eq!(replica.names(), [], "partition 0 does not own an odd ID");
}

#[test]
fn nothing_fires_after_the_lease_expires() {
    let mut replica = Fixture::new();
    let stream = replica.open(limited(&[(None, 1)]));
    replica.put("a", reminder("type", None));
    replica.put("b", reminder("type", None));
    assert_eq!(replica.names().len(), 1);
    replica.wait(600);
    replica.put("c", job("app"));
    replica.acknowledge(stream, 1, Outcome::Success);
    assert_eq!(replica.names(), []);
    let until = replica.now + SignedDuration::from_secs(10);
    replica.handle(Event::Leased { until });
    let names = replica.names().into_iter().map(|(_, name)| name);
    assert_eq!(names.collect::<Vec<_>>(), ["b", "c"]);
}

#[test]
fn resumes_only_from_a_counter_of_the_same_version() {
    let counter = |job_partition_id| {
        let counter = Counter {
            job_partition_id,
            count: 1,
            ..Counter::default()
        };
        Some(StoredCounter {
            revision: 3,
            value: counter.encode_to_vec(),
        })
    };
    let mut replica = Fixture::new();
    let stored = replica.put("a", job("app"));
    replica.handle(Event::Deleted {
        name: stored.name.clone(),
    });
    for (id, change) in [
        (7, Change::Finish),
        (
            8,
            Change::Count {
                counter: Counter {
                    job_partition_id: 7,
                    ..Counter::default()
                },
                replaces: 3,
                due: replica.now,
            },
        ),
    ] {
        let counter = counter(id);
        let revision = i64::try_from(id).unwrap();
        let stored = stored.clone();
        replica.handle(PartitionEvent::Put(StoredJob {
            counter,
            revision,
            ..stored
        }));
        assert_eq!(replica.writes.pop().unwrap().change, change);
    }
}

#[test]
fn a_record_that_cannot_be_fired_is_reported() {
    let mut replica = Fixture::new();
    let stored = replica.put("a", job("app"));
    let name = "app||ns||other||a".to_owned();
    let revision = 9;
    let renamed = StoredJob {
        name,
        ..stored.clone()
    };
    let broken = StoredJob {
        value: b"x".to_vec(),
        revision,
        ..stored
    };
    for job in [renamed, broken] {
        let expected = job.name.clone();
        replica.handle(PartitionEvent::Put(job));
        let reported = replica.others.pop();
        assert!(
            matches!(&reported, Some(Command::Skip { name, .. }) if *name == expected),
            "{reported:?}"
        );
    }
}

#[test]
fn rejects_invalid_subscriptions() {
    let mut replica = Fixture::new();
    for (accept, expected) in [
        (
            vec![TargetType::ActorReminder],
            SubscriptionError::NoActorTypes,
        ),
        (
            vec![TargetType::Job, TargetType::Job],
            SubscriptionError::Duplicate,
        ),
    ] {
        let invalid = trilby_scheduler_core::Subscription {
            accept,
            ..subscription("app", &[])
        };
        replica.open(invalid);
        let reported = replica.others.pop();
        assert!(
            matches!(reported, Some(Command::Reject { error, .. }) if error == expected),
            "{reported:?}"
        );
    }
    assert_eq!(replica.scheduler.streams(), 0);
}

#[test]
fn limits_are_bounded_for_a_stream_and_for_an_actor_type() {
    let mut replica = Fixture::new();
    for (names, open) in [(0..1001, 0), (0..1000, 1), (1..1001, 2), (2000..2001, 2)] {
        let names: Vec<_> = names.map(|number| number.to_string()).collect();
        let limits: Vec<_> = names.iter().map(|name| (Some(&**name), 1)).collect();
        replica.open(limited(&limits));
        assert_eq!(replica.scheduler.streams(), open);
    }
}

#[test]
fn a_stream_gets_only_the_kinds_that_it_accepts() {
    let mut replica = Fixture::new();
    let only = |target| trilby_scheduler_core::Subscription {
        accept: vec![target],
        ..subscription("app", &["type"])
    };
    let jobs = replica.open(only(TargetType::Job));
    replica.put("job", job("app"));
    replica.put("reminder", reminder("type", None));
    assert_eq!(replica.names(), [(jobs, "job".into())]);
    let reminders = replica.open(only(TargetType::ActorReminder));
    assert_eq!(replica.names(), [(reminders, "reminder".into())]);
}
