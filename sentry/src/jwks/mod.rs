//! The validator that believes the tokens of a known key set, and where that set comes from.

mod fetch;

use std::path::{Path, PathBuf};
use std::{sync::Arc, time::Duration};

use anyhow::{Context as _, Result, bail};
use arc_swap::ArcSwap;
use tokio::time::sleep;
use trilby_identity_core::SpiffeId;
use trilby_runtime::{FileWatch, chain};
use trilby_sentry_core::{
    key_source::KeySource,
    validator::{
        Grant, SigningCaller,
        jwks::{self, KeySet},
    },
};

use fetch::Fetcher;

/// How often a file is looked at.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The validator that believes the tokens of a known key set. A set that can't be renewed goes on
/// being used.
#[derive(Clone, Debug)]
pub struct Jwks {
    sentry: SpiffeId,
    keys: Arc<ArcSwap<KeySet>>,
}

/// Keeps the key set of a [`Jwks`] fresh.
#[derive(Debug)]
pub struct Refresher {
    keys: Arc<ArcSwap<KeySet>>,
    source: Source,
}

#[derive(Debug)]
enum Source {
    /// With the time until the next request.
    Url(Box<Fetcher>, Duration),
    File(PathBuf, FileWatch),
    Inline,
}

// === impl Jwks ===

impl Jwks {
    /// Loads the key set for the sentry of this ID.
    ///
    /// # Errors
    /// If there is none: sentry must not start and refuse everybody.
    pub async fn open(options: KeySource, sentry: SpiffeId) -> Result<(Self, Refresher)> {
        let path = PathBuf::from(&options.source);
        let (keys, source) = if options.source.is_empty() {
            bail!("option source of the jwks token validator is empty")
        } else if options.is_url() {
            if options.source.starts_with("http://") {
                tracing::warn!("the key set of the jwks token validator is fetched without TLS");
            }
            let (server, (keys, kept)) = Fetcher::open(options).await?;
            (keys, Source::Url(Box::new(server), kept))
        } else if path.is_file() {
            let watch = FileWatch::new([path.clone()]).await;
            (read(&path).await?, Source::File(path, watch))
        } else {
            let keys = KeySet::inline(&options.source).context(
                "option source of the jwks token validator must be a URL, a file or a key set \
                 (JSON, or base64 of it)",
            )?;
            (keys, Source::Inline)
        };
        let keys = Arc::new(ArcSwap::from_pointee(keys));
        let refresher = Refresher {
            keys: Arc::clone(&keys),
            source,
        };
        Ok((Self { sentry, keys }, refresher))
    }

    /// What a caller is granted.
    ///
    /// # Errors
    /// Why it gets nothing.
    pub fn validate(&self, caller: &SigningCaller<'_>, token: &str) -> Result<Grant> {
        let (keys, now) = (self.keys.load(), trilby_runtime::now());
        Ok(jwks::validate(caller, token, &keys, &self.sentry, now)?)
    }
}

async fn read(path: &Path) -> Result<KeySet> {
    let reading = || format!("read the key set {}", path.display());
    let json = trilby_runtime::monitored(tokio::fs::read(path))
        .await
        .with_context(reading)?;
    KeySet::parse(&json).with_context(reading)
}

// === impl Refresher ===

impl Refresher {
    /// Renews the key set, for ever. Failures are logged and tried again.
    pub async fn run(mut self) {
        loop {
            match self.source.next().await {
                Ok(keys) => self.keys.store(Arc::new(keys)),
                Err(error) => {
                    let error = chain(&*error);
                    tracing::warn!(error, "the key set could not be renewed; using the old one");
                }
            }
        }
    }
}

// === impl Source ===

impl Source {
    /// Waits until the key set is due and gives the next one.
    async fn next(&mut self) -> Result<KeySet> {
        match self {
            Self::Inline => std::future::pending().await,
            Self::File(path, watch) => {
                while !watch.changed().await {
                    sleep(POLL_INTERVAL).await;
                }
                read(path).await
            }
            Self::Url(server, wait) => {
                sleep(*wait).await;
                let fetched = server.fetch().await;
                let kept = fetched.as_ref().map(|(_, kept)| *kept);
                *wait = kept.unwrap_or(server.options.min_refresh);
                fetched.map(|(keys, _)| keys)
            }
        }
    }
}
