//! Follows the app's `ApiKey`s, and authenticates requests.
//!
//! The proxy watches the keys itself. A deletion therefore takes effect at once, even while the
//! controller is down.

use std::{
    collections::{BTreeMap, HashMap},
    pin::pin,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use futures::{Stream, StreamExt};
use http::{HeaderMap, HeaderValue};
use k8s_openapi::jiff::Timestamp;
use kube::{Api, api::ListParams};
use parking_lot::{Mutex, RwLock};
use tokio::{sync::Semaphore, time::sleep};
use tokio_util::sync::CancellationToken;
use trilby_crds::api_key::ApiKey;
use trilby_k8s::{Event, watch_reduced};
use trilby_model::shared::key::TokenDigest;
use trilby_proxy_core::{
    budget::Budget,
    keys::Grant,
    route::{TOKEN, WorkerCall},
};

use super::rejected::Rejected;
use crate::{
    body::Body,
    metrics::{KeyMeter, KeyMetrics},
    report::Report,
    response::Rejection,
    upstream::Upstream,
};

/// Longest sleep before an expiry. The wall clock can jump, and timers do not follow it.
const MAX_SLEEP: Duration = Duration::from_mins(1);
const HOUR_SECONDS: i64 = 3_600;
/// Maximum number of workflow results that one key sends to daprd at once. Further results wait.
const MAX_CONCURRENT_RESULTS: usize = 32;

/// The rights of the app's issued keys, by the UID of their `ApiKey`.
type Grants = BTreeMap<String, Grant>;

/// A body that a revocation can drop from outside. hyper does not poll a body while its reader is
/// stalled, so a client could otherwise keep its stream to daprd open.
pub(super) type Revocable = Mutex<Option<Body>>;

/// The keys that the proxy accepts.
#[derive(Debug)]
pub struct Keys {
    /// `None` until the keys have been listed.
    by_digest: RwLock<Option<HashMap<TokenDigest, Arc<Key>>>>,
    report: Report,
    upstream: Upstream,
    metrics: KeyMetrics,
}

/// An issued key, and the state of its requests.
#[derive(Debug)]
pub(super) struct Key {
    uid: String,
    grant: RwLock<Arc<Grant>>,
    budget: Mutex<Budget>,
    /// Limits the workflow results that the key sends to daprd at once.
    pub(super) result_slots: Semaphore,
    /// Canceled when the key is deleted, expires or loses a permission.
    pub(super) revoked: CancellationToken,
    /// The bodies of the key's requests and responses.
    bodies: Mutex<Vec<Weak<Revocable>>>,
    /// Has its own HTTP/2 connection to daprd, so that a slow reader cannot block other keys.
    pub(super) upstream: Upstream,
    pub(super) meter: KeyMeter,
}

/// Counts a request toward its key's concurrency limit until this value is dropped.
#[derive(Debug)]
pub(super) struct KeyPermit {
    pub(super) key: Arc<Key>,
    call: Option<WorkerCall>,
}

// === impl Keys ===

impl Keys {
    pub(super) fn new(upstream: Upstream, report: Report, metrics: KeyMetrics) -> Arc<Self> {
        Arc::new(Self {
            by_digest: RwLock::default(),
            report,
            upstream,
            metrics,
        })
    }

    /// Follows the keys of the app `app_id` forever. While the API server is unreachable, the keys
    /// keep their last known state, and still expire.
    pub async fn follow(self: Arc<Self>, api: Api<ApiKey>, app_id: String) {
        let reduce = move |key: ApiKey| {
            let uid = key.metadata.uid.clone()?;
            let name = key.metadata.name.as_deref();
            if key.spec.app_id != app_id {
                let app_id = &key.spec.app_id;
                tracing::debug!(key_name = name, app_id, "ignored an API key of another app");
                return None;
            }
            let grant = Grant::of(&key);
            if grant.is_none() {
                tracing::debug!(
                    key_name = name,
                    "ignored an API key that is not issued or is being deleted"
                );
            }
            Some((uid, grant))
        };
        self.apply(watch_reduced(api, "ApiKey", ListParams::default(), reduce))
            .await;
    }

    /// Applies changes to the keys until the stream ends, and revokes keys when they expire. Each
    /// event holds the UID of an `ApiKey`, and its rights if it has any.
    pub async fn apply(&self, events: impl Stream<Item = Event<(String, Option<Grant>)>>) {
        let mut events = pin!(events);
        let mut grants = Grants::new();
        loop {
            let until_expiry = self.revoke_expired(trilby_runtime::now());
            let event = tokio::select! {
                event = events.next() => event,
                () = sleep(until_expiry.unwrap_or_default()), if until_expiry.is_some() => continue,
            };
            match event {
                Some(Event::Reset(all)) => {
                    let issued = all
                        .into_iter()
                        .filter_map(|(uid, grant)| Some((uid, grant?)));
                    grants = issued.collect();
                }
                Some(Event::Apply((uid, Some(grant)))) => drop(grants.insert(uid, grant)),
                Some(Event::Apply((uid, None)) | Event::Delete((uid, _))) => {
                    grants.remove(&uid);
                }
                None => return,
            }
            self.replace(&grants);
        }
    }

    /// Replaces the keys. The streams of a key continue if its new rights cover its old rights.
    fn replace(&self, grants: &Grants) {
        let mut by_digest = self.by_digest.write();
        let mut before = by_digest.take().unwrap_or_default();
        let mut after = HashMap::with_capacity(grants.len());
        for (uid, grant) in grants {
            let continues = |key: &Arc<Key>| key.uid == *uid && key.update(grant);
            let kept = before.get(&grant.digest).is_some_and(continues);
            let key = kept.then(|| before.remove(&grant.digest)).flatten();
            after.insert(grant.digest, key.unwrap_or_else(|| self.key(uid, grant)));
        }
        for key in before.into_values() {
            key.revoke("the key was deleted or replaced, or has lost a permission");
            let name = &key.grant().name;
            if grants.values().all(|grant| grant.name != *name) {
                tracing::info!(key = &**name, "revoked an API key");
                key.meter.remove();
            }
        }
        *by_digest = Some(after);
        self.report.retain_keys(|uid| grants.contains_key(uid));
    }

    fn key(&self, uid: &str, grant: &Grant) -> Arc<Key> {
        tracing::debug!(key_name = &*grant.name, "loaded an API key");
        Arc::new(Key {
            uid: uid.to_owned(),
            grant: RwLock::new(Arc::new(grant.clone())),
            budget: Mutex::default(),
            result_slots: Semaphore::new(MAX_CONCURRENT_RESULTS),
            revoked: CancellationToken::new(),
            bodies: Mutex::default(),
            upstream: self.upstream.with_own_http2(),
            meter: self.metrics.meter(&grant.name),
        })
    }

    /// Closes the streams of expired keys. Returns the time until the next check is due.
    fn revoke_expired(&self, now: Timestamp) -> Option<Duration> {
        let by_digest = self.by_digest.read();
        let mut next = None;
        for key in by_digest.iter().flat_map(HashMap::values) {
            match key.grant().expires_at {
                Some(expiry) if expiry <= now => key.revoke("the key has expired"),
                Some(expiry) => {
                    let remaining = expiry.duration_since(now).unsigned_abs();
                    next = Some(remaining.min(next.unwrap_or(MAX_SLEEP)));
                }
                None => {}
            }
        }
        next
    }

    /// Returns the key whose token is in `headers`, even if the key has expired. The lookup is by
    /// digest, so its timing reveals nothing about any token.
    pub(super) fn find(&self, headers: &HeaderMap) -> Result<Arc<Key>, Rejected> {
        let by_digest = self.by_digest.read();
        let loading = || Rejected::new(Rejection::Unavailable, "the API keys are not loaded yet");
        let by_digest = by_digest.as_ref().ok_or_else(loading)?;
        let token = headers.get(TOKEN).map(HeaderValue::as_bytes);
        let key = token.and_then(|token| by_digest.get(&TokenDigest::of(token)));
        key.cloned().ok_or_else(|| Rejected::unknown_key(token))
    }

    /// Admits a request of a key that is within its limits.
    pub(super) fn begin(
        &self,
        key: Arc<Key>,
        call: Option<WorkerCall>,
    ) -> Result<KeyPermit, Rejected> {
        key.budget
            .lock()
            .begin(call, key.grant().limits, Instant::now())?;
        self.record_use(&key.uid, trilby_runtime::now());
        Ok(KeyPermit { key, call })
    }

    fn record_use(&self, uid: &str, now: Timestamp) {
        let hour = now.as_second() - now.as_second().rem_euclid(HOUR_SECONDS);
        let hour = Timestamp::from_second(hour).unwrap_or(now);
        self.report.set_last_used(uid, hour);
    }
}

// === impl Key ===

impl Key {
    pub(super) fn grant(&self) -> Arc<Grant> {
        self.grant.read().clone()
    }

    /// Keeps `body` in a place from which a revocation drops it.
    pub(super) fn revocable(&self, body: Body) -> Arc<Revocable> {
        let body = Arc::new(Mutex::new(Some(body)));
        let mut bodies = self.bodies.lock();
        if bodies.len() == bodies.capacity() {
            bodies.retain(|body| body.strong_count() > 0);
        }
        bodies.push(Arc::downgrade(&body));
        body
    }

    fn revoke(&self, reason: &str) {
        if !self.revoked.is_cancelled() {
            tracing::debug!(
                key_name = &*self.grant().name,
                reason,
                "closed the streams of an API key"
            );
        }
        self.revoked.cancel();
        let bodies = std::mem::take(&mut *self.bodies.lock());
        for body in bodies.iter().filter_map(Weak::upgrade) {
            *body.lock() = None;
        }
    }

    /// Applies new rights. Returns false if the key must be replaced instead, because it has been
    /// revoked or because the new rights are smaller.
    fn update(&self, grant: &Grant) -> bool {
        let mut current = self.grant.write();
        let continues = grant.covers(&current) && !self.revoked.is_cancelled();
        if continues && **current != *grant {
            *current = Arc::new(grant.clone());
        }
        continues
    }
}

// === impl KeyPermit ===

impl KeyPermit {
    /// Returns true if the request is the result of a workflow worker.
    pub(super) fn is_result(&self) -> bool {
        self.call == Some(WorkerCall::Unary)
    }
}

impl Drop for KeyPermit {
    fn drop(&mut self) {
        self.key.budget.lock().end(self.call);
    }
}
