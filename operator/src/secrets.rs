//! The cache of the Kubernetes Secrets that Dapr resources reference. Every replica fills it in
//! advance, so that sidecars can start while the API server is down.

mod preload;
mod reads;
mod watch;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use kube::Client;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use trilby_model::NamespacedName;
use trilby_operator_core::{
    resource::Resource,
    secret_cache::{Detail, Priority, SecretCache, SecretKey, SecretState},
    secrets::Secret,
    status::Presence,
    tokens::TokenSecret,
};

use crate::store::Stores;

/// How long a caller waits for the first read of a Secret. Waiting is better than failing at once,
/// because a starting daprd gives up after 100 attempts, however short they are (Dapr:
/// `pkg/internal/loader/kubernetes`).
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Error for a Secret whose content is unknown. A Secret that does not exist is not an error.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SecretError {
    #[error("failed to read Secret {0}: the operator is not allowed to get it")]
    Forbidden(NamespacedName),
    #[error("failed to read Secret {0}: the API server has not returned it yet")]
    Unavailable(NamespacedName),
}

/// The cached Secrets. Clones share the cache. It is filled only while [`Self::follow`] runs.
#[derive(Clone)]
pub(crate) struct Secrets(Arc<Shared>);

struct Shared {
    client: Client,
    /// The only namespace to watch, or `None` for all namespaces.
    namespace: Option<String>,
    /// The origin of the times in the cache.
    start: Instant,
    state: Mutex<State>,
    /// Notified when a read may have become due.
    scheduled: Notify,
}

#[derive(Default)]
struct State {
    cache: SecretCache,
    /// A token for each Secret that callers wait for. It is canceled when a read ends the wait.
    awaited: HashMap<SecretKey, CancellationToken>,
    observer: Option<UnboundedSender<NamespacedName>>,
}

// === impl SecretError ===

impl SecretError {
    /// Returns true if the operator is not allowed to read the Secret.
    pub(crate) fn is_forbidden(&self) -> bool {
        matches!(self, Self::Forbidden(_))
    }
}

// === impl Secrets ===

impl Secrets {
    /// Creates an empty cache for the Secrets of `namespace`, or of all namespaces if it is `None`.
    pub(crate) fn new(client: Client, namespace: Option<String>) -> Self {
        Self(Arc::new(Shared {
            client,
            namespace,
            start: Instant::now(),
            state: Mutex::default(),
            scheduled: Notify::new(),
        }))
    }

    /// Keeps the Secrets that the resources in `stores` reference up to date. Never returns.
    pub(crate) async fn follow(&self, stores: &Stores) {
        tokio::join!(self.preload(stores), self.watch(), self.run_reads(stores));
    }

    /// Returns the last known content of a resource's Secret, or `None` if the Secret does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the Secret is forbidden, or if no read has succeeded in time.
    pub(crate) async fn read(
        &self,
        resource: &Resource,
        name: &str,
    ) -> Result<Option<Secret>, SecretError> {
        let key = key(resource, name);
        match self.state(&key, resource.available_since()).await? {
            SecretState::Found(secret) => Ok(Some(secret)),
            SecretState::Missing => Ok(None),
            SecretState::Forbidden => Err(SecretError::Forbidden(key.0)),
        }
    }

    /// Looks up whether each Secret exists and which keys it has, without caching its values.
    ///
    /// # Errors
    ///
    /// Returns an error if no read of a Secret has succeeded in time.
    pub(crate) async fn presence<'a>(
        &self,
        namespace: &str,
        names: impl Iterator<Item = &'a str>,
    ) -> Result<BTreeMap<Box<str>, Presence>, SecretError> {
        let mut found = BTreeMap::new();
        for name in names {
            let key = (NamespacedName::new(namespace, name), Detail::Keys);
            found.insert(name.into(), presence(&self.state(&key, None).await?));
        }
        Ok(found)
    }

    /// Returns a message for each Secret whose token is empty, without caching its values.
    ///
    /// # Errors
    ///
    /// Returns an error if no read of a Secret has succeeded in time.
    pub(crate) async fn empty_tokens(
        &self,
        namespace: &str,
        tokens: &[TokenSecret],
    ) -> Result<Vec<String>, SecretError> {
        let mut messages = Vec::new();
        for token in tokens {
            let key = (NamespacedName::new(namespace, &token.name), Detail::Keys);
            if let SecretState::Found(secret) = self.state(&key, None).await?
                && secret.has_empty_token()
            {
                messages.push(token.empty_token_message(namespace));
            }
        }
        Ok(messages)
    }

    /// Returns the presence of each Secret of a resource without waiting. If a Secret has not been
    /// read yet, requests it and returns `None`.
    pub(crate) fn known_presence(
        &self,
        resource: &Resource,
    ) -> Option<BTreeMap<Box<str>, Presence>> {
        let now = self.now();
        let cache = &mut self.0.state.lock().cache;
        let known = resource.secrets().iter().map(|name| {
            let key = key(resource, name);
            cache.request(&key, Priority::Background, resource.available_since(), now);
            Some((name.clone(), presence(cache.state(&key)?)))
        });
        let known = known.collect();
        self.0.scheduled.notify_one();
        known
    }

    /// Returns a channel that receives the name of each cached Secret whose state changes. The
    /// channel replaces the one from the previous call.
    pub(crate) fn changes(&self) -> UnboundedReceiver<NamespacedName> {
        let (observer, names) = unbounded_channel();
        self.0.state.lock().observer = Some(observer);
        names
    }

    /// Returns the state of a Secret. Waits if the Secret is unknown or has just changed.
    async fn state(
        &self,
        key: &SecretKey,
        referenced: Option<Timestamp>,
    ) -> Result<SecretState, SecretError> {
        if let Some((limit, read)) = self.request(key, referenced) {
            self.0.scheduled.notify_one();
            // After the timeout, the previous state is the best answer.
            let _ = timeout(limit, read.cancelled()).await;
        }
        let state = self.0.state.lock().cache.state(key).cloned();
        state.ok_or_else(|| SecretError::Unavailable(key.0.clone()))
    }

    /// Requests a Secret. If the caller should wait for a read, returns the timeout and a token that
    /// is canceled after the read.
    fn request(
        &self,
        key: &SecretKey,
        referenced: Option<Timestamp>,
    ) -> Option<(Duration, CancellationToken)> {
        let now = self.now();
        let mut state = self.0.state.lock();
        state.cache.request(key, Priority::Urgent, referenced, now);
        let limit = match state.cache.state(key) {
            Some(_) => state.cache.change_timeout(key, now),
            None => FIRST_READ_TIMEOUT,
        };
        (!limit.is_zero()).then(|| (limit, state.awaited.entry(key.clone()).or_default().clone()))
    }

    /// Calls `change` with the cache and the current time, and starts the reads that it schedules.
    fn update(&self, change: impl FnOnce(&mut SecretCache, Duration)) {
        change(&mut self.0.state.lock().cache, self.now());
        self.0.scheduled.notify_one();
    }

    fn now(&self) -> Duration {
        self.0.start.elapsed()
    }
}

/// Returns the cache key of a Secret that a resource references.
fn key(resource: &Resource, name: &str) -> SecretKey {
    (
        NamespacedName::new(resource.namespace(), name),
        Detail::Values,
    )
}

fn presence(state: &SecretState) -> Presence {
    match state {
        SecretState::Found(secret) => Presence::Found(secret.keys().map(Box::from).collect()),
        SecretState::Missing => Presence::Missing,
        SecretState::Forbidden => Presence::Forbidden,
    }
}

#[cfg(test)]
mod tests;
