//! A model of the expected deliveries of each job, independent of the code under test.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use jiff::{SignedDuration, Timestamp};
use trilby_scheduler_core::{Outcome, StreamId, Trigger, Version};

use crate::simulation::Millis;

/// The interval between delivery attempts: 10 ms plus 1 ns. Scheduled times are whole milliseconds,
/// so the extra nanosecond distinguishes a retry from a first attempt.
pub(crate) const RETRY: SignedDuration = SignedDuration::from_nanos(10_000_001);
const ATTEMPTS: u32 = 4;

/// All versions of all jobs.
#[derive(Default)]
pub(crate) struct Jobs {
    versions: HashMap<(String, i64), Job>,
}

#[derive(Default)]
struct Job {
    ticks: BTreeSet<Timestamp>,
    /// The original scheduled time of each retry, keyed by replica and retry time.
    retries: BTreeMap<(usize, Timestamp), Timestamp>,
    /// The deliveries, keyed by the original scheduled time and the due time of the attempt.
    deliveries: BTreeMap<(Timestamp, Timestamp), Delivery>,
    failures: BTreeMap<Timestamp, u32>,
    done: BTreeSet<Timestamp>,
    /// True if this version was overwritten or deleted. Its remaining deliveries are then not
    /// required.
    is_replaced: bool,
}

/// The most recent delivery of a job for one attempt. The same attempt can be delivered more than
/// once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delivery {
    pub(crate) at: Millis,
    pub(crate) replica: usize,
    pub(crate) stream: StreamId,
    pub(crate) is_acknowledged: bool,
}

impl Jobs {
    pub(crate) fn put(&mut self, name: &str, revision: i64, ticks: BTreeSet<Timestamp>) {
        self.replace(name);
        let job = Job {
            ticks,
            ..Job::default()
        };
        self.versions.insert((name.to_owned(), revision), job);
    }

    pub(crate) fn replace(&mut self, name: &str) {
        let versions = self.versions.iter_mut();
        for (_, job) in versions.filter(|((other, _), _)| other == name) {
            job.is_replaced = true;
        }
    }

    /// Records a delivery. Returns the previous delivery of the same attempt, if any.
    pub(crate) fn deliver(&mut self, trigger: &Trigger, delivery: Delivery) -> Option<Delivery> {
        let job = self.job(&trigger.version);
        let tick = job.tick(delivery.replica, trigger.due);
        job.deliveries.insert((tick, trigger.due), delivery)
    }

    /// Records a stream's response to a delivery. `clock` is the time on the replica's clock when
    /// the response arrived.
    pub(crate) fn respond(
        &mut self,
        trigger: &Trigger,
        (replica, clock): (usize, Timestamp),
        stream: StreamId,
        outcome: Outcome,
    ) {
        let job = self.job(&trigger.version);
        let tick = job.tick(replica, trigger.due);
        if outcome == Outcome::Failed {
            let retry = trigger.due.max(clock) + RETRY;
            job.retries.insert((replica, retry), tick);
        }
        let delivery = job.deliveries.get_mut(&(tick, trigger.due));
        if let Some(delivery) = delivery.filter(|delivery| delivery.stream == stream) {
            delivery.is_acknowledged = true;
        }
        let failures = job.failures.entry(tick).or_default();
        *failures += u32::from(outcome == Outcome::Failed);
        if outcome == Outcome::Success || *failures >= ATTEMPTS {
            job.done.insert(tick);
        }
    }

    pub(crate) fn check_nothing_is_lost(&self) {
        for (version, job) in self.versions.iter().filter(|(_, job)| !job.is_replaced) {
            assert_eq!(job.ticks, job.done, "{version:?} is missing ticks");
        }
    }

    fn job(&mut self, version: &Version) -> &mut Job {
        let key = (version.name.to_string(), version.revision);
        self.versions
            .get_mut(&key)
            .expect("a delivered job must have been stored")
    }
}

impl Job {
    /// Returns the original scheduled time of a delivery attempt.
    fn tick(&self, replica: usize, due: Timestamp) -> Timestamp {
        let tick = self.ticks.get(&due).or(self.retries.get(&(replica, due)));
        *tick.expect("a job is due at a tick, or one interval after a failure")
    }
}
