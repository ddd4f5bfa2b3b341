//! Limits on the bytes of jobs that are in flight: handed to the streams and not yet acknowledged.

use std::collections::HashMap;

use crate::{Trigger, name::namespace_and_target};

/// One app or actor type can use this fraction of the window of its namespace. An app that stops
/// acknowledging therefore does not block the other apps of the namespace.
const CONSUMER_SHARE: u64 = 4;
/// The smallest charge for a job, in bytes. It covers the bookkeeping for one delivery.
const MIN_CHARGE: u64 = 256;

/// The bytes in flight per namespace and per consumer.
///
/// A window admits a job unless it is already full. A job larger than the window is therefore
/// still delivered, and a window is exceeded by at most one job.
#[derive(Debug)]
pub(crate) struct Windows {
    /// The size of the window of each namespace, in bytes.
    size: u64,
    namespaces: Charges,
    consumers: Charges,
}

/// Bytes by name. Names without a charge are removed.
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

    /// Returns true if both windows of a job admit it.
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
