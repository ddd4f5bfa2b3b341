//! Limits of concurrency: of one actor type in one namespace, and of single concurrency keys in it.
//!
//! A reminder passes the gate of its type and that of its key, as far as they exist, or waits
//! until both let it in. Who waits longest goes first; who waits for a key alone holds up no other.

use std::collections::{BTreeMap, VecDeque};

use super::Limit;
use crate::membership::Partition;

/// The gates of one actor type; `T` is what waits.
#[derive(Debug)]
pub(super) struct Gates<T> {
    actor_type: String,
    /// By concurrency key; that of the type has none.
    by_key: BTreeMap<Key, Gate>,
    /// By concurrency key, with the number of arrival.
    waiting: BTreeMap<Key, VecDeque<(u64, T)>>,
    arrivals: u64,
    /// What has changed, for the caller to take.
    pub(super) metrics: Vec<GateMetric>,
}

/// A concurrency key, or the whole type.
pub(super) type Key = Option<String>;

/// The gates that a reminder has passed, to be given back when its delivery has ended.
#[derive(Debug, Default)]
pub(super) struct Permit(Vec<Key>);

#[derive(Debug, Default)]
struct Gate {
    limit: u32,
    /// Open streams that name the limit; the gate stands open without any.
    streams: usize,
    in_flight: u32,
}

/// A gate's figures, by the name that Dapr's metrics have: `<actor type>[:<concurrency key>]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GateMetric {
    /// So many reminders have passed and are not acknowledged.
    InFlight(String, u32),
    /// So many wait.
    Waiting(String, usize),
    /// One more had to wait, because this gate was closed.
    Throttled(String),
}

// === impl Gate ===

impl Gate {
    fn is_open(&self, share: Partition) -> bool {
        self.streams == 0 || self.in_flight < share.limit(self.limit)
    }
}

// === impl Gates ===

impl<T> Gates<T> {
    pub(super) fn new(actor_type: String) -> Self {
        Self {
            actor_type,
            by_key: BTreeMap::new(),
            waiting: BTreeMap::new(),
            arrivals: 0,
            metrics: Vec::new(),
        }
    }

    /// One more stream names this limit; the last one counts.
    pub(super) fn add(&mut self, limit: &Limit) {
        let gate = self.by_key.entry(limit.name.clone()).or_default();
        gate.streams += 1;
        gate.limit = limit.max_concurrent;
    }

    /// One stream less.
    pub(super) fn remove(&mut self, limit: &Limit) {
        if let Some(gate) = self.by_key.get_mut(&limit.name) {
            gate.streams -= 1;
        }
        self.clean(&limit.name);
    }

    /// How many gates there are.
    pub(super) fn len(&self) -> usize {
        self.by_key.len()
    }

    /// Whether there is nothing left to remember.
    pub(super) fn is_empty(&self) -> bool {
        self.by_key.is_empty() && self.waiting.is_empty()
    }

    /// Passes the gates of a reminder with this concurrency key, unless one is closed.
    pub(super) fn enter(&mut self, key: &Key, share: Partition) -> Option<Permit> {
        let mut keys = vec![None];
        keys.extend(key.clone().map(Some));
        keys.retain(|key| self.by_key.contains_key(key));
        if let Some(closed) = keys.iter().find(|key| !self.is_open(key, share)) {
            self.metrics.push(GateMetric::Throttled(self.name(closed)));
            return None;
        }
        self.count(&keys, 1);
        Some(Permit(keys))
    }

    /// Returns true if the gate of the type and the gate of this concurrency key are both open.
    pub(super) fn are_open(&self, key: &Key, share: Partition) -> bool {
        self.is_open(&None, share) && self.is_open(key, share)
    }

    /// Gives back a permit.
    pub(super) fn leave(&mut self, permit: &Permit) {
        self.count(&permit.0, -1);
        for key in &permit.0 {
            self.clean(key);
        }
    }

    /// Lets a reminder wait. The in-flight window of the actor type bounds how many do.
    pub(super) fn wait(&mut self, key: Key, reminder: T) {
        // Without a gate of its own, a key would only be one more queue to look at.
        let key = self.by_key.contains_key(&key).then_some(key).flatten();
        self.arrivals += 1;
        let queue = self.waiting.entry(key.clone()).or_default();
        queue.push_back((self.arrivals, reminder));
        self.report_waiting(&key);
    }

    /// The one that has waited longest of those that may pass now.
    pub(super) fn next(&mut self, share: Partition) -> Option<(T, Permit)> {
        let queues = self
            .waiting
            .iter()
            .filter(|(key, _)| self.are_open(key, share));
        let first = queues.min_by_key(|(_, queue)| queue.front().map(|(arrival, _)| *arrival));
        let key = first?.0.clone();
        let permit = self.enter(&key, share)?;
        Some((self.pop(&key)?, permit))
    }

    /// One that waits, whether it may pass or not.
    pub(super) fn evict(&mut self) -> Option<T> {
        let key = self.waiting.keys().next()?.clone();
        self.pop(&key)
    }

    fn pop(&mut self, key: &Key) -> Option<T> {
        let queue = self.waiting.get_mut(key)?;
        let first = queue.pop_front();
        if queue.is_empty() {
            self.waiting.remove(key);
        }
        self.report_waiting(key);
        first.map(|(_, reminder)| reminder)
    }

    fn count(&mut self, keys: &[Key], change: i32) {
        for key in keys {
            if let Some(gate) = self.by_key.get_mut(key) {
                gate.in_flight = gate.in_flight.saturating_add_signed(change);
                let in_flight = gate.in_flight;
                let metric = GateMetric::InFlight(self.name(key), in_flight);
                self.metrics.push(metric);
            }
        }
    }

    /// All wait at the gate of the type, if there is one.
    fn report_waiting(&mut self, key: &Key) {
        let first = key.as_ref().filter(|_| !self.by_key.contains_key(&None));
        let at_first = |other: &Key| first.is_none() || other.as_ref() == first;
        let queues = self.waiting.iter().filter(|(key, _)| at_first(key));
        let waiting = queues.map(|(_, queue)| queue.len()).sum();
        let metric = GateMetric::Waiting(self.name(&first.cloned()), waiting);
        self.metrics.push(metric);
    }

    fn is_open(&self, key: &Key, share: Partition) -> bool {
        self.by_key.get(key).is_none_or(|gate| gate.is_open(share))
    }

    /// Forgets a gate that nobody names and nobody has passed.
    fn clean(&mut self, key: &Key) {
        let gate = self.by_key.get(key);
        if gate.is_some_and(|gate| gate.streams == 0 && gate.in_flight == 0) {
            self.by_key.remove(key);
        }
    }

    fn name(&self, key: &Key) -> String {
        match key {
            Some(key) => format!("{}:{key}", self.actor_type),
            None => self.actor_type.clone(),
        }
    }
}
