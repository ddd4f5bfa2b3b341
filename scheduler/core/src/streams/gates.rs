//! Concurrency limits for one actor type in one namespace, and for individual concurrency keys.
//!
//! A *gate* enforces one limit, and is *open* while the limit is not reached. Up to two gates apply
//! to a reminder: one for its actor type and one for its concurrency key. The reminder waits until
//! both are open. The longest-waiting reminder goes first. A reminder that waits only for its key's
//! gate does not block reminders with other keys.

use std::collections::{BTreeMap, VecDeque};

use super::Limit;
use crate::partition::Partition;

/// Enforces the concurrency limits of one actor type. `T` is a waiting reminder.
#[derive(Debug)]
pub(super) struct Gates<T> {
    actor_type: String,
    /// The state of each concurrency limit, by concurrency key. The limit of the whole actor type
    /// has the key `None`.
    by_key: BTreeMap<Key, Gate>,
    /// The waiting reminders by concurrency key, each with its arrival sequence number.
    waiting: BTreeMap<Key, VecDeque<(u64, T)>>,
    arrivals: u64,
    /// True while all gates are closed, until [`Self::finish_collecting`].
    is_collecting: bool,
    /// Metric updates that the caller has not yet collected.
    pub(super) metrics: Vec<GateMetric>,
}

/// A concurrency key, or `None` for the whole actor type.
pub(super) type Key = Option<String>;

/// A list of the concurrency limits that apply to one in-flight reminder. Pass this permit to
/// [`Gates::leave`] when the delivery completes.
#[derive(Debug, Default)]
pub(super) struct Permit(Vec<Key>);

#[derive(Debug, Default)]
struct Gate {
    limit: u32,
    /// Number of open streams that declare this limit. If it is 0, the limit is not enforced.
    streams: usize,
    in_flight: u32,
}

/// A metric update for one concurrency limit. The string is the limit's name as in Dapr's metrics:
/// `<actor type>[:<concurrency key>]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GateMetric {
    /// Number of unacknowledged reminders that count toward the limit.
    InFlight(String, u32),
    /// Number of reminders that are waiting because of the limit.
    Waiting(String, usize),
    /// One more reminder had to wait because the limit was reached.
    Throttled(String),
}

// === impl Permit ===

impl Permit {
    /// Returns true if no concurrency limit applies to the reminder.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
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
            is_collecting: false,
            metrics: Vec::new(),
        }
    }

    /// Registers a limit that a stream declares. The most recently declared value applies.
    pub(super) fn add(&mut self, limit: &Limit) {
        let gate = self.by_key.entry(limit.name.clone()).or_default();
        gate.streams += 1;
        gate.limit = limit.max_concurrent;
    }

    /// Unregisters one stream's declaration of a limit. Call this when the stream closes.
    pub(super) fn remove(&mut self, limit: &Limit) {
        if let Some(gate) = self.by_key.get_mut(&limit.name) {
            gate.streams -= 1;
        }
        self.clean(&limit.name);
    }

    /// Returns the number of concurrency limits.
    pub(super) fn len(&self) -> usize {
        self.by_key.len()
    }

    /// Returns true if there are no concurrency limits and no waiting reminders.
    pub(super) fn is_empty(&self) -> bool {
        self.by_key.is_empty() && self.waiting.is_empty()
    }

    /// Acquires a permit for a reminder with this concurrency key. Returns `None` if the actor type
    /// or `key` has reached its concurrency limit.
    pub(super) fn enter(&mut self, key: &Key, share: Partition) -> Option<Permit> {
        let mut keys = vec![None];
        keys.extend(key.clone().map(Some));
        keys.retain(|key| self.by_key.contains_key(key));
        if let Some(closed) = keys.iter().find(|key| !self.is_open(key, share)) {
            if !self.is_collecting {
                self.metrics.push(GateMetric::Throttled(self.name(closed)));
            }
            return None;
        }
        self.count(&keys, 1);
        Some(Permit(keys))
    }

    /// Returns true if neither the actor type nor `key` has reached its concurrency limit.
    fn are_open(&self, key: &Key, share: Partition) -> bool {
        self.is_open(&None, share) && self.is_open(key, share)
    }

    /// Releases a permit.
    pub(super) fn leave(&mut self, permit: &Permit) {
        self.count(&permit.0, -1);
        for key in &permit.0 {
            self.clean(key);
        }
    }

    /// Queues a reminder until the concurrency limits allow its delivery.
    pub(super) fn wait(&mut self, key: Key, reminder: T) {
        // Keys without their own gate share one queue, so that `next` has fewer queues to scan.
        let key = self.by_key.contains_key(&key).then_some(key).flatten();
        self.arrivals += 1;
        let queue = self.waiting.entry(key.clone()).or_default();
        queue.push_back((self.arrivals, reminder));
        self.report_waiting(&key);
    }

    /// Removes the longest-waiting reminder that can now be delivered within the concurrency
    /// limits. Returns the reminder and its permit.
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

    /// Makes every reminder wait if a concurrency limit applies to it.
    pub(super) fn collect(&mut self) {
        self.is_collecting = true;
    }

    /// Ends [`Self::collect`], and sorts the waiting reminders by `position`.
    pub(super) fn finish_collecting(&mut self, position: impl Fn(&T) -> i64) {
        self.is_collecting = false;
        let mut waiting: Vec<_> = self.waiting.values_mut().flatten().collect();
        waiting.sort_by_key(|(arrival, reminder)| (position(reminder), *arrival));
        for (arrival, _) in waiting {
            self.arrivals += 1;
            *arrival = self.arrivals;
        }
        for queue in self.waiting.values_mut() {
            queue.make_contiguous().sort_by_key(|(arrival, _)| *arrival);
        }
    }

    /// Removes the waiting reminders for which `keep` returns false.
    pub(super) fn retain_waiting(&mut self, mut keep: impl FnMut(&T) -> bool) {
        let mut changed = Vec::new();
        self.waiting.retain(|key, queue| {
            let before = queue.len();
            queue.retain(|(_, reminder)| keep(reminder));
            changed.extend((queue.len() < before).then(|| key.clone()));
            !queue.is_empty()
        });
        for key in changed {
            self.report_waiting(&key);
        }
    }

    /// Removes and returns one waiting reminder, regardless of the concurrency limits.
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

    /// Records the number of waiting reminders. If the whole actor type has a concurrency limit,
    /// all waiting reminders are reported under that limit.
    fn report_waiting(&mut self, key: &Key) {
        let first = if self.by_key.contains_key(&None) {
            None
        } else {
            key.as_ref()
        };
        let at_first = |other: &Key| first.is_none() || other.as_ref() == first;
        let queues = self.waiting.iter().filter(|(key, _)| at_first(key));
        let waiting = queues.map(|(_, queue)| queue.len()).sum();
        let metric = GateMetric::Waiting(self.name(&first.cloned()), waiting);
        self.metrics.push(metric);
    }

    fn is_open(&self, key: &Key, share: Partition) -> bool {
        let is_open = |gate: &Gate| !self.is_collecting && gate.is_open(share);
        self.by_key.get(key).is_none_or(is_open)
    }

    /// Removes a concurrency limit if it is unused. A limit is in use while a stream declares it or
    /// an in-flight reminder counts toward it.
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
