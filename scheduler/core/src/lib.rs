//! The scheduler's logic: when jobs fire, which replica owns them, and which stream receives them.
//!
//! ```text
//!  jobs and counters as stored ──►  [Engine]: due queue, staging ──► write a counter, delete a job
//!  the time, its deadline              │  ▲
//!                              a due job  its outcome
//!                                      ▼  │
//!  stream opened, ack, closed ──►  [Streams]: routes, gates ──────► send a job to a stream
//!
//!  leadership keys ──► [Replica]: write its key, wait, or own a partition of the jobs
//! ```
//!
//! With a store that has one leader ([`election`]), the engine holds only the jobs that are due soon
//! ([`horizon`]).
//!
//! This is a *core* crate: it performs no I/O, reads no clock and generates no random numbers. The
//! *shell* (the `trilby-scheduler` crate) does all of that. The shell uses only [`Scheduler`],
//! which combines the engine and the streams.
//!
//! The stored messages are byte for byte the same as those of Dapr's scheduler (see [`record`]).

pub mod backlog;
pub mod commit_queue;
pub mod election;
pub mod engine;
pub mod horizon;
pub mod job;
mod load;
pub mod maintenance;
pub mod membership;
pub mod name;
pub mod pagination;
mod priority;
mod progress_queue;
pub mod record;
pub mod recovery;
pub mod restore;
pub mod retention;
pub mod schedule;
pub mod scheduler;
pub mod streams;
pub mod usage;

pub use engine::{Engine, StoredCounter, StoredJob, Trigger, Version, Write, WriteResult};
pub use job::Outcome;
pub use load::Load;
pub use membership::{Partition, Quorum, Replica, Step};
pub use priority::Priority;
pub use record::{JobMetadata, Spec};
pub use restore::Restore;
pub use scheduler::{Command, Event, Scheduler};
pub use streams::{StreamId, Streams, Subscription};
pub use usage::Usage;
