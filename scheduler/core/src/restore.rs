//! Marks the jobs of a restore, so that they do not fire until the restore has finished.
//!
//! The store records only the last [`Restore`]. Each restored job carries that restore's ID. Until
//! the restore has finished, its jobs are *held*: they do not fire, and do not exist for apps. All
//! other jobs keep firing, including those in the same namespace.

pub mod plan;
pub mod workflow;

use prost::Message;

/// The last restore, as the store records it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Restore {
    /// A random number. It differs even if the same backup is restored twice.
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    /// Text that identifies the backup and the selected namespaces.
    #[prost(string, tag = "2")]
    pub source: String,
    /// True if the restore's jobs are being deleted. The store then accepts no more of them.
    #[prost(bool, tag = "3")]
    pub is_aborted: bool,
    /// True if the restore deletes and overwrites existing jobs.
    #[prost(bool, tag = "4")]
    pub is_replacing: bool,
    /// The time at which the restore released its jobs, in Unix seconds.
    #[prost(int64, optional, tag = "5")]
    pub finished_at: Option<i64>,
}

/// The field that a restore adds to a [`crate::record::Job`]. Dapr's scheduler ignores it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct Restored {
    #[prost(fixed64, optional, tag = "1000")]
    id: Option<u64>,
}

// === impl Restore ===

impl Restore {
    /// Returns true while the restore stores or deletes its jobs, which are then held.
    pub fn is_unfinished(&self) -> bool {
        self.is_aborted || self.finished_at.is_none()
    }

    /// Returns the ID that marks the held jobs, or `None` if the restore has finished.
    pub fn held_id(&self) -> Option<u64> {
        self.is_unfinished().then_some(self.id)
    }

    /// Marks an encoded job as a part of this restore.
    pub fn mark(&self, record: &mut Vec<u8>) {
        // Appending keeps fields that this release does not know. If a field occurs twice, the last
        // value applies.
        record.extend(Restored { id: Some(self.id) }.encode_to_vec());
    }

    /// Returns true if this restore has stored the encoded job.
    pub fn includes(&self, record: &[u8]) -> bool {
        id_of(record) == Some(self.id)
    }

    /// Returns true if this restore holds the encoded job.
    pub fn holds(&self, record: &[u8]) -> bool {
        self.is_unfinished() && self.includes(record)
    }
}

/// Returns the ID of the last restore that has stored the encoded job.
pub fn id_of(record: &[u8]) -> Option<u64> {
    Restored::decode(record).ok()?.id
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Job;

    #[test]
    fn a_job_belongs_only_to_its_last_restore_and_is_otherwise_unchanged() {
        let job = Job {
            partition_id: 7,
            ..Job::default()
        };
        let [first, second] = [1, 2].map(|id| Restore {
            id,
            ..Restore::default()
        });
        let mut record = job.encode_to_vec();
        assert!(!first.includes(&record));
        first.mark(&mut record);
        second.mark(&mut record);
        assert!(second.includes(&record) && !first.includes(&record));
        assert_eq!(Job::decode(&*record), Ok(job));
    }
}
