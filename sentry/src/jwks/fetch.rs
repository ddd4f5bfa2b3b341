//! Fetches a JWKS over HTTP or HTTPS.

use std::time::Duration;

use anyhow::{Context as _, Error, Result, bail, ensure};
use bytes::Bytes;
use http::header::{CACHE_CONTROL, EXPIRES, HeaderName, LOCATION};
use http::{HeaderMap, Response, StatusCode, Uri, uri::Scheme};
use tokio::time::timeout;
use trilby_net::{HttpsClient, https_client, read_body};
use trilby_sentry_core::{key_source::KeySource, validator::jwks::KeySet};

/// Maximum size of a JWKS response, in bytes. Typical key sets are a few kilobytes.
const MAX_BODY_BYTES: usize = 1 << 20;

/// Maximum number of HTTP redirects to follow.
const MAX_REDIRECTS: usize = 10;

/// HTTP client that fetches the JWKS from the configured URL.
#[derive(Debug)]
pub(super) struct Fetcher {
    pub(super) options: KeySource,
    address: Uri,
    client: HttpsClient,
}

/// A fetched key set and the time for which to cache it.
type Fetched = (KeySet, Duration);

// === impl Fetcher ===

impl Fetcher {
    /// Creates the fetcher and fetches the initial key set.
    pub(super) async fn open(options: KeySource) -> Result<(Self, Fetched)> {
        let ca = ca_certificate(&options.ca_certificate).await?;
        let fetcher = Self {
            address: options.source.parse()?,
            options,
            client: https_client(ca.as_deref()).context("failed to load the CA certificates")?,
        };
        let initial = fetcher.fetch().await?;
        Ok((fetcher, initial))
    }

    pub(super) async fn fetch(&self) -> Result<Fetched> {
        let fetching = || format!("failed to fetch the JWKS from {}", self.options.source);
        let limit = self.options.timeout;
        let response = timeout(limit, self.request()).await;
        let response = response.with_context(|| format!("no response within {limit:?}"));
        let response = response.flatten().with_context(fetching)?;
        let header = |name: HeaderName| text(response.headers(), &name);
        let cache_control = header(CACHE_CONTROL);
        let expires = header(EXPIRES);
        let now = trilby_runtime::now();
        let keys = KeySet::parse(response.body());
        let ttl = self.options.cache_duration(cache_control, expires, now);
        Ok((keys.with_context(fetching)?, ttl))
    }

    async fn request(&self) -> Result<Response<Bytes>> {
        let mut address = self.address.clone();
        for _ in 0..=MAX_REDIRECTS {
            let response = self.client.get(address.clone()).await?;
            if response.status() == StatusCode::OK {
                return read_body(response, MAX_BODY_BYTES)
                    .await
                    .map_err(Error::from_boxed);
            }
            let status = response.status();
            ensure!(status.is_redirection(), "unexpected HTTP status {status}");
            let location = text(response.headers(), &LOCATION);
            let next = location.and_then(|to| redirected(&address, to));
            address = next.context("the redirect has no valid Location header")?;
            let is_tls = |uri: &Uri| uri.scheme() == Some(&Scheme::HTTPS);
            let is_safe = is_tls(&address) || !is_tls(&self.address);
            ensure!(is_safe, "rejected a redirect from HTTPS to plain HTTP");
        }
        bail!("redirected more than {MAX_REDIRECTS} times")
    }
}

fn text<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Option<&'h str> {
    headers.get(name).and_then(|value| value.to_str().ok())
}

/// Resolves a `Location` header, which is either an absolute URL or a path on the same server.
fn redirected(from: &Uri, to: &str) -> Option<Uri> {
    let mut parts = to.parse::<Uri>().ok()?.into_parts();
    if parts.scheme.is_none() {
        parts.scheme = from.scheme().cloned();
        parts.authority = from.authority().cloned();
    }
    Uri::from_parts(parts).ok()
}

/// Loads the `caCertificate` option, which is inline PEM or a file path. Returns `None` if the
/// option is empty.
async fn ca_certificate(option: &str) -> Result<Option<Vec<u8>>> {
    if option.is_empty() || option.contains("-----BEGIN") {
        return Ok((!option.is_empty()).then(|| option.into()));
    }
    let read = trilby_files::read_pem(option).await.map(Some);
    read.with_context(|| format!("failed to read the CA certificate {option}"))
}
