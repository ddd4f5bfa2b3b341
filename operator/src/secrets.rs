//! Reads Kubernetes Secrets on demand when a resource references them. The Secrets are cached only
//! briefly.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret as KubernetesSecret;
use kube::{Api, Client};
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep};
use trilby_config::name::is_subdomain;
use trilby_k8s::is_forbidden;
use trilby_model::NamespacedName;
use trilby_operator_core::{secrets::Secret, status::Presence};

/// How long a Secret is cached. Sidecars that start together share one read, and changes are still
/// seen quickly.
const CACHE_TIME: Duration = Duration::from_secs(2);

/// Pause between a controller's API calls. The pause keeps a controller with many objects from
/// flooding the API server.
pub(crate) const CALL_INTERVAL: Duration = Duration::from_millis(20);

/// Error for a failed Secret read. A Secret that does not exist is not an error.
#[derive(Debug, thiserror::Error)]
#[error("failed to read Secret {0}")]
pub(crate) struct SecretError(NamespacedName, #[source] kube::Error);

/// Reads Secrets from the API server, with a short-lived cache.
#[derive(Clone)]
pub(crate) struct Secrets {
    client: Client,
    /// Recent reads by Secret.
    recent: Arc<Mutex<HashMap<NamespacedName, Read>>>,
}

/// The start time of a read and its shared result.
type Read = (Instant, SharedSecret);
type SharedSecret = Arc<OnceCell<Option<Secret>>>;

// === impl SecretError ===

impl SecretError {
    /// Returns true if the operator is not allowed to read the Secret.
    pub(crate) fn is_forbidden(&self) -> bool {
        is_forbidden(&self.1)
    }
}

// === impl Secrets ===

impl Secrets {
    /// Creates a reader with an empty cache.
    pub(crate) fn new(client: Client) -> Self {
        Self {
            client,
            recent: Arc::default(),
        }
    }

    /// Returns a Secret, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the request fails for any reason other than `NotFound`.
    pub(crate) async fn read(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Secret>, SecretError> {
        let recent = self.recent(namespace, name);
        let read = recent.get_or_try_init(|| self.fetch(namespace, name)).await;
        read.cloned()
            .map_err(|source| SecretError(NamespacedName::new(namespace, name), source))
    }

    /// Looks up whether each Secret exists and which keys it has. Pauses after each read.
    ///
    /// # Errors
    ///
    /// Returns an error if a request fails for any reason other than `NotFound` or `Forbidden`.
    pub(crate) async fn presence<'a>(
        &self,
        namespace: &str,
        names: impl Iterator<Item = &'a str>,
    ) -> Result<BTreeMap<Box<str>, Presence>, SecretError> {
        let mut found = BTreeMap::new();
        for name in names {
            let presence = match self.read(namespace, name).await {
                Ok(Some(secret)) => Presence::Found(secret.keys().map(Box::from).collect()),
                Ok(None) => Presence::Missing,
                Err(error) if error.is_forbidden() => Presence::Forbidden,
                Err(error) => return Err(error),
            };
            found.insert(name.into(), presence);
            sleep(CALL_INTERVAL).await;
        }
        Ok(found)
    }

    fn recent(&self, namespace: &str, name: &str) -> SharedSecret {
        let mut recent = self.recent.lock();
        recent.retain(|_, (since, _)| since.elapsed() < CACHE_TIME);
        let entry = recent.entry(NamespacedName::new(namespace, name));
        let (_, secret) = entry.or_insert_with(|| (Instant::now(), Arc::default()));
        Arc::clone(secret)
    }

    /// Fetches a Secret from the API server. An invalid name is treated as not found. Without this
    /// check, users could choose a Secret name that reaches other API paths.
    async fn fetch(&self, namespace: &str, name: &str) -> Result<Option<Secret>, kube::Error> {
        if !is_subdomain(name) {
            return Ok(None);
        }
        let api: Api<KubernetesSecret> = Api::namespaced(self.client.clone(), namespace);
        let secret = api.get_opt(name).await?;
        Ok(secret.map(|secret| {
            let data = secret.data.unwrap_or_default().into_iter();
            Secret::new(data.map(|(key, value)| (key, value.0)).collect())
        }))
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;
    use trilby_k8s::testing::scripted_api;

    use super::*;

    #[rstest]
    #[case::found(200, "redis", Ok(true), 1)]
    #[case::missing(404, "redis", Ok(false), 1)]
    #[case::forbidden(403, "redis", Err("failed to read Secret shop/redis"), 1)]
    #[case::failed(500, "redis", Err("failed to read Secret shop/redis"), 1)]
    #[case::path(200, "../../bank/secrets/x", Ok(false), 0)]
    #[tokio::test]
    async fn only_failed_reads_are_errors(
        #[case] code: u16,
        #[case] name: &str,
        #[case] expected: Result<bool, &str>,
        #[case] calls: usize,
    ) {
        let script = scripted_api(move |_, path| {
            assert_eq!(path, "/api/v1/namespaces/shop/secrets/redis");
            let reason = if code == 404 { "NotFound" } else { "" };
            let data = json!({"key": "c3VwZXI="});
            let body = json!({"metadata": {}, "data": data, "code": code, "reason": reason});
            (code, body)
        });
        let read = Secrets::new(script.client()).read("shop", name).await;
        let secret = Secret::new([("key".to_owned(), b"super".to_vec())].into());
        let expected = expected.map(|is_found| is_found.then_some(secret));
        assert_eq!(
            read.map_err(|error| error.to_string()),
            expected.map_err(str::to_owned)
        );
        assert_eq!(script.calls().len(), calls);
    }

    #[tokio::test(start_paused = true)]
    async fn reads_within_cache_time_share_one_request() {
        let script = scripted_api(|_, _| (200, json!({"metadata": {}})));
        let secrets = Secrets::new(script.client());
        for calls in [1, 1, 2] {
            secrets.read("shop", "redis").await.unwrap();
            assert_eq!(script.calls().len(), calls);
            tokio::time::advance(CACHE_TIME / 2).await;
        }
    }
}
