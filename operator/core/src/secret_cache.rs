//! Decides when the operator reads a Secret from the API server.
//!
//! A Secret is read when it is first requested, and again only when a watch reports a new resource
//! version. While reads fail, the last known state stays in use. The cache holds only requested
//! Secrets. Times are measured from an arbitrary fixed origin.

mod fair_queue;

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use jiff::Timestamp;
use trilby_model::NamespacedName;

use crate::secrets::Secret;
use fair_queue::FairQueue;

/// How long the API server must keep refusing a request before the refusal counts as a missing
/// permission. An API server that starts or has lost its authorizer also returns 403.
pub const FORBIDDEN_TIME: Duration = Duration::from_secs(90);

/// How long the values of a Secret stay in the cache after they were last requested.
pub const RETENTION: Duration = Duration::from_mins(3);

/// How long the keys of a Secret stay in the cache. Pod templates request them every five minutes.
const KEY_RETENTION: Duration = Duration::from_mins(15);

/// How long readers wait for the new version of a changed Secret before they use the previous one.
/// Users often change a Secret and its Component together.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(2);

/// Minimum and maximum delay before a failed read is repeated.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(30)];

/// The name of a Secret, and how much of the Secret is cached.
pub type SecretKey = (NamespacedName, Detail);

/// How much of a Secret is cached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Detail {
    /// Only the keys, with empty values.
    Keys,
    /// The keys and their values.
    Values,
}

/// The order in which requested Secrets are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// A sidecar or a user is waiting.
    Urgent,
    /// The Secret is read when no urgent read is left.
    Background,
}

/// What the operator knows about a Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretState {
    /// The Secret exists.
    Found(Secret),
    /// The Secret does not exist.
    Missing,
    /// The operator has never been allowed to read the Secret.
    Forbidden,
}

/// The outcome of one read from the API server.
#[derive(Clone, Debug)]
pub enum ReadOutcome {
    /// The Secret exists and has this resource version.
    Found(Secret, Box<str>),
    /// The Secret does not exist.
    Missing,
    /// The API server returned 403.
    Refused,
    /// The request failed for any other reason.
    Failed,
}

/// The requested Secrets, and the schedule for reading them.
#[derive(Debug, Default)]
pub struct SecretCache {
    entries: HashMap<SecretKey, Entry>,
    /// The queues may hold outdated keys. A key counts only if its entry names the queue.
    urgent: FairQueue,
    background: FairQueue,
    retries: BTreeSet<(Duration, SecretKey)>,
}

#[derive(Debug, Default)]
struct Entry {
    state: Option<SecretState>,
    /// The resource version of the Secret, if it was found.
    version: Option<Box<str>>,
    read: Read,
    requested: Duration,
    /// When the newest resource that refers to the Secret became available.
    referenced: Option<Timestamp>,
    /// Since when the Secret may have a version that has not been read yet.
    changed: Option<Duration>,
    /// When the current series of failed reads began.
    failing: Option<Duration>,
    /// When the current series of refused reads began.
    refused: Option<Duration>,
}

/// The progress of an entry's next read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Read {
    #[default]
    Idle,
    Retrying,
    Queued(Priority),
    Running,
    /// The Secret changed while the read was running, so the response may be outdated.
    Overtaken,
}

// === impl SecretCache ===

impl SecretCache {
    /// Adds a Secret to the cache, or extends its retention.
    ///
    /// `referenced` is the time since which the resource that needs the Secret has been available.
    /// A newer resource causes one more read. Its Secret may have changed with it, and the watch of
    /// Secrets can lag behind the watch of the resource.
    pub fn request(
        &mut self,
        key: &SecretKey,
        priority: Priority,
        referenced: Option<Timestamp>,
        now: Duration,
    ) {
        let entry = self.entries.entry(key.clone()).or_default();
        entry.requested = now;
        let is_newer = referenced > entry.referenced;
        entry.referenced = entry.referenced.max(referenced);
        if is_newer && (entry.state.is_some() || entry.read == Read::Running) {
            self.invalidate(key, now);
        } else if entry.state.is_none() && entry.failing.is_none() {
            self.enqueue(key, priority);
        }
    }

    /// Returns true if the Secret has been requested and not evicted since.
    pub fn contains(&self, key: &SecretKey) -> bool {
        self.entries.contains_key(key)
    }

    /// Returns the last known state of a Secret, or `None` if no read has succeeded yet.
    pub fn state(&self, key: &SecretKey) -> Option<&SecretState> {
        self.entries.get(key)?.state.as_ref()
    }

    /// Returns how long a reader should wait for a newer state of a changed Secret.
    pub fn change_timeout(&self, key: &SecretKey, now: Duration) -> Duration {
        let changed = self.entries.get(key).and_then(|entry| entry.changed);
        changed.map_or(Duration::ZERO, |at| {
            (at + CHANGE_TIMEOUT).saturating_sub(now)
        })
    }

    /// Records a watch event. `version` is `None` if the Secret was deleted.
    pub fn observe(&mut self, name: &NamespacedName, version: Option<&str>, now: Duration) {
        for detail in [Detail::Keys, Detail::Values] {
            self.compare(&(name.clone(), detail), version, now);
        }
    }

    /// Records a complete list of the Secrets, given as resource versions by name.
    pub fn observe_all(&mut self, versions: &HashMap<NamespacedName, Box<str>>, now: Duration) {
        for key in self.keys() {
            self.compare(&key, versions.get(&key.0).map(Box::as_ref), now);
        }
    }

    /// Queues a read of every Secret. This replaces the watch if the operator may not watch.
    pub fn refresh_all(&mut self) {
        for key in self.keys() {
            self.enqueue(&key, Priority::Background);
        }
    }

    /// Returns the next Secret to read. The caller must pass the outcome to [`Self::finish_read`].
    pub fn start_read(&mut self, now: Duration) -> Option<SecretKey> {
        self.enqueue_retries(now);
        loop {
            let (key, priority) = match self.urgent.pop() {
                Some(key) => (key, Priority::Urgent),
                None => (self.background.pop()?, Priority::Background),
            };
            let entry = self.entries.get_mut(&key);
            if let Some(entry) = entry.filter(|entry| entry.read == Read::Queued(priority)) {
                entry.read = Read::Running;
                return Some(key);
            }
        }
    }

    /// Returns the time at which the next failed read is repeated.
    pub fn next_retry(&self) -> Option<Duration> {
        self.retries.first().map(|(at, _)| *at)
    }

    /// Records the outcome of a read. Returns true if the state of the Secret changed.
    pub fn finish_read(&mut self, key: &SecretKey, outcome: ReadOutcome, now: Duration) -> bool {
        let Some(entry) = self.entries.get_mut(key) else {
            return false;
        };
        let before = entry.state.clone();
        let is_overtaken = std::mem::take(&mut entry.read) == Read::Overtaken;
        entry.record(outcome, key.1, now);
        let has_changed = entry.state != before;
        if let Some(since) = entry.failing {
            // Waiting as long as the failures have lasted doubles the delay with each attempt.
            let [min, max] = RETRY_INTERVALS;
            let delay = now.saturating_sub(since).clamp(min, max);
            entry.read = Read::Retrying;
            self.retries.insert((now + delay, key.clone()));
        } else if is_overtaken {
            self.enqueue(key, Priority::Urgent);
        } else {
            entry.changed = None;
        }
        has_changed
    }

    /// Removes the Secrets that have not been requested recently, and cancels their queued reads.
    pub fn evict(&mut self, now: Duration) {
        self.entries.retain(|(_, detail), entry| {
            let retention = match detail {
                Detail::Keys => KEY_RETENTION,
                Detail::Values => RETENTION,
            };
            let is_running = matches!(entry.read, Read::Running | Read::Overtaken);
            is_running || now.saturating_sub(entry.requested) < retention
        });
        let is_cached = |key: &SecretKey| self.entries.contains_key(key);
        self.urgent.retain(is_cached);
        self.background.retain(is_cached);
        self.retries.retain(|(_, key)| is_cached(key));
    }

    fn keys(&self) -> Vec<SecretKey> {
        self.entries.keys().cloned().collect()
    }

    /// Invalidates a cached Secret that may not have the observed resource version.
    fn compare(&mut self, key: &SecretKey, version: Option<&str>, now: Duration) {
        let Some(entry) = self.entries.get(key) else {
            return;
        };
        // An empty version says nothing about the content.
        let is_same = entry.version.as_deref() == version && version != Some("");
        if entry.read == Read::Running || (entry.state.is_some() && !is_same) {
            self.invalidate(key, now);
        }
    }

    /// Makes readers wait for a read that starts after `now`.
    fn invalidate(&mut self, key: &SecretKey, now: Duration) {
        if let Some(entry) = self.entries.get_mut(key) {
            entry.changed.get_or_insert(now);
            if entry.read == Read::Running {
                entry.read = Read::Overtaken;
            }
        }
        self.enqueue(key, Priority::Urgent);
    }

    /// Queues a read, unless one is running or already queued with the same or a higher priority.
    fn enqueue(&mut self, key: &SecretKey, priority: Priority) {
        let Some(entry) = self.entries.get_mut(key) else {
            return;
        };
        let queue = match (entry.read, priority) {
            (Read::Idle, Priority::Background) => &mut self.background,
            (
                Read::Idle | Read::Retrying | Read::Queued(Priority::Background),
                Priority::Urgent,
            ) => &mut self.urgent,
            _ => return,
        };
        entry.read = Read::Queued(priority);
        queue.push(key.clone());
    }

    fn enqueue_retries(&mut self, now: Duration) {
        while self.next_retry().is_some_and(|at| at <= now)
            && let Some((_, key)) = self.retries.pop_first()
        {
            let entry = self.entries.get_mut(&key);
            if let Some(entry) = entry.filter(|entry| entry.read == Read::Retrying) {
                entry.read = Read::Queued(Priority::Background);
                self.background.push(key);
            }
        }
    }
}

// === impl Entry ===

impl Entry {
    fn record(&mut self, outcome: ReadOutcome, detail: Detail, now: Duration) {
        let (state, version) = match outcome {
            ReadOutcome::Found(secret, version) if detail == Detail::Keys => {
                (SecretState::Found(secret.without_values()), Some(version))
            }
            ReadOutcome::Found(secret, version) => (SecretState::Found(secret), Some(version)),
            ReadOutcome::Missing => (SecretState::Missing, None),
            ReadOutcome::Refused => return self.record_refusal(now),
            ReadOutcome::Failed => {
                self.failing.get_or_insert(now);
                self.refused = None;
                return;
            }
        };
        self.state = Some(state);
        self.version = version;
        self.failing = None;
        self.refused = None;
    }

    fn record_refusal(&mut self, now: Duration) {
        self.failing.get_or_insert(now);
        if now.saturating_sub(*self.refused.get_or_insert(now)) >= FORBIDDEN_TIME {
            // A known state stays in use, however long the API server refuses requests.
            self.state.get_or_insert(SecretState::Forbidden);
        }
    }
}

#[cfg(test)]
mod tests;
