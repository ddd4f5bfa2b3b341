//! An in-memory model of the etcd features that the scheduler uses.

use std::collections::BTreeMap;

use prost::Message;
use trilby_scheduler_core::{
    StoredCounter, StoredJob, Write, WriteResult, engine::Change, etcd::keys::LEADERSHIP,
    etcd::membership::LeadershipKey, etcd::membership::Step, record::Counter,
};

use crate::simulation::Millis;

/// TTL of the lease on a leadership key.
pub(crate) const LEASE: Millis = 10_000;

#[derive(Default)]
pub(crate) struct Store {
    revision: i64,
    jobs: BTreeMap<String, (i64, Vec<u8>)>,
    counters: BTreeMap<String, StoredCounter>,
    /// The changes to jobs, in order, for watches. `None` is a deletion.
    pub(crate) log: Vec<(String, Option<StoredJob>)>,
    /// The leadership keys. Each has a value, the replica process that holds the lease, and the
    /// lease's expiration time.
    leadership: BTreeMap<String, (Vec<u8>, u32, Millis)>,
}

impl Store {
    /// Stores a job, and returns the new revision.
    pub(crate) fn put(&mut self, name: &str, value: Vec<u8>) -> i64 {
        self.revision += 1;
        self.jobs.insert(name.to_owned(), (self.revision, value));
        self.log.push((name.to_owned(), self.job(name)));
        self.revision
    }

    pub(crate) fn delete(&mut self, name: &str) {
        self.counters.remove(name);
        if self.jobs.remove(name).is_some() {
            self.revision += 1;
            self.log.push((name.to_owned(), None));
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    pub(crate) fn first(&self) -> Option<String> {
        self.jobs.keys().next().cloned()
    }

    pub(crate) fn load(&self) -> Vec<StoredJob> {
        self.jobs.keys().filter_map(|name| self.job(name)).collect()
    }

    fn job(&self, name: &str) -> Option<StoredJob> {
        let (revision, value) = self.jobs.get(name)?.clone();
        Some(StoredJob {
            name: name.to_owned(),
            revision,
            value,
            counter: self.counters.get(name).cloned(),
        })
    }

    pub(crate) fn write(&mut self, write: &Write) -> WriteResult {
        let name = &*write.version.name;
        let found = self.jobs.get(name).map(|(revision, _)| *revision);
        if found != Some(write.version.revision) {
            return WriteResult::JobModified;
        }
        match write.change {
            Change::Count {
                counter, replaces, ..
            } => {
                let stored = self.counters.get(name);
                if stored.map_or(0, |stored| stored.revision) != replaces {
                    return WriteResult::CounterModified(stored.cloned());
                }
                self.put_counter(name, counter);
            }
            Change::Finish => self.delete(name),
        }
        let revision = self.revision;
        WriteResult::Applied { revision }
    }

    fn put_counter(&mut self, name: &str, new: Counter) {
        self.revision += 1;
        let stored = StoredCounter {
            revision: self.revision,
            value: new.encode_to_vec(),
        };
        let old = self.counters.insert(name.to_owned(), stored);
        let old = old.map(|old| Counter::decode(&*old.value).expect("a counter"));
        if let Some(old) = old.filter(|old| old.job_partition_id == new.job_partition_id) {
            let is_forward = (new.count, new.attempts) >= (old.count, old.attempts);
            assert!(
                is_forward,
                "the counter of {name} moved backward from {old:?} to {new:?}"
            );
        }
    }

    pub(crate) fn replicas(&self) -> Vec<LeadershipKey> {
        let found = self.leadership.iter();
        let keys = found.map(|(key, (value, ..))| LeadershipKey {
            key: key.clone(),
            value: value.clone(),
        });
        keys.collect()
    }

    /// Applies a replica's change to its leadership key, unless the change is based on a stale
    /// read. Returns true if the change was applied.
    pub(crate) fn step(&mut self, now: Millis, key: &str, owner: u32, step: Step) -> bool {
        let found = self.leadership.get(key).map(|(value, ..)| value);
        let value = match step {
            Step::Join(value) if found.is_none() => value,
            Step::Update { previous, value } if found == Some(&previous) => value,
            _ => return false,
        };
        self.leadership
            .insert(key.to_owned(), (value, owner, now + LEASE));
        true
    }

    /// Renews a lease. Returns true if `owner` still held it.
    pub(crate) fn keep_alive(&mut self, now: Millis, key: &str, owner: u32) -> bool {
        let found = self.leadership.get_mut(key);
        let own = found.filter(|(_, found, _)| *found == owner);
        own.map(|(.., expires_at)| *expires_at = now + LEASE)
            .is_some()
    }

    pub(crate) fn is_leased(&self, now: Millis, key: &str, owner: u32) -> bool {
        let found = self.leadership.get(key);
        found.is_some_and(|(_, found, expires_at)| *found == owner && *expires_at > now)
    }

    pub(crate) fn revoke(&mut self, id: usize) {
        self.leadership.remove(&format!("{LEADERSHIP}{id}"));
    }

    /// Removes the keys whose leases have expired. Returns true if there were any.
    pub(crate) fn expire(&mut self, now: Millis) -> bool {
        let before = self.leadership.len();
        self.leadership
            .retain(|_, (.., expires_at)| *expires_at > now);
        self.leadership.len() < before
    }
}
