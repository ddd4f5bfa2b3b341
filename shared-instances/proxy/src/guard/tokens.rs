//! Loads API tokens from mounted files.

use std::{
    io,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::RwLock;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use trilby_proxy_core::token::Tokens;
use trilby_runtime::FileWatch;

/// Interval at which the files are checked for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The valid API tokens, one per line in each file. Clones share the same tokens.
#[derive(Clone, Debug)]
pub struct TokenFile {
    paths: Vec<PathBuf>,
    tokens: Arc<RwLock<Tokens>>,
}

impl TokenFile {
    /// Creates a token set that is empty until the files are read. If a token is removed from the
    /// files, it stays valid for `grace`.
    pub fn new(paths: Vec<PathBuf>, grace: Duration) -> Self {
        let tokens = Arc::new(RwLock::new(Tokens::new(grace)));
        Self { paths, tokens }
    }

    /// Reads the files once. If that fails, requests are rejected until the files can be read.
    pub async fn read(&self) {
        if let Err(error) = self.load().await {
            tracing::warn!(%error, paths = ?self.paths, "failed to read API token files; rejecting requests");
        }
    }

    /// Loads the files initially and after each change, until `stopping` is canceled.
    pub async fn follow(self, stopping: CancellationToken) {
        let mut watch = FileWatch::new(self.paths.clone()).await;
        let mut is_new = true;
        let mut ticks = interval(POLL_INTERVAL);
        // Do not catch up on missed ticks, for example after the host was suspended.
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while stopping.run_until_cancelled(ticks.tick()).await.is_some() {
            if !std::mem::take(&mut is_new) && !watch.changed().await {
                continue;
            }
            if let Err(error) = self.load().await {
                tracing::warn!(%error, paths = ?self.paths, "failed to reload API token files");
            }
        }
    }

    /// Replaces the tokens, unless any of the files cannot be read.
    async fn load(&self) -> io::Result<()> {
        let mut texts = Vec::with_capacity(self.paths.len());
        for path in &self.paths {
            let bytes = trilby_runtime::monitored(tokio::fs::read(path)).await?;
            texts.push(String::from_utf8_lossy(&bytes).into_owned());
        }
        let mut tokens = self.tokens.write();
        tokens.replace(&texts.join("\n"), Instant::now());
        if tokens.is_empty() {
            tracing::warn!(
                "the API token files are empty; only removed tokens are accepted, until their \
                 grace period expires"
            );
        }
        Ok(())
    }

    pub(super) fn accepts(&self, presented: &[u8], now: Instant) -> bool {
        self.tokens.read().accepts(presented, now)
    }
}
