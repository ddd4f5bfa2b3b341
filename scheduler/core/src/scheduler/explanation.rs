//! Describes each decision about a job, for the debug log.

use std::fmt;

use crate::{
    engine::{Change, Snapshot, WriteResult},
    streams::StreamId,
};

/// A decision about one job, and its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// The composed name of the job.
    pub job: String,
    /// The decision.
    pub decision: Decision,
    /// The state of the job afterward, or `None` if the job is not in memory.
    pub snapshot: Option<Snapshot>,
}

/// What the scheduler has done with a job, and why. It is displayed as a log message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The store has reported a new or an existing job.
    Loaded,
    /// The job was deleted, or has moved to another replica.
    Removed,
    /// The leader dropped the job from memory, and reads it again when it is needed.
    Deferred,
    /// No stream accepts the job.
    NoStream,
    /// The job is due, but a concurrency limit is reached.
    Throttled,
    /// The job belongs to a workflow, and waits because daprd may have canceled a running step.
    Paused,
    /// The job is an activity or a child workflow, and the step that started it has not succeeded.
    AwaitsStep,
    /// The job reports an event to a workflow, which has enough other steps to run.
    AwaitsTurn,
    /// The stream reported success.
    Succeeded(StreamId),
    /// The stream reported a failure, and the job is retried.
    Retried(StreamId),
    /// The stream reported a failure, and the failure policy allows no further retry.
    GaveUp(StreamId),
    /// The stream closed before it acknowledged the job, which it may not have received.
    StreamClosed(StreamId),
    /// The job was due, but the replica could no longer fire it.
    Withheld,
    /// A delivery completed after its job was overwritten, deleted or moved to another replica.
    Obsolete,
    /// The progress of the job is stored, so the completed tick is not repeated.
    ProgressStored,
    /// The job had no ticks left, and is deleted from the store.
    Finished,
    /// The progress was not stored, because the job was overwritten or deleted.
    JobModified,
    /// The progress was not stored, because another write has changed it.
    ProgressModified,
}

impl Decision {
    pub(super) fn after_write(change: Change, result: &WriteResult) -> Self {
        match (change, result) {
            (Change::Count { .. }, WriteResult::Applied { .. }) => Self::ProgressStored,
            (Change::Finish, WriteResult::Applied { .. }) => Self::Finished,
            (_, WriteResult::JobModified) => Self::JobModified,
            (_, WriteResult::CounterModified(_)) => Self::ProgressModified,
        }
    }

    /// Returns the stream that has caused this decision, if any.
    pub fn stream(self) -> Option<StreamId> {
        match self {
            Self::Succeeded(stream)
            | Self::Retried(stream)
            | Self::GaveUp(stream)
            | Self::StreamClosed(stream) => Some(stream),
            _ => None,
        }
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Loaded => "loaded job",
            Self::Removed => "removed job that was deleted or moved to another replica",
            Self::Deferred => "left job in the store until it is needed",
            Self::NoStream => "job waits, because no connected sidecar accepts it",
            Self::Throttled => "job waits for a concurrency limit",
            Self::Paused => "workflow waits for the app to finish canceled steps",
            Self::AwaitsStep => "job waits until its workflow has saved the step that started it",
            Self::AwaitsTurn => "job waits for the other steps of its workflow",
            Self::Succeeded(_) => "job succeeded",
            Self::Retried(_) => "job failed; retrying",
            Self::GaveUp(_) => "job failed and has no retries left",
            Self::StreamClosed(_) => "stream closed before job was acknowledged",
            Self::Withheld => "withheld job, because this replica may no longer fire it",
            Self::Obsolete => "dropped delivery of job that was overwritten, deleted or moved",
            Self::ProgressStored => "stored progress of job",
            Self::Finished => "deleted finished job",
            Self::JobModified => "discarded progress of job that was overwritten or deleted",
            Self::ProgressModified => "found other progress of job in the store",
        })
    }
}
