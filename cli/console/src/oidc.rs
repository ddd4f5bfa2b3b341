//! Login by OIDC: the authorization code flow with PKCE (RFC 7636).
//!
//! The ID token comes from the provider's token endpoint by TLS, which takes the place of its signature
//! (OIDC Core 1.0, section 3.1.3.7, step 6). Until then only the browser keeps anything: the code verifier,
//! whose digest is challenge, state and nonce.

use std::path::PathBuf;
use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use form_urlencoded::{Serializer, byte_serialize};
use http::Request;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use k8s_openapi::api::authentication::v1::UserInfo;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::OnceCell;
use tokio::time::timeout;
use trilby_console_core::ClaimRules;
use trilby_net::read_body;
use trilby_runtime::{BoxError, chain, now};

use crate::credentials;
use crate::limits::LoginLimiter;
use crate::sessions::{claims, sha256};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Of an answer of the provider, in bytes.
const MAX_BODY: usize = 1 << 20;

/// How the console is registered at an OIDC provider.
#[derive(Debug)]
pub struct Oidc {
    /// The provider, and what its tokens mean.
    pub rules: ClaimRules,
    /// Separated by spaces.
    pub scopes: String,
    /// Where browsers find the page `oidc-callback` of this console.
    pub redirect_url: String,
    /// A folder with the file `client-secret`, and `ca.crt` unless the system trusts the provider's
    /// certificate. Both are read for each login.
    pub credentials: PathBuf,
}

/// A client of the provider. It is first asked at the first login, so the console starts without it.
pub(crate) struct Provider {
    oidc: Oidc,
    metadata: OnceCell<Metadata>,
    /// Limits the code exchanges, which any client can cause with a made-up cookie and state.
    pub(crate) limiter: LoginLimiter,
}

/// OIDC Discovery 1.0, section 3.
#[derive(Deserialize)]
struct Metadata {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
}

// === impl Provider ===

impl Provider {
    pub(crate) fn new(oidc: Oidc) -> Self {
        Self {
            oidc,
            metadata: OnceCell::new(),
            limiter: LoginLimiter::default(),
        }
    }

    /// Where the browser with this code verifier logs in.
    pub(crate) async fn authorization_url(&self, verifier: &str) -> Result<String, BoxError> {
        let endpoint = &self.metadata().await?.authorization_endpoint;
        let challenge = sha256(verifier);
        let query = form(&[
            ("response_type", "code"),
            ("client_id", &self.oidc.rules.client_id),
            ("redirect_uri", &self.oidc.redirect_url),
            ("scope", &self.oidc.scopes),
            ("state", &challenge),
            ("nonce", &challenge),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ]);
        let separator = if endpoint.contains('?') { '&' } else { '?' };
        Ok(format!("{endpoint}{separator}{query}"))
    }

    /// Who got this authorization code.
    pub(crate) async fn user(&self, code: &str, verifier: &str) -> Result<UserInfo, BoxError> {
        let tokens = self.exchange(code, verifier).await?;
        let claims = tokens["id_token"].as_str().and_then(claims);
        let claims = claims.ok_or("the provider sent no ID token; is openid among the scopes?")?;
        let (name, groups) = self.oidc.rules.user(&claims, &sha256(verifier), now())?;
        Ok(UserInfo {
            username: Some(name),
            groups: Some(groups),
            ..UserInfo::default()
        })
    }

    async fn exchange(&self, code: &str, verifier: &str) -> Result<Value, BoxError> {
        let secret = credentials::require(&self.oidc.credentials, "client-secret").await?;
        let request = Request::post(&self.metadata().await?.token_endpoint)
            .header(AUTHORIZATION, basic(&self.oidc.rules.client_id, &secret))
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(form(&[
                ("grant_type", "authorization_code"),
                ("code", code),
                ("redirect_uri", &self.oidc.redirect_url),
                ("code_verifier", verifier),
            ]))?;
        timeout(TIMEOUT, self.send(request)).await?
    }

    async fn metadata(&self) -> Result<&Metadata, BoxError> {
        timeout(TIMEOUT, self.metadata.get_or_try_init(|| self.discover())).await?
    }

    async fn discover(&self) -> Result<Metadata, BoxError> {
        let issuer = &self.oidc.rules.issuer;
        let url = format!(
            "{}/.well-known/openid-configuration",
            issuer.trim_end_matches('/')
        );
        let found = self.send(Request::get(url).body(String::new())?).await?;
        let found: Metadata = serde_json::from_value(found)?;
        if found.issuer != *issuer {
            return Err(format!("the provider's issuer is {}, not {issuer}", found.issuer).into());
        }
        Ok(found)
    }

    async fn send(&self, request: Request<String>) -> Result<Value, BoxError> {
        let url = request.uri().clone();
        if url.scheme_str() != Some("https") {
            return Err(format!("{url} is no https:// URL").into());
        }
        let client = credentials::client(&self.oidc.credentials).await?;
        let answer = client.request(request.map(Into::into)).await;
        let answer = answer.map_err(|error| format!("{url}: {}", chain(&error)))?;
        let answer = read_body(answer, MAX_BODY).await?;
        let (status, body) = (
            answer.status(),
            serde_json::from_slice::<Value>(answer.body()),
        );
        if status.is_success() {
            return Ok(body?);
        }
        let body = body.unwrap_or_default();
        Err(format!(
            "{url} answered {status} {}",
            body["error"].as_str().unwrap_or_default()
        )
        .into())
    }
}

fn form(fields: &[(&str, &str)]) -> String {
    Serializer::new(String::new()).extend_pairs(fields).finish()
}

/// RFC 6749, section 2.3.1.
fn basic(client_id: &str, secret: &str) -> String {
    let parts = [client_id, secret].map(|it| byte_serialize(it.as_bytes()).collect::<String>());
    format!("Basic {}", STANDARD.encode(parts.join(":")))
}
