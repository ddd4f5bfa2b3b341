//! Processes several items concurrently.

use anyhow::{Result, bail};
use std::thread::{self, ScopedJoinHandle};

/// Runs `work` for each item on a separate thread, waits for all threads, and returns the first
/// error.
///
/// # Errors
/// Fails if `work` fails or panics for an item.
pub fn try_for_each<T: Send>(
    items: impl IntoIterator<Item = T>,
    work: impl Fn(T) -> Result<()> + Sync,
) -> Result<()> {
    thread::scope(|scope| {
        let start = |item| scope.spawn(|| work(item));
        let started: Vec<_> = items.into_iter().map(start).collect();
        let mut results = started.into_iter().map(ScopedJoinHandle::join);
        results.try_for_each(|result| result.unwrap_or_else(|_| bail!("a thread panicked")))
    })
}
