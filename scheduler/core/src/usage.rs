//! What the stored jobs of each namespace take. All replicas hear of all jobs, so each knows it by itself.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
};

/// See the module's text.
#[derive(Debug, Default)]
pub struct Usage {
    /// The size of each job, by the hash of its name, since there may be a million.
    jobs: HashMap<u64, u32>,
    namespaces: HashMap<Box<str>, u64>,
    hasher: RandomState,
}

// === impl Usage ===

impl Usage {
    /// Takes a job of so many bytes, or its new size. `name` is the composed one, here and below.
    pub fn put(&mut self, name: &str, size: usize) {
        let size = u32::try_from(size).unwrap_or(u32::MAX);
        let old = self.jobs.insert(self.hasher.hash_one(name), size);
        self.add(name, size, old);
    }

    /// Forgets a job that was deleted.
    pub fn delete(&mut self, name: &str) {
        let old = self.jobs.remove(&self.hasher.hash_one(name));
        self.add(name, 0, old);
    }

    /// Whether a job that is stored with this size would bring its namespace beyond `quota` bytes. One that
    /// takes no more than before never does.
    pub fn exceeds(&self, name: &str, size: usize, quota: u64) -> bool {
        let taken = self.namespaces.get(namespace(name)).copied();
        let old = self.jobs.get(&self.hasher.hash_one(name)).copied();
        let (old, size) = (u64::from(old.unwrap_or_default()), size as u64);
        size > old && taken.unwrap_or_default() - old + size > quota
    }

    fn add(&mut self, name: &str, new: u32, old: Option<u32>) {
        let taken = self.namespaces.entry(namespace(name).into()).or_default();
        *taken = *taken + u64::from(new) - u64::from(old.unwrap_or_default());
        if *taken == 0 {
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

    #[test]
    fn counts_the_jobs_and_reminders_of_a_namespace() {
        let mut usage = Usage::default();
        usage.put("app||shop||cart||a", 10);
        usage.put("actorreminder||shop||type||id||a", 5);
        usage.put("app||bank||cart||a", 100);
        assert!(usage.exceeds("app||shop||other||b", 6, 20));
        assert!(!usage.exceeds("app||shop||other||b", 5, 20));
        assert!(
            !usage.exceeds("app||shop||cart||a", 15, 20),
            "in the place of the old"
        );
        assert!(
            !usage.exceeds("app||shop||cart||a", 10, 1),
            "no more than before"
        );
        usage.put("app||shop||cart||a", 20);
        usage.delete("actorreminder||shop||type||id||a");
        usage.delete("app||shop||cart||unknown");
        assert!(!usage.exceeds("app||shop||other||b", 1, 21));
        usage.delete("app||shop||cart||a");
        assert_eq!(usage.namespaces.len(), 1);
    }
}
