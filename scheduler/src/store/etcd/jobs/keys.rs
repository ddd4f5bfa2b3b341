//! Converts between the names of jobs and their etcd keys.

use trilby_proto::etcd::KeyValue;
use trilby_scheduler_core::{
    StoredCounter, StoredJob,
    etcd::keys::{COUNTERS, JOBS},
};

/// Returns the key of a job's record.
pub(super) fn job_key(name: &str) -> String {
    format!("{JOBS}{name}")
}

/// Returns the key of a job's counter, which stores the job's progress.
pub(super) fn counter_key(name: &str) -> String {
    format!("{COUNTERS}{name}")
}

/// Returns the key of `found` without `prefix`. Returns an empty name if the key is not UTF-8. No
/// scheduler writes such a key, and the empty name matches no job metadata.
pub(super) fn name<'k>(found: &'k KeyValue, prefix: &str) -> &'k str {
    let key = std::str::from_utf8(&found.key).unwrap_or_default();
    key.strip_prefix(prefix).unwrap_or_default()
}

pub(super) fn stored_job(job: KeyValue, counter: Option<KeyValue>) -> StoredJob {
    StoredJob {
        name: name(&job, JOBS).to_owned(),
        revision: job.mod_revision,
        value: job.value.into(),
        counter: counter.map(stored_counter),
    }
}

pub(super) fn stored_counter(counter: KeyValue) -> StoredCounter {
    StoredCounter {
        revision: counter.mod_revision,
        value: counter.value.into(),
    }
}
