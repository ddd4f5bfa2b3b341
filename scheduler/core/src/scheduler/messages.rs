//! The inputs and outputs of the [`Scheduler`](super::Scheduler).

use jiff::{SignedDuration, Timestamp};

use super::explanation::Explanation;
use crate::{
    engine::{JobError, StoredJob, Trigger, Write, WriteResult},
    horizon::{IndexedJob, Limits, Page, Position, QueueId, Read},
    job::Outcome,
    partition::Quorum,
    streams::{GateMetric, StreamId, Subscription, SubscriptionError, TargetType},
};

/// The way in which replicas own jobs. It depends on the job store, and never changes while a
/// replica runs.
#[derive(Clone, Copy, Debug)]
pub enum Ownership {
    /// Each replica owns one partition of the jobs, and holds all of those jobs in memory. The store
    /// reports [`PartitionEvent`]s.
    Partitioned,
    /// One elected replica owns all jobs, and holds only those within its [horizon](crate::horizon)
    /// in memory. The store reports [`LeaderEvent`]s, and executes each [`Command::Read`].
    Leader(Limits),
}

/// An input that the caller reports to the [`Scheduler`](super::Scheduler).
#[derive(Clone, Debug)]
pub enum Event {
    /// The lease of this replica was granted or renewed.
    ///
    /// No job fires at or after `until`. This also protects against a frozen process, which may not
    /// know that other replicas have taken over its jobs.
    Leased {
        /// Expiration time of the lease, measured from when the request was sent.
        until: Timestamp,
    },
    /// An event that is valid only with [`Ownership::Partitioned`].
    Partition(PartitionEvent),
    /// An event that is valid only with [`Ownership::Leader`].
    Leader(LeaderEvent),
    /// A job was deleted from the store, or now belongs to another replica.
    Deleted {
        /// The composed name of the job.
        name: String,
    },
    /// A [`Command::Write`] has completed.
    Written {
        /// The completed write.
        write: Write,
        /// The result of the write.
        result: WriteResult,
    },
    /// A stream was opened, and its first message was authorized.
    Opened {
        /// The new stream.
        stream: StreamId,
        /// The subscription from the stream's first message.
        subscription: Subscription,
    },
    /// A stream has responded to a delivery.
    Acknowledged {
        /// The stream that responded.
        stream: StreamId,
        /// The delivery ID from [`Command::Send`].
        id: u64,
        /// The stream's response, or [`Outcome::Undeliverable`] if the caller did not send the job.
        outcome: Outcome,
    },
    /// A stream was closed while its sidecar was reachable.
    Closed {
        /// The closed stream.
        stream: StreamId,
    },
    /// A stream was closed because its sidecar is unreachable.
    Lost {
        /// The lost stream.
        stream: StreamId,
    },
}

/// A report of a store whose jobs are partitioned among the replicas.
#[derive(Clone, Debug)]
pub enum PartitionEvent {
    /// A quorum was reached. The caller must report each stored job as a [`Self::Put`], and then
    /// send [`Self::Loaded`]. Each job can fire as soon as it has been reported.
    Quorum {
        /// The replicas and this replica's partition.
        quorum: Quorum,
        /// The revision of the store after all replicas had stopped firing. No replica has sent a job
        /// with a later revision.
        revision: i64,
    },
    /// The quorum was lost or has changed. Firing stops, but streams stay open.
    QuorumLost,
    /// A job was loaded, created or changed. Jobs of other replicas are ignored.
    Put(StoredJob),
    /// The load is complete: the caller has reported all stored jobs.
    Loaded,
    /// A restore began or ended. The value is the ID of the unfinished restore, if there is one. The
    /// caller must report a restore before it reports any of the restore's jobs.
    Restore(Option<u64>),
}

/// A report of a store whose jobs all belong to one leader.
#[derive(Clone, Debug)]
pub enum LeaderEvent {
    /// This replica became the leader. The caller must report each later write as a
    /// [`Self::Indexed`] or an [`Event::Deleted`].
    Elected {
        /// True if the store has never had a leader.
        is_first: bool,
    },
    /// This replica is no longer the leader. Firing stops, but streams stay open. The caller must
    /// not answer earlier reads.
    Resigned,
    /// The leader has created or replaced a job.
    Indexed(IndexedJob),
    /// The store has executed a [`Read`] or has deferred it, and can take another one.
    ReadTaken,
    /// The response to [`Read::Queues`], or a part of it: each queue, with the position of its first
    /// job.
    Queues(Vec<(QueueId, Position)>),
    /// The response to [`Read::Page`].
    Page(Page),
    /// A restore began or ended. The store itself hides the jobs of an unfinished restore.
    RestoreChanged,
}

/// An action that the caller must perform for the [`Scheduler`](super::Scheduler).
#[derive(Clone, Debug)]
pub enum Command {
    /// Write to the store, and report the result as [`Event::Written`]. Writes for different jobs
    /// may share a transaction and may be executed in any order.
    Write(Write),
    /// Read from the store. Only a leader issues this command.
    Read(Read),
    /// Send a job to a stream.
    Send {
        /// The destination stream.
        stream: StreamId,
        /// The delivery ID that the stream uses in its acknowledgment.
        id: u64,
        /// The job to send.
        trigger: Trigger,
    },
    /// Reject a stream. The scheduler keeps no state for it.
    Reject {
        /// The stream to reject.
        stream: StreamId,
        /// The reason for the rejection.
        error: SubscriptionError,
    },
    /// Report a stored job that cannot be scheduled. It stays in the store and is not fired.
    Skip {
        /// The composed name of the job.
        name: String,
        /// The reason why the job cannot be scheduled.
        error: JobError,
    },
    /// Record a completed delivery in the metrics.
    Count {
        /// Whether the delivery was an app's job or an actor reminder.
        target: TargetType,
        /// The result of the delivery.
        outcome: Outcome,
        /// Time since the job was handed to the streams, including any wait caused by a concurrency
        /// limit.
        latency: SignedDuration,
    },
    /// Update a metric of a concurrency limit.
    Gate(GateMetric),
    /// Log a decision about a job. See [`Scheduler::explain`](super::Scheduler::explain).
    Explain(Box<Explanation>),
}

impl From<PartitionEvent> for Event {
    fn from(event: PartitionEvent) -> Self {
        Self::Partition(event)
    }
}

impl From<LeaderEvent> for Event {
    fn from(event: LeaderEvent) -> Self {
        Self::Leader(event)
    }
}
