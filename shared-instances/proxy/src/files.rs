//! Watches mounted files.

use std::{io, path::PathBuf, time::Duration};

use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use trilby_runtime::FileWatch;

/// Interval at which the files are checked for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the contents of all files, in the order of `paths`.
///
/// # Errors
/// Fails if any file cannot be read.
pub(crate) async fn read(paths: &[PathBuf]) -> io::Result<Vec<Vec<u8>>> {
    let mut contents = Vec::with_capacity(paths.len());
    for path in paths {
        contents.push(trilby_runtime::monitored(tokio::fs::read(path)).await?);
    }
    Ok(contents)
}

/// Calls `on_change` with the contents of the files, initially and after each change. If any file
/// cannot be read, logs a warning instead.
pub(crate) async fn follow(
    paths: Vec<PathBuf>,
    stopping: CancellationToken,
    mut on_change: impl FnMut(&[Vec<u8>]),
) {
    let mut watch = FileWatch::new(paths.clone()).await;
    let mut is_new = true;
    let mut ticks = interval(POLL_INTERVAL);
    // Do not catch up on missed ticks, for example after the host was suspended.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while stopping.run_until_cancelled(ticks.tick()).await.is_some() {
        if !std::mem::take(&mut is_new) && !watch.changed().await {
            continue;
        }
        match read(&paths).await {
            Ok(contents) => on_change(&contents),
            Err(error) => tracing::warn!(%error, ?paths, "failed to read mounted file"),
        }
    }
}
