//! Performs the reads that the cache schedules.

use std::time::Duration;

use futures::future::OptionFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use k8s_openapi::api::core::v1::Secret as KubernetesSecret;
use kube::Api;
use tokio::time::{sleep_until, timeout};
use trilby_config::name::is_subdomain;
use trilby_k8s::is_forbidden;
use trilby_model::NamespacedName;
use trilby_operator_core::{
    rotation::SecretRead,
    secret_cache::{Detail, ReadOutcome, SecretKey, SecretState},
    secrets::Secret,
};
use trilby_runtime::chain;

use super::Secrets;
use crate::store::Stores;

/// Maximum number of concurrent reads. The limit protects the API server, and leaves room on the
/// connection for renewing the Lease.
const MAX_CONCURRENT: usize = 16;

/// Timeout for one read. Without it, a few requests that hang would block all others for a minute.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

impl Secrets {
    /// Reads each Secret when it is due. Never returns.
    pub(super) async fn run_reads(&self, stores: &Stores) {
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < MAX_CONCURRENT
                && let Some(key) = self.start_read()
            {
                running.push(self.run_read(key, stores));
            }
            let next = self.0.state.lock().cache.next_retry();
            let due = OptionFuture::from(next.map(|at| sleep_until(self.0.start + at)));
            tokio::select! {
                Some(()) = running.next() => {}
                Some(()) = due, if running.len() < MAX_CONCURRENT => {}
                () = self.0.scheduled.notified() => {}
            }
        }
    }

    fn start_read(&self) -> Option<SecretKey> {
        self.0.state.lock().cache.start_read(self.now())
    }

    /// Reads a Secret, and notifies the sidecars that need its new values. If the Secret was missing,
    /// this includes the resources that were withheld for lack of it.
    async fn run_read(&self, key: SecretKey, stores: &Stores) {
        let outcome = self.fetch(&key.0).await;
        let before = self.0.state.lock().cache.state(&key).cloned();
        self.finish_read(&key, outcome.clone());
        let (ReadOutcome::Found(after, _), (secret, Detail::Values)) = (&outcome, &key) else {
            return;
        };
        if before == Some(SecretState::Missing) {
            stores.resend_users_of(secret);
        }
        let read = SecretRead {
            name: &secret.name,
            before: before.as_ref(),
            after,
        };
        stores.rotate_users_of(secret, read);
    }

    /// Records the outcome of a read, and notifies the observer and the callers that wait.
    fn finish_read(&self, key: &SecretKey, outcome: ReadOutcome) {
        let now = self.now();
        let mut state = self.0.state.lock();
        if state.cache.finish_read(key, outcome, now)
            && let Some(observer) = &state.observer
        {
            // Sending fails only if this replica is no longer the leader.
            let _ = observer.send(key.0.clone());
        }
        if state.cache.state(key).is_some()
            && state.cache.change_timeout(key, now).is_zero()
            && let Some(read) = state.awaited.remove(key)
        {
            read.cancel();
        }
    }

    /// Fetches a Secret from the API server. An invalid name is treated as not found. Without this
    /// check, users could choose a Secret name that reaches other API paths.
    async fn fetch(&self, secret: &NamespacedName) -> ReadOutcome {
        if !is_subdomain(&secret.name) {
            return ReadOutcome::Missing;
        }
        let api = Api::<KubernetesSecret>::namespaced(self.0.client.clone(), &secret.namespace);
        let (outcome, error) = match timeout(READ_TIMEOUT, api.get_opt(&secret.name)).await {
            Ok(Ok(object)) => return object.map_or(ReadOutcome::Missing, found),
            Ok(Err(error)) if is_forbidden(&error) => (ReadOutcome::Refused, chain(&error)),
            Ok(Err(error)) => (ReadOutcome::Failed, chain(&error)),
            Err(error) => (ReadOutcome::Failed, chain(&error)),
        };
        tracing::warn!(error, %secret, "failed to read Secret; retrying");
        outcome
    }
}

fn found(object: KubernetesSecret) -> ReadOutcome {
    let writes = object.metadata.managed_fields.into_iter().flatten();
    let times = writes.filter_map(|write| write.time);
    let written = times.chain(object.metadata.creation_timestamp).max();
    let data = object.data.unwrap_or_default().into_iter();
    let secret = Secret::new(data.map(|(key, value)| (key, value.0)).collect());
    let secret = secret.with_uid(&object.metadata.uid.unwrap_or_default());
    let secret = secret.written_at(written.map(|time| time.0));
    let version = object.metadata.resource_version.unwrap_or_default();
    ReadOutcome::Found(secret, version.into())
}
