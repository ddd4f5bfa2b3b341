//! Work on several items at once.

use anyhow::{Result, bail};
use std::thread::{self, ScopedJoinHandle};

/// Does `work` for each item on a thread of its own, waits for all, and returns the first error.
pub(crate) fn try_for_each<T: Send>(
    items: impl IntoIterator<Item = T>,
    work: impl Fn(T) -> Result<()> + Sync,
) -> Result<()> {
    thread::scope(|scope| {
        let start = |item| scope.spawn(|| work(item));
        let started: Vec<_> = items.into_iter().map(start).collect();
        let mut ended = started.into_iter().map(ScopedJoinHandle::join);
        ended.try_for_each(|it| it.unwrap_or_else(|_| bail!("a thread panicked")))
    })
}
