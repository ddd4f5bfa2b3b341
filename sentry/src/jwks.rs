//! The JWKS validator, and the loading and refreshing of its key set.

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

/// Interval at which a JWKS file is checked for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Authenticates callers with JWTs signed by a trusted key set. If a refresh fails, the previous
/// key set stays in use.
#[derive(Clone, Debug)]
pub struct Jwks {
    sentry: SpiffeId,
    keys: Arc<ArcSwap<KeySet>>,
}

/// Background task that reloads the key set of a [`Jwks`] validator.
#[derive(Debug)]
pub struct Refresher {
    keys: Arc<ArcSwap<KeySet>>,
    source: KeySetLoader,
}

#[derive(Debug)]
enum KeySetLoader {
    /// A remote key set, with the delay until the next fetch.
    Url(Box<Fetcher>, Duration),
    File(PathBuf, FileWatch),
    Inline,
}

// === impl Jwks ===

impl Jwks {
    /// Loads the initial key set. `sentry` is the SPIFFE ID that tokens must have as an audience.
    ///
    /// # Errors
    /// Fails if the key set cannot be loaded. Sentry must not start in that case, because it would
    /// reject every token.
    pub async fn open(options: KeySource, sentry: SpiffeId) -> Result<(Self, Refresher)> {
        let path = PathBuf::from(&options.source);
        let (keys, source) = if options.source.is_empty() {
            bail!("option source of the jwks token validator is empty")
        } else if options.is_url() {
            if options.source.starts_with("http://") {
                tracing::warn!(
                    "the jwks token validator fetches its key set over plain HTTP; use an https \
                     URL"
                );
            }
            let (fetcher, (keys, ttl)) = Fetcher::open(options).await?;
            (keys, KeySetLoader::Url(Box::new(fetcher), ttl))
        } else if path.is_file() {
            let watch = FileWatch::new([path.clone()]).await;
            (read(&path).await?, KeySetLoader::File(path, watch))
        } else {
            let keys = KeySet::inline(&options.source).context(
                "option source of the jwks token validator must be a URL, a file path or an \
                 inline key set (JSON or base64-encoded JSON)",
            )?;
            (keys, KeySetLoader::Inline)
        };
        let keys = Arc::new(ArcSwap::from_pointee(keys));
        let refresher = Refresher {
            keys: Arc::clone(&keys),
            source,
        };
        Ok((Self { sentry, keys }, refresher))
    }

    /// Authenticates a caller by its JWT. Returns the certificate attributes that the caller is
    /// granted.
    ///
    /// # Errors
    /// Fails if the request is malformed, or the token is missing, invalid or revoked.
    pub fn validate(&self, caller: &SigningCaller<'_>, token: &str) -> Result<Grant> {
        let keys = self.keys.load();
        let now = trilby_runtime::now();
        // daprd sends its token file unchanged, with the newline that an editor has added.
        let token = token.trim_start_matches('\u{feff}').trim();
        Ok(jwks::validate(caller, token, &keys, &self.sentry, now)?)
    }
}

async fn read(path: &Path) -> Result<KeySet> {
    let reading = || format!("failed to read the JWKS file {}", path.display());
    let json = trilby_runtime::monitored(trilby_files::read_value(path))
        .await
        .with_context(reading)?;
    KeySet::parse(json.as_bytes()).with_context(reading)
}

// === impl Refresher ===

impl Refresher {
    /// Refreshes the key set until the task is cancelled. Failures are logged and retried.
    pub async fn run(mut self) {
        loop {
            match self.source.next().await {
                Ok(keys) => self.keys.store(Arc::new(keys)),
                Err(error) => {
                    let error = chain(&*error);
                    tracing::warn!(
                        error,
                        "failed to refresh the JWKS; keeping the previous keys"
                    );
                }
            }
        }
    }
}

// === impl KeySetLoader ===

impl KeySetLoader {
    /// Waits until the file changes or the cached key set expires, then loads the key set again.
    async fn next(&mut self) -> Result<KeySet> {
        match self {
            Self::Inline => std::future::pending().await,
            Self::File(path, watch) => {
                while !watch.changed().await {
                    sleep(POLL_INTERVAL).await;
                }
                read(path).await
            }
            Self::Url(fetcher, wait) => {
                sleep(*wait).await;
                let result = fetcher.fetch().await;
                let ttl = result.as_ref().map(|(_, ttl)| *ttl);
                *wait = ttl.unwrap_or(fetcher.options.min_refresh);
                result.map(|(keys, _)| keys)
            }
        }
    }
}
