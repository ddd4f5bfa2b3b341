//! Divides the CPU time and the memory of a replica's daprd among its clients.
//!
//! A call passes three steps before daprd receives it:
//!
//! 1. [`Estimates`] predicts how many bytes daprd will hold for the call, given its [`Kind`].
//! 2. [`Pace`] delays the call if daprd is congested, and the client causes much more work than
//!    another one. It limits how often calls start, so a slow call keeps its concurrency.
//! 3. A [`Ledger`] delays a large call until daprd has memory for it.
//!
//! Further [`Ledger`]s limit the data that stays in memory for long: the requests that wait for an app,
//! the delayed calls, and the responses that wait for their reader.

mod estimates;
mod kind;
mod ledger;
mod pace;
mod recent;

pub use estimates::{Estimate, Estimates};
pub use kind::Kind;
pub use ledger::Ledger;
pub use pace::{Pace, Step};

/// Size up to which a call needs no reservation of memory, in bytes. The limit on concurrent calls
/// bounds the memory of such calls.
pub const SMALL_BYTES: u64 = 16 << 10;

/// The memory that daprd needs without calls, in bytes.
const IDLE_DAPRD_BYTES: u64 = 64 << 20;
/// The memory that is set aside for each byte in flight. daprd copies a value several times, Go's
/// heap grows to twice the live data, and there are two budgets.
const AMPLIFICATION: u64 = 24;
const MIN_BUDGET_BYTES: u64 = 2 << 20;
/// More data in flight does not make daprd faster.
const MAX_BUDGET_BYTES: u64 = 64 << 20;
/// The memory that is set aside for each byte of a request that waits for an app. daprd has finished
/// decoding it, but keeps a copy for retries, and Go's heap grows to twice the live data.
const WAITING_AMPLIFICATION: u64 = 4;

/// Returns the bytes that calls may have in flight in a daprd with this memory limit, in bytes.
pub fn budget(memory_limit: Option<u64>) -> u64 {
    (spare(memory_limit) / AMPLIFICATION).clamp(MIN_BUDGET_BYTES, MAX_BUDGET_BYTES)
}

/// Returns the bytes that requests may have while they wait for an app, in a daprd with this memory
/// limit.
pub fn waiting_budget(memory_limit: Option<u64>) -> u64 {
    (spare(memory_limit) / WAITING_AMPLIFICATION).max(4 * MIN_BUDGET_BYTES)
}

/// Returns the bytes that a proxy with this memory limit may hold for responses that are not read.
pub fn unread_budget(memory_limit: Option<u64>) -> u64 {
    memory_limit.unwrap_or(u64::MAX) / 4 * 3
}

fn spare(memory_limit: Option<u64>) -> u64 {
    memory_limit.map_or(u64::MAX, |limit| limit.saturating_sub(IDLE_DAPRD_BYTES))
}
