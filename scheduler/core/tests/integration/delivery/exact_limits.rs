//! Tests that a limit on activities holds across replicas, reconnections and changes of the owner.

use prost::Message;
use rstest::rstest;
use trilby_scheduler_core::{
    Event, Outcome, PartitionEvent, Quorum, StoredJob, StreamId, Subscription,
    etcd::membership::{LeadershipKey, Replica, Step},
    record::Job,
    streams::Limit,
};

use crate::delivery::fixture::{Fixture, reminder, subscription};

const ACTIVITY: &str = "dapr.internal.ns.app.activity";

/// Returns the quorum of each of `count` replicas.
fn quorums(count: usize) -> Vec<Quorum> {
    let replica = |index| Replica::new(&format!("{index}"), 0, format!("host-{index}"));
    let replicas: Vec<_> = (0..count).map(replica).collect();
    let key = |replica: &Replica| LeadershipKey {
        key: replica.key().to_owned(),
        value: replica.value(count),
    };
    let keys: Vec<_> = replicas.iter().map(key).collect();
    let quorum = |replica: &Replica| match replica.next_step(&keys) {
        Ok(Step::Quorum(quorum)) => quorum,
        step => panic!("{step:?}"),
    };
    replicas.iter().map(quorum).collect()
}

/// Returns activities named `0`, `1` and so on, with every partition ID. Later ones are due earlier,
/// which is possible because daprd uses the start of the workflow as the due time.
fn activities(count: u64) -> Vec<StoredJob> {
    let mut store = Fixture::new();
    let activity = |number: u64| {
        let (metadata, mut spec) = reminder(ACTIVITY, Some("charge"));
        spec.due_time = Some(format!("2025-01-01T00:00:{:02}Z", 59 - number));
        let mut stored = store.store(&number.to_string(), (metadata, spec));
        let mut job = Job::decode(&*stored.value).unwrap();
        job.partition_id = number;
        stored.value = job.encode_to_vec();
        stored
    };
    (0..count).map(activity).collect()
}

fn sidecar(name: Option<&str>, max_concurrent: u32) -> Subscription {
    let limit = Limit {
        actor_type: ACTIVITY.into(),
        name: name.map(Into::into),
        max_concurrent,
    };
    Subscription {
        limits: vec![limit],
        ..subscription("app", &[ACTIVITY])
    }
}

fn begin_load(replica: &mut Fixture, quorum: Quorum) {
    let revision = i64::MAX;
    replica.handle(PartitionEvent::Quorum { quorum, revision });
}

fn put_all(replica: &mut Fixture, jobs: &[StoredJob]) {
    for job in jobs {
        replica.handle(PartitionEvent::Put(job.clone()));
    }
}

fn sent(replica: &mut Fixture) -> Vec<String> {
    replica.names().into_iter().map(|(_, name)| name).collect()
}

/// Returns a replica with a limit of 1 that has sent the first of three activities on the stream.
fn running_the_first() -> (Fixture, StreamId, Vec<StoredJob>) {
    let mut replica = Fixture::new();
    let stream = replica.open(sidecar(None, 1));
    let jobs = activities(3);
    put_all(&mut replica, &jobs);
    assert_eq!(sent(&mut replica), ["0"]);
    (replica, stream, jobs)
}

#[rstest]
fn replicas_together_send_exactly_the_limit_and_finish_all_activities(
    #[values(1, 2, 3, 7)] count: usize,
    #[values(1, 2, 4, 20)] limit: u32,
    #[values(None, Some("charge"))] name: Option<&str>,
) {
    let jobs = activities(20);
    let start = |quorum| {
        let mut replica = Fixture::new();
        replica.open(sidecar(name, limit));
        begin_load(&mut replica, quorum);
        put_all(&mut replica, &jobs);
        replica.handle(PartitionEvent::Loaded);
        replica.wait(1);
        replica
    };
    let mut replicas: Vec<_> = quorums(count).into_iter().map(start).collect();
    for remaining in (0..=jobs.len()).rev() {
        let running: usize = replicas.iter().map(|replica| replica.sent.len()).sum();
        assert_eq!(running, remaining.min(limit as usize));
        if let Some(replica) = replicas.iter_mut().find(|replica| !replica.sent.is_empty()) {
            let (stream, id, _) = replica.sent.remove(0);
            replica.acknowledge(stream, id, Outcome::Success);
        }
    }
}

#[rstest]
fn an_interrupted_activity_keeps_its_slot(#[values(false, true)] has_other_stream: bool) {
    let (mut replica, stream, _) = running_the_first();
    let other = has_other_stream.then(|| replica.open(sidecar(None, 1)));
    replica.handle(Event::Closed { stream });
    replica.wait(60);
    replica.sweep();
    let stream = other.unwrap_or_else(|| replica.open(sidecar(None, 1)));
    assert_eq!(sent(&mut replica), ["0"]);
    replica.acknowledge(stream, 1, Outcome::Success);
    assert_eq!(sent(&mut replica), ["1"]);
}

#[test]
fn deleting_an_interrupted_activity_frees_its_slot() {
    let (mut replica, stream, jobs) = running_the_first();
    replica.handle(Event::Closed { stream });
    let name = jobs[0].name.clone();
    replica.handle(Event::Deleted { name });
    replica.open(sidecar(None, 1));
    assert_eq!(sent(&mut replica), ["1"]);
}

#[test]
fn an_interrupted_activity_that_a_load_does_not_find_loses_its_slot() {
    let (mut replica, stream, jobs) = running_the_first();
    replica.handle(Event::Closed { stream });
    begin_load(&mut replica, quorums(1).remove(0));
    put_all(&mut replica, &jobs[1..]);
    replica.handle(PartitionEvent::Loaded);
    replica.open(sidecar(None, 1));
    assert_eq!(sent(&mut replica), ["1"]);
}

#[rstest]
fn a_new_owner_begins_with_the_activity_that_the_previous_owner_has_sent(
    #[values(false, true)] connects_during_load: bool,
) {
    let (_, _, mut jobs) = running_the_first();
    jobs.reverse();
    let mut replica = Fixture::new();
    begin_load(&mut replica, quorums(1).remove(0));
    if connects_during_load {
        replica.open(sidecar(None, 1));
    }
    put_all(&mut replica, &jobs);
    replica.handle(PartitionEvent::Loaded);
    if !connects_during_load {
        replica.open(sidecar(None, 1));
    }
    assert_eq!(sent(&mut replica), ["0"]);
}

#[test]
fn an_activity_without_a_limit_does_not_wait_for_the_load() {
    let mut replica = Fixture::new();
    replica.open(sidecar(Some("other"), 1));
    begin_load(&mut replica, quorums(1).remove(0));
    put_all(&mut replica, &activities(2));
    assert_eq!(sent(&mut replica), ["0", "1"]);
}
