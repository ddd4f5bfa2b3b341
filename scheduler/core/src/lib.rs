//! The scheduler's logic: when jobs fire, which replica owns them, and which stream receives them.
//!
//! ```text
//!  jobs and counters as stored ──►  [Engine]: due queue, staging ──► write a counter, delete a job
//!  the time, its deadline              │  ▲
//!                              a due job  its outcome
//!                                      ▼  │
//!  stream opened, ack, closed ──►  [Streams]: routes, gates ──────► send a job to a stream
//! ```
//!
//! The job store determines the [`Ownership`] of the jobs. Either each replica holds one partition
//! of the jobs in memory, or one leader ([`election`]) holds only the jobs that are due soon
//! ([`horizon`]).
//!
//! This is a *core* crate: it performs no I/O, reads no clock and generates no random numbers. The
//! *shell* (the `trilby-scheduler` crate) does all of that. The shell uses only [`Scheduler`],
//! which combines the engine and the streams.
//!
//! The stored messages are byte for byte the same as those of Dapr's scheduler (see [`record`]).

pub mod backlog;
pub mod clock;
pub mod commit_queue;
pub mod election;
pub mod engine;
pub mod etcd;
pub mod horizon;
pub mod job;
mod load;
pub mod name;
mod partition;
mod priority;
mod progress_queue;
pub mod record;
pub mod restore;
pub mod retention;
pub mod schedule;
pub mod scheduler;
pub mod streams;
pub mod usage;

pub use engine::{Engine, StoredCounter, StoredJob, Trigger, Version, Write, WriteResult};
pub use job::Outcome;
pub use load::Load;
pub use partition::{Partition, Quorum, partition_id};
pub use priority::Priority;
pub use record::{JobMetadata, Spec};
pub use restore::Restore;
pub use scheduler::{Command, Event, LeaderEvent, Ownership, PartitionEvent, Scheduler};
pub use streams::{StreamId, Streams, Subscription};
pub use usage::Usage;
