//! Tests of the jobs that fire while the replica is loading, and while a restore is unfinished.

use trilby_scheduler_core::{Outcome, Partition, PartitionEvent, Restore, StoredJob};

use super::fixture::{Fixture, every_second, job, subscription};

fn sent(replica: &mut Fixture) -> Vec<String> {
    replica.names().into_iter().map(|(_, name)| name).collect()
}

fn restored(replica: &mut Fixture, name: &str, id: u64) -> StoredJob {
    let mut stored = replica.store(name, job("app"));
    let restore = Restore {
        id,
        ..Restore::default()
    };
    restore.mark(&mut stored.value);
    stored
}

#[test]
fn a_job_fires_before_the_load_is_complete() {
    let mut replica = Fixture::new();
    replica.open(subscription("app", &[]));
    replica.begin_load(Partition::default());
    replica.put("a", job("app"));
    assert_eq!(sent(&mut replica), ["a"]);
}

#[test]
fn a_known_job_fires_only_after_it_was_loaded_again() {
    let mut replica = Fixture::new();
    let stream = replica.open(subscription("app", &[]));
    let kept = replica.put("kept", every_second("app"));
    replica.put("moved", every_second("app"));
    assert_eq!(sent(&mut replica), ["kept", "moved"]);
    replica.acknowledge(stream, 1, Outcome::Success);
    replica.write();

    replica.begin_load(Partition::default());
    replica.acknowledge(stream, 2, Outcome::Success);
    replica.write();
    replica.wait(1);
    assert_eq!(sent(&mut replica), [""; 0]);
    replica.handle(PartitionEvent::Put(kept));
    assert_eq!(sent(&mut replica), ["kept"]);
}

#[test]
fn a_job_that_finished_while_its_page_was_in_flight_does_not_fire_again() {
    let mut replica = Fixture::new();
    let stream = replica.open(subscription("app", &[]));
    let page = replica.put("a", job("app"));
    assert_eq!(sent(&mut replica), ["a"]);

    replica.begin_load(Partition::default());
    replica.acknowledge(stream, 1, Outcome::Success);
    replica.write();
    replica.handle(PartitionEvent::Put(page));
    replica.handle(PartitionEvent::Loaded);
    assert_eq!(sent(&mut replica), [""; 0]);
}

#[test]
fn only_the_jobs_of_an_unfinished_restore_are_held() {
    let mut replica = Fixture::new();
    replica.handle(PartitionEvent::Restore(Some(2)));
    let held = restored(&mut replica, "held", 2);
    let earlier = restored(&mut replica, "earlier", 1);
    replica.handle(PartitionEvent::Put(held));
    replica.handle(PartitionEvent::Put(earlier));
    replica.put("new", job("app"));
    replica.open(subscription("app", &[]));
    assert_eq!(sent(&mut replica), ["earlier", "new"]);

    replica.handle(PartitionEvent::Restore(Some(2)));
    assert_eq!(sent(&mut replica), [""; 0]);
    replica.handle(PartitionEvent::Restore(None));
    assert_eq!(sent(&mut replica), ["held"]);
}

#[test]
fn a_held_job_that_was_deleted_during_a_reload_does_not_fire() {
    let mut replica = Fixture::new();
    replica.open(subscription("app", &[]));
    replica.handle(PartitionEvent::Restore(Some(1)));
    let held = restored(&mut replica, "held", 1);
    replica.handle(PartitionEvent::Put(held));

    replica.begin_load(Partition::default());
    replica.handle(PartitionEvent::Restore(None));
    replica.handle(PartitionEvent::Loaded);
    assert_eq!(sent(&mut replica), [""; 0]);
}
