//! Who is logged in: a token is reviewed once and forgotten, and a cookie stands for who it was of.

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

use crate::access::await_review;
use crate::error::Unavailable;
use crate::limits::{ClientAddress, LoginLimiter};
use crate::tenant::Tenant;

/// Nobody stays longer, however long their token is valid.
const LONGEST: Duration = Duration::from_hours(1);
/// How long the review of a bearer token is used.
const KEPT: Duration = Duration::from_mins(1);
/// Maximum number of sessions.
const MAX_SESSIONS: usize = 1000;

/// Somebody who is logged in.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) id: String,
    pub(crate) user: UserInfo,
    pub(crate) tenant: Tenant,
    /// When the token ends, one hour from the login at most.
    until: Timestamp,
}

/// All of them. They end with the process.
#[derive(Clone)]
pub(crate) struct Sessions {
    reviews: Api<TokenReview>,
    known: Arc<Mutex<BTreeMap<String, Session>>>,
    limiter: LoginLimiter,
}

// === impl Sessions ===

impl Sessions {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            reviews: Api::all(client),
            known: Arc::default(),
            limiter: LoginLimiter::default(),
        }
    }

    /// A new session of whoever this token is of; none if it is not valid.
    pub(crate) async fn begin(
        &self,
        client: ClientAddress,
        token: &str,
    ) -> Result<Option<Session>, Unavailable> {
        self.review(client, random(), token, LONGEST).await
    }

    /// A new session of somebody whom an OIDC provider has authenticated.
    pub(crate) fn begin_as(&self, user: UserInfo) -> Session {
        self.insert(random(), user, now() + LONGEST)
    }

    /// The session of somebody who shows their token each time, as programs do, and proxies that log
    /// people in.
    pub(crate) async fn of_token(
        &self,
        client: ClientAddress,
        token: &str,
    ) -> Result<Option<Session>, Unavailable> {
        let id = sha256(token);
        match self.get(&id) {
            Some(session) => Ok(Some(session)),
            None => self.review(client, id, token, KEPT).await,
        }
    }

    async fn review(
        &self,
        client: ClientAddress,
        id: String,
        token: &str,
        longest: Duration,
    ) -> Result<Option<Session>, Unavailable> {
        let user = self.limiter.run(client, self.authenticate(token)).await??;
        let latest = now() + longest;
        let until = expiry(token).map_or(latest, |end| end.min(latest));
        Ok(user.map(|user| self.insert(id, user, until)))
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
        let status = review.status.filter(|it| it.authenticated == Some(true));
        Ok(status.and_then(|status| status.user))
    }

    fn insert(&self, id: String, user: UserInfo, until: Timestamp) -> Session {
        let session = Session {
            id: id.clone(),
            tenant: Tenant::of(&user),
            user,
            until,
        };
        let mut known = self.known.lock();
        known.retain(|_, it| it.until > now());
        if known.len() >= MAX_SESSIONS
            && let Some(evicted) = eviction_candidate(&known)
        {
            known.remove(&evicted);
        }
        known.insert(id, session.clone());
        session
    }

    /// That of a cookie, if it has not ended.
    pub(crate) fn get(&self, id: &str) -> Option<Session> {
        let known = self.known.lock();
        known.get(id).filter(|it| it.until > now()).cloned()
    }

    pub(crate) fn end(&self, id: &str) {
        self.known.lock().remove(id);
    }
}

/// Returns the ID of the session that expires first among those of the tenant with the most
/// sessions. A flood of logins therefore evicts only its own sessions.
fn eviction_candidate(sessions: &BTreeMap<String, Session>) -> Option<String> {
    let mut counts = HashMap::<&Tenant, usize>::new();
    for session in sessions.values() {
        *counts.entry(&session.tenant).or_default() += 1;
    }
    let priority = |session: &&Session| (counts[&session.tenant], Reverse(session.until));
    Some(sessions.values().max_by_key(priority)?.id.clone())
}

/// When a token ends, which the API server has found to be genuine; some don't say it.
fn expiry(token: &str) -> Option<Timestamp> {
    Timestamp::from_second(claims(token)?["exp"].as_i64()?).ok()
}

/// Those of a JWT, whose signature is not looked at.
pub(crate) fn claims(token: &str) -> Option<Value> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    serde_json::from_slice(&claims).ok()
}

/// 256 bits for a cookie or a URL.
pub(crate) fn random() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

/// In the same form.
pub(crate) fn sha256(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, text.as_bytes()))
}
