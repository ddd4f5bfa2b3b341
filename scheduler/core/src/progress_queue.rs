//! A queue for the writes that record job progress. It serves all namespaces fairly.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
};

use crate::{Write, name::namespace_and_target};

/// Pending writes, served round-robin by namespace.
///
/// A job fires again only after its progress is stored. With a single queue, a namespace with
/// many due jobs would delay the jobs of every other namespace.
#[derive(Debug, Default)]
pub(crate) struct ProgressQueue {
    queues: HashMap<String, VecDeque<Write>>,
    /// The keys of `queues`, in the order in which they are served.
    turns: VecDeque<String>,
    len: usize,
}

// === impl ProgressQueue ===

impl ProgressQueue {
    /// Appends a write to the queue of its namespace.
    pub(crate) fn push(&mut self, write: Write) {
        self.len += 1;
        let namespace = namespace_and_target(&write.version.name).0;
        if let Some(queue) = self.queues.get_mut(namespace) {
            return queue.push_back(write);
        }
        self.turns.push_back(namespace.to_owned());
        self.queues.insert(namespace.to_owned(), [write].into());
    }

    /// Returns the number of pending writes.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Removes and returns the writes of up to `jobs` jobs, for one transaction.
    ///
    /// A job can have two pending writes. This happens if the job moved to another replica and back
    /// before the first write was stored. Only the later write is returned, because a store rejects a
    /// transaction that writes a key twice.
    pub(crate) fn batch(&mut self, jobs: usize) -> Vec<Write> {
        let mut batch = BTreeMap::new();
        while batch.len() < jobs
            && let Some(write) = self.pop()
        {
            batch.insert(Arc::clone(&write.version.name), write);
        }
        batch.into_values().collect()
    }

    fn pop(&mut self) -> Option<Write> {
        let namespace = self.turns.pop_front()?;
        let queue = self.queues.get_mut(&namespace)?;
        let write = queue.pop_front();
        self.len -= 1;
        if queue.is_empty() {
            self.queues.remove(&namespace);
        } else {
            self.turns.push_back(namespace);
        }
        write
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Version, engine::Change};

    fn write(namespace: &str, job: usize, revision: i64) -> Write {
        let name = format!("app||{namespace}||app||{job}").into();
        Write {
            version: Version { revision, name },
            change: Change::Finish,
        }
    }

    #[test]
    fn a_backlog_in_one_namespace_does_not_delay_another() {
        let mut queue = ProgressQueue::default();
        (0..1000).for_each(|job| queue.push(write("busy", job, 1)));
        queue.push(write("quiet", 0, 1));
        assert_eq!(queue.batch(2), [write("busy", 0, 1), write("quiet", 0, 1)]);
        assert_eq!(queue.batch(usize::MAX).len(), 999);
        assert_eq!(queue.len(), 0);
    }

    #[test]
    fn a_batch_has_only_the_last_write_of_a_job() {
        let mut queue = ProgressQueue::default();
        for (job, revision) in [(2, 1), (1, 1), (2, 2)] {
            queue.push(write("shop", job, revision));
        }
        assert_eq!(queue.batch(100), [write("shop", 1, 1), write("shop", 2, 2)]);
    }
}
