//! Who is logged in: a token is reviewed once and forgotten, and a cookie stands for who it was of.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use console_core::Rights;
use jiff::Timestamp;
use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec, UserInfo};
use kube::api::PostParams;
use kube::{Api, Client, Error};
use parking_lot::Mutex;
use process::now;
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::access;
use crate::tenant::Tenant;

/// Nobody stays longer, however long their token is valid.
const LONGEST: Duration = Duration::from_hours(1);
/// How long the API server's word on rights holds, and on a token that comes with each request.
const KEPT: Duration = Duration::from_mins(1);
/// Maximum number of sessions.
const MAX_SESSIONS: usize = 1000;
/// Tokens that are reviewed at once: anybody may send some.
const REVIEWS: usize = 8;

/// Since when, and what somebody may see.
type Known = (Instant, Arc<Rights>);

/// Somebody who is logged in.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) id: String,
    pub(crate) user: UserInfo,
    pub(crate) tenant: Tenant,
    /// When the token ends, one hour from the login at most.
    until: Timestamp,
    rights: Arc<Mutex<Option<Known>>>,
}

/// All of them. They end with the process.
#[derive(Clone)]
pub(crate) struct Sessions {
    reviews: Api<TokenReview>,
    known: Arc<Mutex<BTreeMap<String, Session>>>,
    room: Arc<Semaphore>,
}

// === impl Session ===

impl Session {
    /// What they may see in these namespaces, as of the last minute.
    pub(crate) async fn rights(
        &self,
        client: &Client,
        namespaces: BTreeSet<String>,
    ) -> Result<Arc<Rights>, Error> {
        let known = self.rights.lock().clone();
        if let Some((_, rights)) = known.filter(|it| it.0.elapsed() < KEPT) {
            return Ok(rights);
        }
        let rights = Arc::new(access::rights(client, &self.user, namespaces).await?);
        *self.rights.lock() = Some((Instant::now(), Arc::clone(&rights)));
        Ok(rights)
    }
}

// === impl Sessions ===

impl Sessions {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            reviews: Api::all(client),
            known: Arc::default(),
            room: Arc::new(Semaphore::new(REVIEWS)),
        }
    }

    /// A new session of whoever this token is of; none if it is not valid.
    pub(crate) async fn begin(&self, token: &str) -> Result<Option<Session>, Error> {
        self.review(random(), token, LONGEST).await
    }

    /// A new session of somebody whom an OIDC provider has authenticated.
    pub(crate) fn begin_as(&self, user: UserInfo) -> Session {
        self.insert(random(), user, now() + LONGEST)
    }

    /// The session of somebody who shows their token each time, as programs do, and proxies that log
    /// people in.
    pub(crate) async fn of_token(&self, token: &str) -> Result<Option<Session>, Error> {
        let id = sha256(token);
        match self.get(&id) {
            Some(session) => Ok(Some(session)),
            None => self.review(id, token, KEPT).await,
        }
    }

    async fn review(
        &self,
        id: String,
        token: &str,
        longest: Duration,
    ) -> Result<Option<Session>, Error> {
        let spec = TokenReviewSpec {
            token: Some(token.to_owned()),
            audiences: None,
        };
        let review = TokenReview {
            spec,
            ..TokenReview::default()
        };
        let _room = self.room.acquire().await;
        let review = self.reviews.create(&PostParams::default(), &review).await?;
        let status = review.status.filter(|it| it.authenticated == Some(true));
        let Some(user) = status.and_then(|it| it.user) else {
            return Ok(None);
        };
        let latest = now() + longest;
        let until = expiry(token).map_or(latest, |end| end.min(latest));
        Ok(Some(self.insert(id, user, until)))
    }

    fn insert(&self, id: String, user: UserInfo, until: Timestamp) -> Session {
        let session = Session {
            id: id.clone(),
            tenant: Tenant::of(&user),
            user,
            until,
            rights: Arc::default(),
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
