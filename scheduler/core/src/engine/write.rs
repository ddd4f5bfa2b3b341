//! The changes to jobs that the engine asks its caller to store.

use std::sync::Arc;

use jiff::Timestamp;

use crate::record::Counter;

/// One version of a job. Several jobs may have the same revision, if `dapr scheduler import` wrote
/// them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version {
    /// The modification revision of the job's key.
    pub revision: i64,
    /// The composed name of the job.
    pub name: Arc<str>,
}

/// A change to one job that must be stored atomically.
///
/// The caller must either report the result to [`Engine::written`](super::Engine::written) or drop the engine.
#[derive(Clone, Debug, PartialEq)]
pub struct Write {
    /// The job's name and modification revision. The change is stored only if the job still has
    /// this revision.
    pub version: Version,
    /// The change to store.
    pub change: Change,
}

/// The kind of change that a [`Write`] makes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Change {
    /// Writes the job's counter, if neither the job nor the counter has been modified.
    Count {
        /// The new counter.
        counter: Counter,
        /// The modification revision that the counter's key must have; 0 if it must not exist.
        replaces: i64,
        /// The job's next place in a store that orders its jobs by due time. It is not before the
        /// time of the next delivery.
        due: Timestamp,
    },
    /// Deletes the job and its counter, if the job has not been modified.
    Finish,
}
