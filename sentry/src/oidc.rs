//! The OIDC server, which publishes the discovery document and the keys for verifying JWT SVIDs.

use std::{future::pending, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use anyhow::{Context as _, Result};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, HOST};
use axum::http::{HeaderMap, HeaderName, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Router, extract::Request};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use trilby_identity::{FileCertificate, Listener};
use trilby_runtime::Target;
use trilby_sentry_core::oidc::{self, Oidc};

use crate::authority::Authority;

/// Interval between checks for certificate files that do not exist yet.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

const CACHEABLE: &str = "public, max-age=3600";

const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");

/// Paths of the OIDC server's TLS certificate and key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateFiles {
    /// Path of the PEM certificate chain.
    pub chain: PathBuf,
    /// Path of the PEM private key.
    pub key: PathBuf,
}

/// An OIDC server that has not been started yet.
pub struct Server {
    /// Configuration of the endpoints and allowed hosts.
    pub oidc: Oidc,
    /// The CA whose JWKS is published.
    pub authority: Arc<Authority>,
    /// Candidate listen addresses. The first one that can be bound is used.
    pub addresses: Vec<SocketAddr>,
    /// TLS certificate of the server, or `None` to serve plain HTTP.
    pub certificate: Option<CertificateFiles>,
}

// === impl Server ===

impl Server {
    /// Waits for the TLS certificate files to exist, then serves requests until the process shuts
    /// down.
    ///
    /// # Errors
    /// Fails if the certificate is invalid or the port cannot be bound.
    pub async fn run(self, target: Target, stopping: CancellationToken) -> Result<()> {
        let certificate = stopping.run_until_cancelled(certificate(self.certificate));
        let Some(certificate) = certificate.await else {
            return Ok(());
        };
        let certificate =
            certificate.context("failed to load the OIDC server's TLS certificate")?;
        let tls = certificate.as_ref().map(|cert| cert.server(&[b"http/1.1"]));
        let tls = tls.transpose()?;
        let listener = Listener::bind(&self.addresses, tls).await;
        let listener = listener
            .with_context(|| format!("failed to listen for OIDC on {:?}", self.addresses))?;
        tracing::info!(tls = certificate.is_some(), "serving OIDC");
        target.ready();
        let routes = routes(self.oidc, self.authority);
        let reloading = async {
            match certificate {
                Some(certificate) => certificate.follow().await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = trilby_net::http::serve(listener, routes, 0, stopping.cancelled()) => {}
            () = reloading => {}
        }
        target.unready();
        Ok(())
    }
}

/// Waits until both certificate files exist and loads them. Returns `None` if TLS is not
/// configured.
async fn certificate(files: Option<CertificateFiles>) -> Result<Option<FileCertificate>> {
    let Some(CertificateFiles { chain, key }) = files else {
        return Ok(None);
    };
    let files_exist = || chain.exists() && key.exists();
    if !files_exist() {
        tracing::warn!("waiting for the certificate files of the OIDC server");
    }
    while !files_exist() {
        sleep(POLL_INTERVAL).await;
    }
    Ok(Some(FileCertificate::read(chain, key).await?))
}

/// Returns the router for the OIDC discovery and JWKS endpoints.
pub fn routes(oidc: Oidc, authority: Arc<Authority>) -> Router {
    let oidc = Arc::new(oidc);
    Router::new().fallback(async move |request: Request| {
        let response = oidc.respond(&oidc::Request {
            host: text(request.headers(), &HOST).unwrap_or_default(),
            forwarded: text(request.headers(), &FORWARDED_HOST),
            path: request.uri().path(),
            is_get: request.method() == Method::GET,
        });
        respond(response, &oidc, &authority)
    })
}

/// Returns a header's value. If the value contains anything other than visible ASCII characters,
/// returns `?` instead. No allowed host matches `?`.
fn text<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Option<&'h str> {
    headers.get(name).map(|value| value.to_str().unwrap_or("?"))
}

fn respond(response: oidc::Response, oidc: &Oidc, authority: &Authority) -> Response {
    let rejection = match response {
        oidc::Response::Discovery(document) if oidc.is_discovery_cacheable() => {
            return json(document, CACHEABLE);
        }
        oidc::Response::Discovery(document) => return json(document, "no-store"),
        oidc::Response::KeySet => match &authority.current().tokens {
            Some(signer) => return json(signer.key_set().to_owned(), CACHEABLE),
            None => (StatusCode::NOT_FOUND, ""),
        },
        oidc::Response::NotFound => (StatusCode::NOT_FOUND, ""),
        oidc::Response::Forbidden => (StatusCode::FORBIDDEN, "Forbidden: unauthorized domain\n"),
        oidc::Response::MethodNotAllowed => {
            (StatusCode::METHOD_NOT_ALLOWED, "Method not allowed\n")
        }
    };
    rejection.into_response()
}

fn json(text: String, cache_control: &'static str) -> Response {
    let json = (CONTENT_TYPE, "application/json");
    let headers = [json, (CACHE_CONTROL, cache_control)];
    (headers, text).into_response()
}
