//! Watches mounted files.

use std::{io, path::PathBuf, time::Duration};

use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use trilby_runtime::FileWatch;

/// How often they are looked at.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The content of all, in order.
///
/// # Errors
/// If any can't be read.
pub(crate) async fn read(paths: &[PathBuf]) -> io::Result<Vec<Vec<u8>>> {
    let mut contents = Vec::with_capacity(paths.len());
    for path in paths {
        contents.push(trilby_runtime::monitored(tokio::fs::read(path)).await?);
    }
    Ok(contents)
}

/// Calls `changed` with the content of the files at first and after each change. Unreadable files are
/// skipped.
pub(crate) async fn follow(
    paths: Vec<PathBuf>,
    stopping: CancellationToken,
    mut on_change: impl FnMut(&[Vec<u8>]),
) {
    let (mut watch, mut is_new) = (FileWatch::new(paths.clone()).await, true);
    let mut ticks = interval(POLL_INTERVAL);
    // After the host was suspended, one read is enough.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while stopping.run_until_cancelled(ticks.tick()).await.is_some() {
        if !std::mem::take(&mut is_new) && !watch.changed().await {
            continue;
        }
        match read(&paths).await {
            Ok(contents) => on_change(&contents),
            Err(error) => tracing::warn!(%error, ?paths, "a mounted file could not be read"),
        }
    }
}
