//! What must become of each job, reckoned without the code under test.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use jiff::{SignedDuration, Timestamp};
use trilby_scheduler_core::{Outcome, StreamId, Trigger, Version};

use crate::Millis;

/// The interval between the attempts at a tick. Ticks fall on whole milliseconds, so the extra
/// nanosecond tells a retry from a tick.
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
    /// The tick that a replica retries at a time.
    retries: BTreeMap<(usize, Timestamp), Timestamp>,
    /// Deliveries by their tick and the time they were due at.
    deliveries: BTreeMap<(Timestamp, Timestamp), Delivery>,
    failures: BTreeMap<Timestamp, u32>,
    done: BTreeSet<Timestamp>,
    /// Overwritten or deleted, so that it need not be done.
    is_replaced: bool,
}

/// The last delivery of one attempt.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delivery {
    pub(crate) at: Millis,
    pub(crate) replica: usize,
    pub(crate) stream: StreamId,
    pub(crate) is_answered: bool,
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

    /// Returns the delivery of the same attempt before.
    pub(crate) fn deliver(&mut self, trigger: &Trigger, delivery: Delivery) -> Option<Delivery> {
        let job = self.job(&trigger.version);
        let tick = job.tick(delivery.replica, trigger.due);
        job.deliveries.insert((tick, trigger.due), delivery)
    }

    /// Records a response that reached a replica when its clock showed `clock`.
    pub(crate) fn answer(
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
            delivery.is_answered = true;
        }
        let failures = job.failures.entry(tick).or_default();
        *failures += u32::from(outcome == Outcome::Failed);
        if outcome == Outcome::Success || *failures >= ATTEMPTS {
            job.done.insert(tick);
        }
    }

    pub(crate) fn check_nothing_is_lost(&self) {
        for (version, job) in self.versions.iter().filter(|(_, job)| !job.is_replaced) {
            assert_eq!(job.ticks, job.done, "{version:?} lacks ticks");
        }
    }

    fn job(&mut self, version: &Version) -> &mut Job {
        let key = (version.name.to_string(), version.revision);
        self.versions
            .get_mut(&key)
            .expect("a delivered job was put")
    }
}

impl Job {
    /// The tick that an attempt is for.
    fn tick(&self, replica: usize, due: Timestamp) -> Timestamp {
        let tick = self.ticks.get(&due).or(self.retries.get(&(replica, due)));
        *tick.expect("a job is due at a tick, or one interval after a failure")
    }
}
