//! What the scheduler decides: when jobs fire, who owns them, and which stream gets them.
//!
//! ```text
//!  jobs and counters as stored ──►  [Engine]: due queue, staging ──► write a counter, delete a job
//!  the time, its deadline              │  ▲
//!                              a due job  its outcome
//!                                      ▼  │
//!  stream opened, ack, closed ──►  [Streams]: routes, gates ──────► send a job to a stream
//!
//!  leadership keys ──► [Replica]: put the own key, wait, or own a part of the jobs
//! ```
//!
//! [`Scheduler`] joins engine and streams; a shell that stores and sends needs nothing else of
//! them. Nothing here performs I/O, reads a clock or draws a random number. Stored messages are
//! byte for byte those of Dapr's scheduler ([`record`]).

pub mod commit_queue;
pub mod engine;
pub mod job;
pub mod maintenance;
pub mod membership;
pub mod name;
pub mod pagination;
mod progress_queue;
mod rate;
pub mod record;
pub mod schedule;
pub mod scheduler;
pub mod streams;
pub mod usage;
mod windows;

pub use engine::{Engine, StoredCounter, StoredJob, Trigger, Version, Write, WriteResult};
pub use job::Outcome;
pub use membership::{Partition, Quorum, Replica, Step};
pub use rate::RateLimiter;
pub use record::{JobMetadata, Spec};
pub use scheduler::{Command, Event, Scheduler};
pub use streams::{StreamId, Streams, Subscription};
pub use usage::Usage;
