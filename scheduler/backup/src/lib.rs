//! Backups of the scheduler's jobs (docs/adr/0023).
//!
//! ```text
//! scheduler ── Export ──► [save] ──► a file in the [format] ──► `trilby scheduler restore`
//!                           ▲
//!      `trilby scheduler backup`, or the [service] that keeps scheduled backups on a volume
//! ```

pub mod admin;
mod archive;
pub mod format;
mod new_file;
pub mod rpc;
mod save;
pub mod service;

pub use new_file::NewFile;
pub use rpc::{MAX_MESSAGE_BYTES, batches};
pub use save::{Counts, count, save};

/// The app ID in the scheduler's SPIFFE ID, which sidecars also expect.
pub const SCHEDULER_APP_ID: &str = "dapr-scheduler";
/// The app ID in the SPIFFE ID of the [`service`].
pub const BACKUPS_APP_ID: &str = "dapr-scheduler-backups";
