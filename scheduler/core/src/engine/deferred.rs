//! Due jobs that must wait because their app or actor type has reached a limit on unacknowledged
//! bytes.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

use jiff::Timestamp;

use super::Version;
use crate::name;

/// The deferred jobs, in one queue per app or actor type ([`name::consumer`]). Each queue is
/// ordered by due time. Empty queues are removed.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    queues: BTreeMap<String, BTreeSet<(Timestamp, Version)>>,
}

// === impl Deferred ===

impl Deferred {
    pub(super) fn insert(&mut self, consumer: &str, job: (Timestamp, Version)) {
        let queue = self.queues.entry(consumer.to_owned()).or_default();
        queue.insert(job);
    }

    pub(super) fn remove(&mut self, consumer: &str, job: &(Timestamp, Version)) {
        if let Some(queue) = self.queues.get_mut(consumer) {
            queue.remove(job);
            if queue.is_empty() {
                self.queues.remove(consumer);
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Finds the first app or actor type in a namespace that can accept another job. Removes and
    /// returns the oldest job of that app or actor type.
    pub(super) fn pop(
        &mut self,
        namespace: &str,
        has_room: impl Fn(&str) -> bool,
    ) -> Option<(Timestamp, Version)> {
        let prefixes = name::of_namespace(namespace);
        let mut queues = prefixes.iter().flat_map(|prefix| {
            let from = (Bound::Included(prefix.as_str()), Bound::Unbounded);
            let queues = self.queues.range::<str, _>(from);
            queues.take_while(move |(consumer, _)| consumer.starts_with(prefix))
        });
        let (consumer, queue) = queues.find(|(consumer, _)| has_room(consumer))?;
        let (consumer, job) = (consumer.clone(), queue.first()?.clone());
        self.remove(&consumer, &job);
        Some(job)
    }
}
