//! Sessions of logged-in users. A token is validated with a `TokenReview` and then discarded. After
//! that, a session cookie identifies the user.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jiff::Timestamp;
use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec, UserInfo};
use kube::api::PostParams;
use kube::{Api, Client};
use parking_lot::Mutex;
use serde_json::Value;
use trilby_runtime::now;

use crate::error::Unavailable;
use crate::limits::{ClientAddress, LoginLimiter};
use crate::reviews::await_review;
use crate::tenant::Tenant;

/// Maximum lifetime of a session, even if its token is valid for longer.
const MAX_SESSION_LIFETIME: Duration = Duration::from_hours(1);
/// Time for which the `TokenReview` result of a bearer token is cached.
const TOKEN_CACHE_TTL: Duration = Duration::from_mins(1);
/// Maximum number of sessions.
const MAX_SESSIONS: usize = 1000;

/// The session of an authenticated user.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) id: String,
    pub(crate) user: UserInfo,
    pub(crate) tenant: Tenant,
    pub(crate) credential: Credential,
    /// Expiry time of the session, which is never later than that of the token.
    expires_at: Timestamp,
}

/// The credential that a client sends with each request of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Credential {
    /// The cookie that the login form has set.
    Cookie,
    /// A bearer token. The session only caches the token's review, and the first request after its
    /// expiry starts a new session.
    BearerToken,
}

/// The in-memory session store. Sessions do not survive a restart.
#[derive(Clone)]
pub(crate) struct Sessions {
    reviews: Api<TokenReview>,
    by_id: Arc<Mutex<BTreeMap<String, Session>>>,
    limiter: LoginLimiter,
}

// === impl Sessions ===

impl Sessions {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            reviews: Api::all(client),
            by_id: Arc::default(),
            limiter: LoginLimiter::default(),
        }
    }

    /// Creates a session for the user of `token`. Returns `None` if the token is invalid.
    pub(crate) async fn begin(
        &self,
        client: ClientAddress,
        token: &str,
    ) -> Result<Option<Session>, Unavailable> {
        self.review(client, token, Credential::Cookie).await
    }

    /// Returns the session for a bearer token. API clients and authenticating proxies send such a
    /// token with every request. If no session is cached, a `TokenReview` validates the token.
    pub(crate) async fn for_bearer_token(
        &self,
        client: ClientAddress,
        token: &str,
    ) -> Result<Option<Session>, Unavailable> {
        match self.get(&sha256(token)) {
            Some(session) => Ok(Some(session)),
            None => self.review(client, token, Credential::BearerToken).await,
        }
    }

    async fn review(
        &self,
        client: ClientAddress,
        token: &str,
        credential: Credential,
    ) -> Result<Option<Session>, Unavailable> {
        let Some(user) = self.limiter.run(client, self.authenticate(token)).await?? else {
            return Ok(None);
        };
        let (id, max_lifetime) = match credential {
            Credential::Cookie => (random(), MAX_SESSION_LIFETIME),
            Credential::BearerToken => (sha256(token), TOKEN_CACHE_TTL),
        };
        let latest = now() + max_lifetime;
        let session = Session {
            id,
            tenant: Tenant::of(&user),
            user,
            credential,
            expires_at: expiry(token).map_or(latest, |expires| expires.min(latest)),
        };
        self.insert(session.clone());
        Ok(Some(session))
    }

    /// Returns the user of a token, or `None` if the API server rejects the token.
    async fn authenticate(&self, token: &str) -> Result<Option<UserInfo>, Unavailable> {
        let spec = TokenReviewSpec {
            token: Some(token.to_owned()),
            audiences: None,
        };
        let review = TokenReview {
            spec,
            ..TokenReview::default()
        };
        let params = PostParams::default();
        let review = await_review("TokenReview", self.reviews.create(&params, &review)).await?;
        let status = review
            .status
            .filter(|status| status.authenticated == Some(true));
        Ok(status.and_then(|status| status.user))
    }

    fn insert(&self, session: Session) {
        let mut by_id = self.by_id.lock();
        by_id.retain(|_, session| session.expires_at > now());
        if by_id.len() >= MAX_SESSIONS
            && let Some(evicted) = eviction_candidate(&by_id)
        {
            by_id.remove(&evicted);
        }
        by_id.insert(session.id.clone(), session);
    }

    /// Returns the session with this ID, unless it has expired.
    pub(crate) fn get(&self, id: &str) -> Option<Session> {
        let by_id = self.by_id.lock();
        by_id
            .get(id)
            .filter(|session| session.expires_at > now())
            .cloned()
    }

    pub(crate) fn end(&self, id: &str) {
        self.by_id.lock().remove(id);
    }
}

/// Returns the ID of the session to evict. The session belongs to the tenant with the most
/// sessions, and is the first of that tenant's sessions to expire. A tenant that floods the console
/// with logins therefore loses only its own sessions.
fn eviction_candidate(sessions: &BTreeMap<String, Session>) -> Option<String> {
    let mut counts = HashMap::<&Tenant, usize>::new();
    for session in sessions.values() {
        *counts.entry(&session.tenant).or_default() += 1;
    }
    let priority = |session: &&Session| (counts[&session.tenant], Reverse(session.expires_at));
    Some(sessions.values().max_by_key(priority)?.id.clone())
}

/// Returns the expiry time in the token's `exp` claim, if it has one. Trust the result only for a
/// token that the API server has validated.
fn expiry(token: &str) -> Option<Timestamp> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    Timestamp::from_second(claims["exp"].as_i64()?).ok()
}

/// Returns 256 random bits in base64url encoding, for use in a cookie or URL.
pub(crate) fn random() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

/// Returns the SHA-256 digest of `text` in base64url encoding.
pub(crate) fn sha256(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, text.as_bytes()))
}
