//! Tests for storing the progress of a job, and for the timing of retries.

use jiff::SignedDuration;
use prost::Message;
use trilby_scheduler_core::{
    Event, Outcome, StoredCounter, Write, WriteResult, engine::Change, record::Counter,
};

use crate::delivery::fixture::{Fixture, every_second, job, subscription};

/// Delivers a job once. Returns the replica, the resulting write, and the job's new counter.
fn after_first_tick() -> (Fixture, Write, Counter) {
    let mut replica = Fixture::new();
    let stream = replica.open(subscription("app", &[]));
    replica.put("a", every_second("app"));
    replica.names();
    replica.acknowledge(stream, 1, Outcome::Success);
    let write = replica.writes.pop().unwrap();
    let Change::Count { counter, .. } = write.change else {
        unreachable!("the job repeats")
    };
    (replica, write, counter)
}

fn conflict(write: Write, stored: Counter) -> Event {
    let stored = StoredCounter {
        revision: 99,
        value: stored.encode_to_vec(),
    };
    let result = WriteResult::CounterModified(Some(stored));
    Event::Written { write, result }
}

#[test]
fn a_late_write_does_not_replay_the_ticks_of_another_replica() {
    let (mut replica, write, mut stored) = after_first_tick();
    replica.wait(60);
    stored.count += 60;
    stored.last_trigger.as_mut().unwrap().seconds += 60;
    replica.handle(conflict(write, stored));
    assert_eq!((replica.names().len(), replica.writes.len()), (0, 0));
    replica.wait(1);
    assert_eq!(replica.names().len(), 1);
}

#[test]
fn a_write_is_repeated_if_the_stored_counter_is_behind() {
    let (mut replica, write, counter) = after_first_tick();
    let behind = Counter {
        count: 0,
        attempts: 1,
        last_trigger: None,
        ..counter
    };
    replica.handle(conflict(write, behind));
    let replaces = 99;
    assert_eq!(
        replica.writes[0].change,
        Change::Count {
            counter,
            replaces,
            due: replica.now + jiff::SignedDuration::from_secs(1)
        }
    );
}

#[test]
fn a_write_whose_response_was_lost_counts_as_stored() {
    let (mut replica, write, counter) = after_first_tick();
    replica.handle(conflict(write, counter));
    replica.wait(1);
    assert_eq!((replica.names().len(), replica.writes.len()), (1, 0));
}

#[test]
fn a_late_job_waits_between_its_retries() {
    let mut replica = Fixture::new();
    replica.put("a", job("app"));
    replica.wait(60);
    let stream = replica.open(subscription("app", &[]));
    replica.names();
    let failed_at = replica.now;
    replica.acknowledge(stream, 1, Outcome::Failed);
    replica.write();
    assert_eq!(replica.names(), []);
    replica.wait(1);
    let (_, _, retry) = &replica.sent[0];
    assert_eq!(retry.due, failed_at + SignedDuration::from_secs(1));
}
