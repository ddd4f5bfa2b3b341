//! Reads the jobs from etcd's database file, without etcd.
//!
//! An etcd that has had no quorum since it started serves no requests. Running it on a copy would
//! need free space and an intact write-ahead log. Reading the file needs neither, and changes
//! nothing. The buckets are those of etcd 3.5 and 3.6 (`server/mvcc/buckets`).

mod bolt;

use std::{collections::BTreeMap, io, path::Path};

use prost::Message;
use serde_json::Value;
use trilby_proto::{backup::v1::Job, etcd::KeyValue};
use trilby_scheduler_core::{
    Restore,
    etcd::keys::{COUNTERS, JOBS, RESTORE},
};

use self::bolt::{Bolt, Entry, Span, corrupt, field};
use super::Peer;

/// The size of a key in the bucket `key`, which encodes a revision. The key of a deletion has one
/// more byte (`server/mvcc/kvstore.go`).
const REVISION_BYTES: usize = 17;

/// The reason why the database cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error("etcd wrote to its database while it was read; run this command again")]
    Changed,
    #[error("failed to read etcd's database: {0}")]
    Corrupt(#[from] io::Error),
}

/// An open database. It holds the names of all jobs in memory, but not their data.
#[derive(Debug)]
pub(super) struct Database {
    bolt: Bolt,
    version: Version,
    index: Index,
}

/// Identifies a state of the keys. bbolt never overwrites the pages of a bucket that is unmodified.
#[derive(Debug, PartialEq, Eq)]
struct Version {
    keys: Span,
    /// The position of the last Raft entry that etcd has applied, as it is stored.
    applied: Option<Vec<u8>>,
}

/// The result of one pass over the database.
#[derive(Debug, Default)]
struct Index {
    revision: i64,
    /// The members, as etcd encodes them in JSON.
    members: Vec<Value>,
    jobs: BTreeMap<Box<str>, Positions>,
    restore: Option<Restore>,
}

/// The positions of the latest versions of a job's two keys. The default means that a key is
/// absent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Positions {
    record: Span,
    counter: Span,
}

// === impl Database ===

impl Database {
    /// Reads the whole database in the data directory `data`. Blocks the thread.
    pub(super) fn open(data: &Path) -> Result<Self, ReadError> {
        let bolt = Bolt::open(&data.join("member/snap/db"))?;
        let version = Version::read(&bolt)?;
        let index = Index::read(&bolt, version.keys);
        Ok(Self {
            index: version.verify(&bolt, index)?,
            bolt,
            version,
        })
    }

    pub(super) fn revision(&self) -> i64 {
        self.index.revision
    }

    /// Returns the names of the voting members. A member that has never started has an empty name.
    pub(super) fn voters(&self) -> Vec<String> {
        let name = |member: &Value| member["name"].as_str().unwrap_or_default().to_owned();
        self.voting_members().map(name).collect()
    }

    /// Returns true if `replica` is a voting member. A new learner does not know itself at all.
    pub(super) fn has_voter(&self, replica: &Peer) -> bool {
        self.voting_members()
            .any(|member| member["name"] == replica.name || member["peerURLs"][0] == replica.url)
    }

    /// Passes all jobs to `consume` in the order of their names, and returns its result. Omits the
    /// jobs of an unfinished restore. Blocks the thread.
    ///
    /// # Errors
    /// Fails if the jobs that `consume` has received are incomplete or unreliable.
    pub(super) fn read_jobs<T>(
        &self,
        consume: impl FnOnce(&mut dyn Iterator<Item = Job>) -> T,
    ) -> Result<T, ReadError> {
        let mut failure = None;
        let restore = self.index.restore.as_ref();
        let stored = self.index.jobs.iter();
        let mut jobs = stored
            .filter(|(_, positions)| positions.record != Span::default())
            .map(|(name, positions)| self.job(name, *positions))
            .map_while(|job| job.map_err(|error| failure = Some(error)).ok())
            .filter(|job| !restore.is_some_and(|restore| restore.holds(&job.record)));
        let consumed = consume(&mut jobs);
        self.version
            .verify(&self.bolt, failure.map_or(Ok(consumed), Err))
    }

    fn job(&self, name: &str, positions: Positions) -> io::Result<Job> {
        let value = |span| io::Result::Ok(KeyValue::decode(&*self.bolt.read(span)?)?.value.into());
        Ok(Job {
            name: name.to_owned(),
            record: value(positions.record)?,
            progress: value(positions.counter)?,
        })
    }

    fn voting_members(&self) -> impl Iterator<Item = &Value> {
        let members = self.index.members.iter();
        members.filter(|member| member["isLearner"] != true)
    }
}

// === impl Version ===

impl Version {
    fn read(bolt: &Bolt) -> io::Result<Self> {
        Ok(Self {
            keys: bolt.bucket("key")?,
            applied: metadata(bolt, "consistent_index")?,
        })
    }

    /// Returns the result of a read, unless the database has changed since this version. After a
    /// change, neither a value nor an error is reliable.
    fn verify<T>(&self, bolt: &Bolt, result: io::Result<T>) -> Result<T, ReadError> {
        if Self::read(bolt)? != *self {
            return Err(ReadError::Changed);
        }
        Ok(result?)
    }
}

// === impl Index ===

impl Index {
    fn read(bolt: &Bolt, keys: Span) -> io::Result<Self> {
        let mut index = Self::default();
        // A compaction can remove the latest revision if that revision is a deletion.
        if let Some(compacted) = metadata(bolt, "scheduledCompactRev")? {
            index.revision = i64::from_be_bytes(field(&compacted, 0)?);
        }
        bolt.visit(bolt.bucket("members")?, |member| {
            index.members.push(serde_json::from_slice(member.value)?);
            Ok(())
        })?;
        bolt.visit(keys, |change| index.apply(&change))?;
        Ok(index)
    }

    /// Applies one write or deletion from etcd's history.
    fn apply(&mut self, change: &Entry<'_>) -> io::Result<()> {
        let revision = i64::from_be_bytes(field(change.key, 0)?);
        let is_put = change.key.len() == REVISION_BYTES;
        let stored = KeyValue::decode(change.value)?;
        if stored.key.is_empty() || (is_put && stored.mod_revision != revision) {
            return Err(corrupt(format!("revision {revision} is invalid")));
        }
        self.revision = self.revision.max(revision);
        let span = if is_put { change.span } else { Span::default() };
        let key = std::str::from_utf8(&stored.key).unwrap_or_default();
        if let Some(name) = key.strip_prefix(JOBS) {
            self.update(name, |positions| positions.record = span);
        } else if let Some(name) = key.strip_prefix(COUNTERS) {
            self.update(name, |positions| positions.counter = span);
        } else if key == RESTORE {
            self.restore = if is_put {
                Restore::decode(stored.value).ok()
            } else {
                None
            };
        }
        Ok(())
    }

    fn update(&mut self, name: &str, change: impl FnOnce(&mut Positions)) {
        let positions = self.jobs.entry(name.into()).or_default();
        change(positions);
        if *positions == Positions::default() {
            self.jobs.remove(name);
        }
    }
}

/// Returns a value of the bucket `meta`.
fn metadata(bolt: &Bolt, key: &str) -> io::Result<Option<Vec<u8>>> {
    let span = bolt.find(bolt.bucket("meta")?, key)?;
    span.map(|span| bolt.read(span)).transpose()
}
