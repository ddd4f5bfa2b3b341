//! Single sign-on with the OIDC authorization code flow and PKCE (RFC 7636).
//!
//! The `openidconnect` crate implements the protocol. The console stores nothing until a login
//! succeeds, because the browser keeps the pending [`Attempt`] in a cookie.

mod attempt;
mod transport;

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use k8s_openapi::api::authentication::v1::UserInfo;
use openidconnect::core::{CoreAuthenticationFlow, CoreClient, CoreIdToken, CoreProviderMetadata};
use openidconnect::{
    AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointMaybeSet, EndpointNotSet,
    EndpointSet, IssuerUrl, Nonce, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl,
    RequestTokenError, Scope, TokenResponse,
};
use serde_json::Value;
use tokio::sync::OnceCell;
use tokio::time::timeout;
use trilby_console_core::ClaimRules;
use trilby_runtime::{BoxError, now};

use crate::credentials;
use crate::limits::LoginLimiter;
use crate::sessions::claims;

pub(crate) use attempt::Attempt;
use transport::Transport;

/// Timeout for each of these steps: OIDC discovery, exchanging the authorization code, and
/// downloading the signing keys.
const TIMEOUT: Duration = Duration::from_secs(10);

/// An OIDC client whose endpoints come from discovery.
type Client = CoreClient<
    EndpointSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointMaybeSet,
    EndpointMaybeSet,
>;

/// The settings with which the console is registered as a client of an OIDC provider.
#[derive(Debug)]
pub struct Oidc {
    /// Issuer URL of the provider. The `iss` claim of ID tokens must match it exactly.
    pub issuer: String,
    /// Client ID of the console at the provider.
    pub client_id: String,
    /// The mapping from ID token claims to a Kubernetes user.
    pub rules: ClaimRules,
    /// Space-separated scopes to request. The `openid` scope is always requested.
    pub scopes: String,
    /// External URL of the console's `oidc-callback` page.
    pub redirect_url: String,
    /// Directory with a `client-secret` file, and a `ca.crt` file if the provider uses a private
    /// CA. Both files are read again for each login.
    pub credentials: PathBuf,
}

/// The connection to an OIDC provider. Discovery runs at the first login, so the console can start
/// while the provider is unavailable.
pub(crate) struct Provider {
    oidc: Oidc,
    transport: Transport,
    metadata: OnceCell<CoreProviderMetadata>,
    /// Limits the number of authorization code exchanges. The limit is needed because any client
    /// can trigger an exchange by sending a made-up cookie and `state` parameter.
    pub(crate) limiter: LoginLimiter,
}

// === impl Provider ===

impl Provider {
    pub(crate) fn new(oidc: Oidc) -> Self {
        Self {
            transport: Transport::new(oidc.credentials.clone()),
            oidc,
            metadata: OnceCell::new(),
            limiter: LoginLimiter::default(),
        }
    }

    /// Starts a login. Returns the authorization URL and the pending login attempt. The browser
    /// must send the attempt back with the callback request.
    pub(crate) async fn begin(&self) -> Result<(String, Attempt), BoxError> {
        let client = self.client(self.metadata().await?.clone(), None)?;
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        // The client adds the `openid` scope itself.
        let scopes = self.oidc.scopes.split_whitespace();
        let scopes = scopes.filter(|scope| *scope != "openid");
        let flow = CoreAuthenticationFlow::AuthorizationCode;
        let (url, state, nonce) = client
            .authorize_url(flow, CsrfToken::new_random, Nonce::new_random)
            .add_scopes(scopes.map(|scope| Scope::new(scope.to_owned())))
            .set_pkce_challenge(challenge)
            .url();
        if url.scheme() != "https" {
            return Err("the authorization endpoint is not an https:// URL".into());
        }
        let attempt = Attempt {
            state,
            nonce,
            verifier,
        };
        Ok((url.into(), attempt))
    }

    /// Exchanges an authorization code for an ID token, verifies the token and returns its user.
    pub(crate) async fn user(&self, code: &str, attempt: Attempt) -> Result<UserInfo, BoxError> {
        let secret = credentials::require(&self.oidc.credentials, "client-secret").await?;
        let secret = ClientSecret::new(secret);
        let token = self.exchange(code, attempt.verifier, &secret).await?;
        // Repeat the discovery, so that new signing keys and algorithms take effect immediately.
        let client = self.client(self.discover().await?, Some(secret))?;
        let claims = verify(&client, &token, &attempt.nonce)?;
        let (name, groups) = self.oidc.rules.user(&claims)?;
        Ok(UserInfo {
            username: Some(name),
            groups: Some(groups),
            ..UserInfo::default()
        })
    }

    /// Exchanges an authorization code for an ID token that is not verified yet.
    async fn exchange(
        &self,
        code: &str,
        verifier: PkceCodeVerifier,
        secret: &ClientSecret,
    ) -> Result<CoreIdToken, BoxError> {
        let client = self.client(self.metadata().await?.clone(), Some(secret.clone()))?;
        let request = client.exchange_code(AuthorizationCode::new(code.to_owned()))?;
        let request = request.set_pkce_verifier(verifier);
        let response = timeout(TIMEOUT, request.request_async(&self.transport)).await?;
        let response = response.map_err(|error| match error {
            // Anonymous clients see the result, so only the log gets the provider's description.
            RequestTokenError::ServerResponse(response) => {
                tracing::warn!(%response, "failed to exchange OIDC authorization code");
                format!("the OIDC provider returned an error: {}", response.error()).into()
            }
            error => BoxError::from(error),
        })?;
        let token = response.id_token().cloned();
        Ok(token.ok_or("the OIDC provider returned no ID token")?)
    }

    fn client(
        &self,
        metadata: CoreProviderMetadata,
        secret: Option<ClientSecret>,
    ) -> Result<Client, BoxError> {
        let id = ClientId::new(self.oidc.client_id.clone());
        let redirect_url = RedirectUrl::new(self.oidc.redirect_url.clone())?;
        Ok(Client::from_provider_metadata(metadata, id, secret).set_redirect_uri(redirect_url))
    }

    /// Returns the provider's metadata, which is cached after the first successful discovery.
    async fn metadata(&self) -> Result<&CoreProviderMetadata, BoxError> {
        let metadata = self.metadata.get_or_try_init(|| self.discover());
        timeout(TIMEOUT, metadata).await?
    }

    /// Downloads the provider's metadata and signing keys.
    async fn discover(&self) -> Result<CoreProviderMetadata, BoxError> {
        let issuer = IssuerUrl::new(self.oidc.issuer.clone())?;
        let metadata = CoreProviderMetadata::discover_async(issuer, &self.transport);
        Ok(timeout(TIMEOUT, metadata).await??)
    }
}

/// Verifies the signature, issuer, audience, authorized party, expiry and nonce of an ID token.
/// Returns all claims of the token, including non-standard claims.
fn verify(client: &Client, token: &CoreIdToken, nonce: &Nonce) -> Result<Value, BoxError> {
    // Like the Kubernetes API server, accept other audiences in addition to the client ID.
    let verifier = client
        .id_token_verifier()
        .set_other_audience_verifier_fn(|_| true)
        .set_time_fn(|| SystemTime::from(now()).into());
    // `openidconnect` does not check the `azp` claim.
    let party = token.claims(&verifier, nonce)?.authorized_party();
    if party.is_some_and(|party| party != client.client_id()) {
        return Err("the azp claim of the ID token names another client".into());
    }
    Ok(claims(&token.to_string()).ok_or("failed to decode the claims of the ID token")?)
}
