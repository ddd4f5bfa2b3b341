//! Limits on the bytes of jobs that are in flight: handed to the streams and not yet acknowledged.

use std::collections::HashMap;

use crate::{Trigger, name::namespace_and_target};

/// Divisor that gives the in-flight limit of one app or actor type. Each may use `1 /
/// CONSUMER_SHARE` of its namespace's in-flight quota. If an app stops acknowledging jobs, the
/// other apps in the namespace can still use the rest.
const CONSUMER_SHARE: u64 = 4;
/// Minimum number of bytes that each job counts toward the in-flight limits. This minimum covers
/// the bookkeeping for one delivery.
const MIN_CHARGE: u64 = 256;

/// Tracks the unacknowledged bytes of each namespace, app and actor type. Each has a limit, called
/// its *window*.
///
/// A window admits a job unless the window is already full. A job larger than the window is
/// therefore still delivered. A window is exceeded by at most one job.
#[derive(Debug)]
pub(crate) struct Windows {
    /// Limit on the unacknowledged bytes of each namespace.
    size: u64,
    namespaces: Charges,
    consumers: Charges,
}

/// Unacknowledged bytes by namespace, app or actor type. Entries are removed when they reach zero.
#[derive(Debug, Default)]
struct Charges(HashMap<String, u64>);

// === impl Windows ===

impl Windows {
    pub(crate) fn new(size: u64) -> Self {
        Self {
            size,
            namespaces: Charges::default(),
            consumers: Charges::default(),
        }
    }

    pub(crate) fn namespace_has_room(&self, namespace: &str) -> bool {
        self.namespaces.get(namespace) <= self.size
    }

    pub(crate) fn consumer_has_room(&self, consumer: &str) -> bool {
        self.consumers.get(consumer) <= self.size / CONSUMER_SHARE
    }

    /// Returns true if the job may be sent under the limits on unacknowledged bytes. The job's
    /// namespace must be below its limit, and so must the job's app or actor type.
    pub(crate) fn admits(&self, trigger: &Trigger) -> bool {
        self.namespace_has_room(namespace(trigger)) && self.consumer_has_room(trigger.consumer())
    }

    pub(crate) fn charge(&mut self, trigger: &Trigger) {
        self.namespaces.add(namespace(trigger), charge(trigger));
        self.consumers.add(trigger.consumer(), charge(trigger));
    }

    pub(crate) fn refund(&mut self, trigger: &Trigger) {
        self.namespaces.remove(namespace(trigger), charge(trigger));
        self.consumers.remove(trigger.consumer(), charge(trigger));
    }
}

// === impl Charges ===

impl Charges {
    fn get(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or_default()
    }

    fn add(&mut self, name: &str, bytes: u64) {
        match self.0.get_mut(name) {
            Some(charged) => *charged += bytes,
            None => drop(self.0.insert(name.to_owned(), bytes)),
        }
    }

    fn remove(&mut self, name: &str, bytes: u64) {
        match self.0.get_mut(name) {
            Some(charged) if *charged > bytes => *charged -= bytes,
            _ => drop(self.0.remove(name)),
        }
    }
}

pub(crate) fn namespace(trigger: &Trigger) -> &str {
    namespace_and_target(trigger.consumer()).0
}

fn charge(trigger: &Trigger) -> u64 {
    MIN_CHARGE.max(trigger.size() as u64)
}
