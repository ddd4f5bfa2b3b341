//! Tracks the storage that the jobs of each namespace use.
//!
//! If the jobs are partitioned, every replica watches all jobs and computes the usage without asking
//! the others. A leader that owns all jobs periodically reads the totals from its store.

use std::{
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher, RandomState},
    ops::Bound,
};

use crate::Priority;

/// The size above which a job is large, in bytes.
pub const LARGE_JOB: usize = 64 * 1024;

/// Returns the size of a job in bytes: the length of its composed name plus its record.
pub fn size(name: &str, record: &[u8]) -> usize {
    name.len() + record.len()
}

/// The stored bytes per namespace. All job names are composed names.
#[derive(Debug, Default)]
pub struct Usage {
    /// The size of each job, keyed by a hash of its name to save memory. There may be a million
    /// jobs.
    jobs: HashMap<u64, u32>,
    /// The size of each large job, by name.
    large_jobs: BTreeMap<Box<str>, u64>,
    namespaces: HashMap<Box<str>, u64>,
    /// Number of jobs that count toward `namespaces` but are not in `jobs`.
    unlisted_jobs: usize,
    hasher: RandomState,
}

// === impl Usage ===

impl Usage {
    /// Counts `jobs` jobs whose individual sizes are unknown. `prefix` is the start of their
    /// composed names, and includes the namespace.
    pub fn add_total(&mut self, prefix: &str, jobs: usize, bytes: u64) {
        self.unlisted_jobs += jobs;
        *self.namespaces.entry(namespace(prefix).into()).or_default() += bytes;
    }

    /// Records the size of a job that was created or overwritten.
    pub fn put(&mut self, name: &str, size: usize) {
        let size = u32::try_from(size).unwrap_or(u32::MAX);
        let old = self.jobs.insert(self.hasher.hash_one(name), size);
        self.replace(name, old.unwrap_or_default(), size);
    }

    /// Records that a job was deleted.
    pub fn delete(&mut self, name: &str) {
        let old = self.jobs.remove(&self.hasher.hash_one(name));
        self.replace(name, old.unwrap_or_default(), 0);
    }

    /// Returns the number of jobs in all namespaces.
    pub fn jobs(&self) -> usize {
        self.jobs.len() + self.unlisted_jobs
    }

    /// Returns each namespace that has jobs, with the size of its jobs in bytes.
    pub fn namespaces(&self) -> impl Iterator<Item = (&str, u64)> {
        let namespaces = self.namespaces.iter();
        namespaces.map(|(namespace, bytes)| (&**namespace, *bytes))
    }

    /// Returns an upper bound on the size of any job whose name starts with a prefix, in bytes.
    pub fn largest(&self, prefix: &str) -> u64 {
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let jobs = self.large_jobs.range::<str, _>(from);
        let matching = jobs.take_while(|(name, _)| name.starts_with(prefix));
        matching
            .map(|(_, size)| *size)
            .fold(LARGE_JOB as u64, u64::max)
    }

    /// Returns true if a job of `size` bytes fits into its namespace, which has a `quota` in bytes.
    ///
    /// Running workflows may exceed the quota, so that they can finish. Overwriting a job is always
    /// allowed if the new version is no larger than the old one.
    pub fn fits(&self, name: &str, size: usize, priority: Priority, quota: u64) -> bool {
        let limit = quota.saturating_add(match priority {
            Priority::NewWork => 0,
            Priority::WorkflowStep => quota / 2,
            Priority::WorkflowEvent => quota,
        });
        let old = self.jobs.get(&self.hasher.hash_one(name)).copied();
        let growth = (size as u64).saturating_sub(old.unwrap_or_default().into());
        let used = self.namespaces.get(namespace(name)).copied();
        growth == 0 || used.unwrap_or_default() + growth <= limit
    }

    fn replace(&mut self, name: &str, old: u32, new: u32) {
        if new as usize > LARGE_JOB {
            self.large_jobs.insert(name.into(), new.into());
        } else {
            self.large_jobs.remove(name);
        }
        let used = self.namespaces.entry(namespace(name).into()).or_default();
        *used = (*used + u64::from(new)).saturating_sub(old.into());
        if *used == 0 {
            self.namespaces.remove(namespace(name));
        }
    }
}

fn namespace(name: &str) -> &str {
    crate::name::namespace_and_target(name).0
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEW: &str = "app||shop||other||b";
    const EXISTING: &str = "app||shop||cart||a";

    #[test]
    fn counts_the_jobs_and_reminders_of_a_namespace() {
        let mut usage = Usage::default();
        usage.put(EXISTING, 10);
        usage.put("actorreminder||shop||type||id||a", 5);
        usage.put("app||bank||cart||a", 100);
        assert!(!usage.fits(NEW, 6, Priority::NewWork, 20));
        assert!(usage.fits(NEW, 5, Priority::NewWork, 20));
        assert!(usage.fits(EXISTING, 15, Priority::NewWork, 20));
        assert!(usage.fits(EXISTING, 10, Priority::NewWork, 1), "no growth");
        usage.put(EXISTING, 20);
        usage.delete("actorreminder||shop||type||id||a");
        usage.delete("app||shop||cart||unknown");
        assert!(usage.fits(NEW, 1, Priority::NewWork, 21));
        usage.delete(EXISTING);
        assert_eq!(usage.namespaces().collect::<Vec<_>>(), [("bank", 100)]);
    }

    #[test]
    fn a_full_namespace_rejects_new_work_first_and_workflow_events_last() {
        let mut usage = Usage::default();
        let mut accepted_at = |used| {
            usage.put(EXISTING, used);
            [
                Priority::NewWork,
                Priority::WorkflowStep,
                Priority::WorkflowEvent,
            ]
            .map(|priority| usage.fits(NEW, 1, priority, 100))
        };
        assert_eq!(accepted_at(100), [false, true, true]);
        assert_eq!(accepted_at(150), [false, false, true]);
        assert_eq!(accepted_at(200), [false, false, false]);
    }

    #[test]
    fn bounds_the_size_of_the_jobs_with_a_prefix() {
        let mut usage = Usage::default();
        usage.put(EXISTING, LARGE_JOB + 1);
        assert_eq!(usage.largest("app||shop||cart||"), LARGE_JOB as u64 + 1);
        assert_eq!(usage.largest("app||shop||bank||"), LARGE_JOB as u64);
        usage.put(EXISTING, LARGE_JOB);
        assert_eq!(usage.largest("app||shop||cart||"), LARGE_JOB as u64);
    }
}
