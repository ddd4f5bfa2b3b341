//! The OIDC server: others find here what they verify JWT SVIDs with.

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

/// How often files that are not there yet are looked for.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

const FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");

/// The files of the server's certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateFiles {
    /// Certificate chain, PEM.
    pub chain: PathBuf,
    /// Private key, PEM.
    pub key: PathBuf,
}

/// The server before it listens.
pub struct Server {
    /// What to say to whom.
    pub oidc: Oidc,
    /// Whose key set is published.
    pub authority: Arc<Authority>,
    /// Where to listen; the first that can be bound.
    pub addresses: Vec<SocketAddr>,
    /// Its certificate; without one it speaks plain HTTP.
    pub certificate: Option<CertificateFiles>,
}

// === impl Server ===

impl Server {
    /// Serves until the process stops. A certificate that is not there yet is waited for.
    ///
    /// # Errors
    /// If the certificate is wrong, or the port can't be bound.
    pub async fn run(self, target: Target, stopping: CancellationToken) -> Result<()> {
        let certificate = stopping.run_until_cancelled(certificate(self.certificate));
        let Some(certificate) = certificate.await else {
            return Ok(());
        };
        let certificate = certificate.context("prepare TLS for OIDC")?;
        let tls = certificate.as_ref().map(|it| it.server(&[b"http/1.1"]));
        let tls = tls.transpose()?;
        let listener = Listener::bind(&self.addresses, tls).await;
        let listener =
            listener.with_context(|| format!("listen for OIDC on {:?}", self.addresses))?;
        tracing::info!(tls = certificate.is_some(), "serving OIDC");
        target.ready();
        let routes = routes(self.oidc, self.authority);
        let following = async {
            match certificate {
                Some(certificate) => certificate.follow().await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = trilby_net::http::serve(listener, routes, 0, stopping.cancelled()) => {}
            () = following => {}
        }
        target.unready();
        Ok(())
    }
}

/// The certificate, if there is to be one, as soon as both of its files are there.
async fn certificate(files: Option<CertificateFiles>) -> Result<Option<FileCertificate>> {
    let Some(CertificateFiles { chain, key }) = files else {
        return Ok(None);
    };
    let is_there = || chain.exists() && key.exists();
    if !is_there() {
        tracing::warn!("waiting for the certificate files of the OIDC server");
    }
    while !is_there() {
        sleep(POLL_INTERVAL).await;
    }
    Ok(Some(FileCertificate::read(chain, key).await?))
}

/// The endpoints.
pub fn routes(oidc: Oidc, authority: Arc<Authority>) -> Router {
    let oidc = Arc::new(oidc);
    Router::new().fallback(async move |request: Request| {
        let response = oidc.respond(&oidc::Request {
            host: text(request.headers(), &HOST).unwrap_or_default(),
            forwarded: text(request.headers(), &FORWARDED_HOST),
            path: request.uri().path(),
            is_get: request.method() == Method::GET,
        });
        respond(response, &authority)
    })
}

/// A host that is no text is nobody's, and no list has it.
fn text<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Option<&'h str> {
    headers.get(name).map(|value| value.to_str().unwrap_or("?"))
}

fn respond(response: oidc::Response, authority: &Authority) -> Response {
    let refused = match response {
        oidc::Response::Discovery(document) => return json(document),
        oidc::Response::KeySet => match &authority.current().tokens {
            Some(signer) => return json(signer.key_set().to_owned()),
            None => (StatusCode::NOT_FOUND, ""),
        },
        oidc::Response::NotFound => (StatusCode::NOT_FOUND, ""),
        oidc::Response::Forbidden => (StatusCode::FORBIDDEN, "Forbidden: unauthorized domain\n"),
        oidc::Response::MethodNotAllowed => {
            (StatusCode::METHOD_NOT_ALLOWED, "Method not allowed\n")
        }
    };
    refused.into_response()
}

fn json(text: String) -> Response {
    let json = (CONTENT_TYPE, "application/json");
    let headers = [json, (CACHE_CONTROL, "public, max-age=3600")];
    (headers, text).into_response()
}
