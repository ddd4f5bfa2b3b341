//! Decides when the operator reads a Secret from the API server.
//!
//! A Secret is read when it is first requested, and again only when a watch reports a new resource
//! version. While reads fail, the last known state stays in use. The cache holds only requested
//! Secrets. Times are measured from an arbitrary fixed origin.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::Duration;

use trilby_model::NamespacedName;

use crate::secrets::Secret;

/// How long the API server must keep refusing a request before the refusal counts as a missing
/// permission. An API server that starts or has lost its authorizer also returns 403.
pub const FORBIDDEN_TIME: Duration = Duration::from_secs(90);

/// How long a Secret stays in the cache after it was last requested.
pub const RETENTION: Duration = Duration::from_mins(15);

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
    urgent: VecDeque<SecretKey>,
    scheduled: BTreeSet<(Duration, SecretKey)>,
}

#[derive(Debug, Default)]
struct Entry {
    state: Option<SecretState>,
    /// The resource version of the Secret, if it was found.
    version: Option<Box<str>>,
    read: Read,
    requested: Duration,
    /// When a watch first reported a change that has not been read yet.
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
    Scheduled(Duration),
    Urgent,
    Running,
    /// The Secret changed while the read was running, so the response may be outdated.
    Overtaken,
}

// === impl SecretCache ===

impl SecretCache {
    /// Adds a Secret to the cache, or extends its retention.
    pub fn request(&mut self, key: &SecretKey, priority: Priority, now: Duration) {
        let entry = self.entries.entry(key.clone()).or_default();
        entry.requested = now;
        if entry.state.is_none() && entry.failing.is_none() {
            self.schedule(key, priority, now);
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

    /// Schedules a read of every Secret. This replaces the watch if the operator may not watch.
    pub fn refresh_all(&mut self, now: Duration) {
        for key in self.keys() {
            self.schedule(&key, Priority::Background, now);
        }
    }

    /// Returns the next Secret to read. The caller must pass the outcome to [`Self::finish_read`].
    pub fn start_read(&mut self, now: Duration) -> Option<SecretKey> {
        let key = match self.urgent.pop_front() {
            Some(key) => key,
            None if self.next_read()? <= now => self.scheduled.pop_first()?.1,
            None => return None,
        };
        self.entries.get_mut(&key)?.read = Read::Running;
        Some(key)
    }

    /// Returns the time of the earliest scheduled read.
    pub fn next_read(&self) -> Option<Duration> {
        self.scheduled.first().map(|(at, _)| *at)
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
            self.schedule(key, Priority::Background, now + delay);
        } else if is_overtaken {
            self.schedule(key, Priority::Urgent, now);
        } else {
            entry.changed = None;
        }
        has_changed
    }

    /// Removes the Secrets that have not been requested for [`RETENTION`].
    pub fn evict(&mut self, now: Duration) {
        self.entries.retain(|key, entry| match entry.read {
            _ if now.saturating_sub(entry.requested) < RETENTION => true,
            Read::Idle => false,
            Read::Scheduled(at) => !self.scheduled.remove(&(at, key.clone())),
            Read::Urgent | Read::Running | Read::Overtaken => true,
        });
    }

    fn keys(&self) -> Vec<SecretKey> {
        self.entries.keys().cloned().collect()
    }

    /// Schedules a read if the cached Secret does not have the observed resource version.
    fn compare(&mut self, key: &SecretKey, version: Option<&str>, now: Duration) {
        let Some(entry) = self.entries.get_mut(key) else {
            return;
        };
        // An empty version says nothing about the content.
        let is_same = entry.version.as_deref() == version && version != Some("");
        match entry.read {
            Read::Running => entry.read = Read::Overtaken,
            _ if is_same || entry.state.is_none() => return,
            _ => {}
        }
        entry.changed.get_or_insert(now);
        self.schedule(key, Priority::Urgent, now);
    }

    /// Queues a read, unless one is running or already queued with the same or a higher priority.
    fn schedule(&mut self, key: &SecretKey, priority: Priority, at: Duration) {
        let Some(entry) = self.entries.get_mut(key) else {
            return;
        };
        match (entry.read, priority) {
            (Read::Idle, Priority::Background) => {
                entry.read = Read::Scheduled(at);
                self.scheduled.insert((at, key.clone()));
            }
            (Read::Idle | Read::Scheduled(_), Priority::Urgent) => {
                if let Read::Scheduled(at) = std::mem::replace(&mut entry.read, Read::Urgent) {
                    self.scheduled.remove(&(at, key.clone()));
                }
                self.urgent.push_back(key.clone());
            }
            _ => {}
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
