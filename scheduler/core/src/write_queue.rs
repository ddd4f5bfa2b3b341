//! The order in which the progress of jobs is stored.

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
pub struct WriteQueue {
    queues: HashMap<String, VecDeque<Write>>,
    /// The keys of `queues`, in the order in which they are served.
    turns: VecDeque<String>,
}

// === impl WriteQueue ===

impl WriteQueue {
    /// Appends a write to the queue of its namespace.
    pub fn push(&mut self, write: Write) {
        let namespace = namespace_and_target(&write.version.name).0;
        if let Some(queue) = self.queues.get_mut(namespace) {
            return queue.push_back(write);
        }
        self.turns.push_back(namespace.to_owned());
        self.queues.insert(namespace.to_owned(), [write].into());
    }

    /// Returns true if no write is pending.
    pub fn is_empty(&self) -> bool {
        self.turns.is_empty()
    }

    /// Removes and returns the writes of up to `jobs` jobs, for one transaction.
    ///
    /// A job has two writes if it moved to another replica and back before the first was stored.
    /// Only the later one is returned, because etcd rejects a transaction that writes a key twice.
    pub fn batch(&mut self, jobs: usize) -> Vec<Write> {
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
        let mut queue = WriteQueue::default();
        (0..1000).for_each(|job| queue.push(write("busy", job, 1)));
        queue.push(write("quiet", 0, 1));
        assert_eq!(queue.batch(2), [write("busy", 0, 1), write("quiet", 0, 1)]);
        assert_eq!(queue.batch(usize::MAX).len(), 999);
        assert!(queue.is_empty());
    }

    #[test]
    fn a_batch_has_only_the_last_write_of_a_job() {
        let mut queue = WriteQueue::default();
        for (job, revision) in [(2, 1), (1, 1), (2, 2)] {
            queue.push(write("shop", job, revision));
        }
        assert_eq!(queue.batch(100), [write("shop", 1, 1), write("shop", 2, 2)]);
    }
}
