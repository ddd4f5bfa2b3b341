//! Marks the jobs of a restore, so that they do not fire until the restore has finished.
//!
//! The store records one unfinished [`Restore`] at most. Each restored job carries that restore's
//! ID. All other jobs keep firing, including those in the same namespace.

use prost::Message;

use crate::name;

/// An unfinished restore, as the store records it.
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
}

/// The field that a restore adds to a [`crate::record::Job`]. Dapr's scheduler ignores it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct Restored {
    #[prost(fixed64, optional, tag = "1000")]
    id: Option<u64>,
}

// === impl Restore ===

impl Restore {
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
}

/// Returns true if the job with this composed name is a step of a workflow that daprd carries out
/// even if the workflow has moved on: an activity, its result, or a termination.
///
/// daprd matches a result to its activity by a number that every new run of the workflow reuses
/// (`pkg/actors/targets/workflow/orchestrator/add.go`). Wake-ups do no harm, and timers name their
/// run.
pub fn is_workflow_step(composed: &str) -> bool {
    let plain = composed.rsplit("||").next().unwrap_or_default();
    let steps = ["run-activity", "activity-result-", "cascade-terminate"];
    name::is_workflow(composed) && steps.iter().any(|step| plain.starts_with(step))
}

/// Returns the ID of the last restore that has stored the encoded job.
pub(crate) fn id_of(record: &[u8]) -> Option<u64> {
    Restored::decode(record).ok()?.id
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::record::Job;

    #[rstest]
    #[case("dapr.internal.ns.app.activity||order::2::0||run-activity", true)]
    #[case("dapr.internal.ns.app.workflow||order||activity-result-abc", true)]
    #[case("dapr.internal.ns.app.workflow||order||timer-3", false)]
    #[case("cart||1||run-activity", false)]
    fn recognizes_the_steps_of_workflows(#[case] reminder: &str, #[case] expected: bool) {
        let composed = format!("actorreminder||ns||{reminder}");
        assert_eq!(is_workflow_step(&composed), expected);
    }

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
