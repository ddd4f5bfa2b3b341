//! Tracks the storage that the jobs of each namespace use.
//!
//! Every replica watches all jobs, so each one computes the usage without asking the others.

use std::{
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher, RandomState},
    ops::{Add, Bound, Sub},
};

/// The size above which a job is large, in bytes.
///
/// Large jobs have a separate, smaller quota. Without that quota, a few requests could use a lot of
/// memory in etcd and in the scheduler.
pub const LARGE_JOB: usize = 64 * 1024;

/// The stored bytes per namespace. All job names are composed names.
#[derive(Debug, Default)]
pub struct Usage {
    /// The size of each job, keyed by a hash of its name to save memory. There may be a million
    /// jobs.
    jobs: HashMap<u64, u32>,
    /// The size of each large job, by name.
    large_jobs: BTreeMap<Box<str>, u64>,
    namespaces: HashMap<Box<str>, Space>,
    hasher: RandomState,
}

/// An amount of storage, either used or allowed, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// The bytes of all jobs.
    pub total: u64,
    /// The bytes of the jobs that are larger than [`LARGE_JOB`].
    pub large: u64,
}

/// The quota that a job would exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exceeded {
    /// The quota for [`Space::total`].
    Total,
    /// The quota for [`Space::large`].
    Large,
}

// === impl Usage ===

impl Usage {
    /// Records the size of a job that was created or overwritten.
    pub fn put(&mut self, name: &str, size: usize) {
        let size = u32::try_from(size).unwrap_or(u32::MAX);
        let old = self.jobs.insert(self.hasher.hash_one(name), size);
        self.replace(name, old, Some(size));
    }

    /// Records that a job was deleted.
    pub fn delete(&mut self, name: &str) {
        let old = self.jobs.remove(&self.hasher.hash_one(name));
        self.replace(name, old, None);
    }

    /// Returns the number of jobs in all namespaces.
    pub fn job_count(&self) -> usize {
        self.jobs.len()
    }

    /// Returns the size of a job in bytes, or 0 if it does not exist.
    pub fn size(&self, name: &str) -> usize {
        let size = self.jobs.get(&self.hasher.hash_one(name));
        size.map_or(0, |size| *size as usize)
    }

    /// Returns the bytes of the large jobs whose names start with a prefix.
    pub fn large_bytes(&self, prefix: &str) -> u64 {
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let jobs = self.large_jobs.range::<str, _>(from);
        let matching = jobs.take_while(|(name, _)| name.starts_with(prefix));
        matching.map(|(_, size)| size).sum()
    }

    /// Checks whether a job of `size` bytes fits into the quota of its namespace.
    ///
    /// # Errors
    /// Returns the quota that the job would exceed. Overwriting a job is always allowed if the new
    /// version is no larger than the old one.
    pub fn check(&self, name: &str, size: usize, quota: Space) -> Result<(), Exceeded> {
        let old = self.jobs.get(&self.hasher.hash_one(name)).copied();
        let size = u32::try_from(size).unwrap_or(u32::MAX);
        let before = self
            .namespaces
            .get(namespace(name))
            .copied()
            .unwrap_or_default();
        let after = before + Space::of_job(Some(size)) - Space::of_job(old);
        if after.total > before.total.max(quota.total) {
            Err(Exceeded::Total)
        } else if after.large > before.large.max(quota.large) {
            Err(Exceeded::Large)
        } else {
            Ok(())
        }
    }

    fn replace(&mut self, name: &str, old: Option<u32>, new: Option<u32>) {
        match Space::of_job(new).large {
            0 => self.large_jobs.remove(name),
            size => self.large_jobs.insert(name.into(), size),
        };
        let used = self.namespaces.entry(namespace(name).into()).or_default();
        *used = *used + Space::of_job(new) - Space::of_job(old);
        if used.total == 0 {
            self.namespaces.remove(namespace(name));
        }
    }
}

// === impl Space ===

impl Space {
    fn of_job(size: Option<u32>) -> Self {
        let total = u64::from(size.unwrap_or_default());
        let large = if total > LARGE_JOB as u64 { total } else { 0 };
        Self { total, large }
    }
}

impl Add for Space {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            total: self.total + other.total,
            large: self.large + other.large,
        }
    }
}

impl Sub for Space {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            total: self.total.saturating_sub(other.total),
            large: self.large.saturating_sub(other.large),
        }
    }
}

fn namespace(name: &str) -> &str {
    crate::name::namespace_and_target(name).0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quota(total: u64) -> Space {
        Space {
            total,
            large: u64::MAX,
        }
    }

    #[test]
    fn counts_the_jobs_and_reminders_of_a_namespace() {
        let mut usage = Usage::default();
        usage.put("app||shop||cart||a", 10);
        usage.put("actorreminder||shop||type||id||a", 5);
        usage.put("app||bank||cart||a", 100);
        let (new, existing) = ("app||shop||other||b", "app||shop||cart||a");
        assert_eq!(usage.check(new, 6, quota(20)), Err(Exceeded::Total));
        assert_eq!(usage.check(new, 5, quota(20)), Ok(()));
        assert_eq!(usage.check(existing, 15, quota(20)), Ok(()));
        assert_eq!(usage.check(existing, 10, quota(1)), Ok(()), "no growth");
        usage.put(existing, 20);
        usage.delete("actorreminder||shop||type||id||a");
        usage.delete("app||shop||cart||unknown");
        assert_eq!(usage.check(new, 1, quota(21)), Ok(()));
        usage.delete(existing);
        assert_eq!(usage.namespaces.len(), 1);
    }

    #[test]
    fn the_quota_for_large_jobs_does_not_limit_small_jobs() {
        let (mut usage, large) = (Usage::default(), LARGE_JOB + 1);
        let quota = Space {
            total: u64::MAX,
            large: large as u64,
        };
        usage.put("app||shop||cart||a", large);
        assert_eq!(usage.large_bytes("app||shop||cart||"), large as u64);
        assert_eq!(usage.large_bytes("app||shop||bank||"), 0);
        let new = "app||shop||cart||b";
        assert_eq!(usage.check(new, large, quota), Err(Exceeded::Large));
        assert_eq!(usage.check(new, LARGE_JOB, quota), Ok(()));
        usage.put("app||shop||cart||a", LARGE_JOB);
        assert_eq!(usage.check(new, large, quota), Ok(()));
    }
}
