//! Tokens in mounted files.

use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use http::HeaderValue;
use parking_lot::RwLock;
use tokio_util::sync::CancellationToken;
use trilby_proxy_core::token::Tokens;

use crate::files;

/// The valid API tokens: every line of every file. Clones share them.
#[derive(Clone, Debug)]
pub struct TokenFile {
    paths: Vec<PathBuf>,
    tokens: Arc<RwLock<Tokens>>,
}

/// The API token of daprd itself, if any. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct OwnToken(Arc<RwLock<Option<HeaderValue>>>);

// === impl TokenFile ===

impl TokenFile {
    /// Without tokens until the files are read. A removed token stays valid for `grace`.
    pub fn new(paths: Vec<PathBuf>, grace: Duration) -> Self {
        let tokens = Arc::new(RwLock::new(Tokens::new(grace)));
        Self { paths, tokens }
    }

    /// Reads the files once. Without them all requests are refused until they exist.
    pub async fn read(&self) {
        match files::read(&self.paths).await {
            Ok(contents) => self.update(&contents),
            Err(error) => {
                tracing::warn!(%error, paths = ?self.paths, "no API tokens: requests are refused");
            }
        }
    }

    /// Follows the files until it is stopping.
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
                "the API token files are empty: only replaced tokens are accepted, for a while"
            );
        }
    }

    pub(super) fn accepts(&self, shown: &[u8], now: Instant) -> bool {
        self.tokens.read().accepts(shown, now)
    }
}

// === impl OwnToken ===

impl OwnToken {
    /// Sets the token; `None` if it is empty or not valid in a header.
    pub fn set(&self, token: &str) {
        let header = HeaderValue::from_str(token.trim()).ok();
        let header = header
            .filter(|header| !header.is_empty())
            .map(|mut header| {
                header.set_sensitive(true);
                header
            });
        *self.0.write() = header;
    }

    /// Reads a file once.
    pub async fn read(&self, path: PathBuf) {
        match files::read(&[path]).await {
            Ok(contents) => self.update(&contents),
            Err(error) => tracing::warn!(%error, "daprd's own token could not be read"),
        }
    }

    /// Follows a file until it is stopping.
    pub async fn follow(self, path: PathBuf, stopping: CancellationToken) {
        files::follow(vec![path], stopping, |contents| self.update(contents)).await;
    }

    fn update(&self, contents: &[Vec<u8>]) {
        let text = contents.first().map(|bytes| String::from_utf8_lossy(bytes));
        self.set(&text.unwrap_or_default());
    }

    pub(super) fn header(&self) -> Option<HeaderValue> {
        self.0.read().clone()
    }
}
