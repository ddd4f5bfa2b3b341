//! Loads API tokens from mounted files.

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use http::HeaderValue;
use parking_lot::RwLock;
use tokio_util::sync::CancellationToken;
use trilby_proxy_core::token::Tokens;

use crate::{files, headers};

/// The valid API tokens, one per line in each file. Clones share the same tokens.
#[derive(Clone, Debug)]
pub struct TokenFile {
    paths: Vec<PathBuf>,
    tokens: Arc<RwLock<Tokens>>,
}

/// The API token that daprd requires, if any. Clones share the same token.
#[derive(Clone, Debug, Default)]
pub struct DaprdToken(Arc<RwLock<Option<HeaderValue>>>);

// === impl TokenFile ===

impl TokenFile {
    /// Creates a token set that is empty until the files are read. If a token is removed from the
    /// files, it stays valid for `grace`.
    pub fn new(paths: Vec<PathBuf>, grace: Duration) -> Self {
        let tokens = Arc::new(RwLock::new(Tokens::new(grace)));
        Self { paths, tokens }
    }

    /// Reads the files once. If that fails, requests are rejected until the files can be read.
    pub async fn read(&self) {
        match files::read(&self.paths).await {
            Ok(contents) => self.update(&contents),
            Err(error) => {
                tracing::warn!(%error, paths = ?self.paths, "failed to read API token files; rejecting requests");
            }
        }
    }

    /// Reloads the files when they change, until `stopping` is canceled.
    pub async fn follow(self, stopping: CancellationToken) {
        files::follow(self.paths.clone(), stopping, |contents| {
            self.update(contents);
        })
        .await;
    }

    fn update(&self, contents: &[Vec<u8>]) {
        let texts: Vec<_> = contents
            .iter()
            .map(|bytes| String::from_utf8_lossy(bytes))
            .collect();
        let mut tokens = self.tokens.write();
        tokens.replace(&texts.join("\n"), Instant::now());
        if tokens.is_empty() {
            tracing::warn!(
                "the API token files are empty; only removed tokens are accepted, until their \
                 grace period expires"
            );
        }
    }

    pub(super) fn accepts(&self, presented: &[u8], now: Instant) -> bool {
        self.tokens.read().accepts(presented, now)
    }
}

// === impl DaprdToken ===

impl DaprdToken {
    /// Sets the token. Clears it if `token` is empty or is not a valid header value.
    pub fn set(&self, token: &str) {
        *self.0.write() = headers::token(token);
    }

    /// Reads the token from a file once.
    pub async fn read(&self, path: PathBuf) {
        match files::read(&[path]).await {
            Ok(contents) => self.update(&contents),
            Err(error) => tracing::warn!(%error, "failed to read daprd's API token file"),
        }
    }

    /// Reloads the token when the file changes, until `stopping` is canceled.
    pub async fn follow(self, path: PathBuf, stopping: CancellationToken) {
        files::follow(vec![path], stopping, |contents| self.update(contents)).await;
    }

    fn update(&self, contents: &[Vec<u8>]) {
        let text = contents.first().map(|bytes| String::from_utf8_lossy(bytes));
        self.set(&text.unwrap_or_default());
    }

    pub(crate) fn header(&self) -> Option<HeaderValue> {
        self.0.read().clone()
    }
}
