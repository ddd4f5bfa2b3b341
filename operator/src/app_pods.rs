//! Reads the metadata of an app's pods on demand. The operator uses the metadata to count the pods
//! and to find their Configurations.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, Shared};
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use kube::api::{ListParams, PartialObjectMeta};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use trilby_identity_core::Workload;
use trilby_k8s::{is_missing, list, scoped_api};
use trilby_model::APP_ID;
use trilby_operator_core::configuration_refs::ConfigurationRefs;
use trilby_runtime::BoxError;

/// How long a pod list is cached. The cache lets sidecars that start together share one read. A
/// request is never denied based on a cached list.
const CACHE_TIME: Duration = Duration::from_mins(1);

/// Timeout for listing pods. Listing all pods of a large namespace takes several seconds.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Error for a failed pod list.
#[derive(Debug, thiserror::Error)]
#[error("failed to list pods in namespace {0}")]
pub(crate) struct PodsError(String, #[source] BoxError);

/// Reads the metadata of an app's pods on demand. Reading it once per update stream would not be
/// enough, because pods can change while the stream is open.
#[derive(Clone)]
pub(crate) struct AppPods {
    client: Client,
    watched: Option<String>,
    reads: Arc<Mutex<HashMap<Scope, Read>>>,
}

/// The pods to list: a namespace, and optionally the value of the app ID label.
type Scope = (String, Option<String>);

/// A stream of pod metadata.
type Pods = BoxStream<'static, Result<PartialObjectMeta<Pod>, kube::Error>>;

/// A pod list request whose result is shared by all waiting callers. The request continues even if
/// the first caller is canceled.
#[derive(Clone)]
struct Read {
    begun: Instant,
    refs: Shared<BoxFuture<'static, Result<Arc<ConfigurationRefs>, Arc<PodsError>>>>,
}

// === impl AppPods ===

impl AppPods {
    /// Creates a reader, restricted to the `watched` namespace if it is set.
    pub(crate) fn new(client: Client, watched: Option<String>) -> Self {
        Self {
            client,
            watched,
            reads: Arc::default(),
        }
    }

    /// Returns true if a pod of the app references the Configuration.
    ///
    /// Before returning false, this method always waits for a pod list request that started after
    /// this call. Concurrent callers share the list requests, and only one request is in flight at
    /// a time.
    ///
    /// # Errors
    ///
    /// Returns an error if listing the pods fails or times out.
    pub(crate) async fn refer_to(
        &self,
        app: &Workload,
        name: &str,
    ) -> Result<bool, Arc<PodsError>> {
        let requested_at = Instant::now();
        // Query by label only if the namespace list has no pod of the app. A denied caller must not
        // cause a separate read for each of its calls.
        let scopes = [None, Some(app.app_id.clone())];
        let scopes = scopes.map(|app_id| (app.namespace.clone(), app_id));
        let mut known = scopes.iter().filter_map(|scope| self.known(scope));
        if known.any(|refs| refs.contains(&app.app_id, name)) {
            return Ok(true);
        }
        for scope in scopes {
            let refs = self.read_since(requested_at, &scope).await?;
            if refs.pods(&app.app_id) > 0 {
                return Ok(refs.contains(&app.app_id, name));
            }
        }
        Ok(false)
    }

    /// Returns the number of pods of the app. The result may be cached.
    ///
    /// # Errors
    ///
    /// Returns an error if listing the pods fails or times out.
    pub(crate) async fn count(&self, app: &Workload) -> Result<usize, Arc<PodsError>> {
        let scope = (app.namespace.clone(), None);
        let refs = match self.known(&scope) {
            Some(refs) => refs,
            None => self.read_since(Instant::now(), &scope).await?,
        };
        Ok(refs.pods(&app.app_id))
    }

    /// Returns the cached Configuration references of the pods in `scope`, unless the cache entry
    /// has expired.
    fn known(&self, scope: &Scope) -> Option<Arc<ConfigurationRefs>> {
        let mut reads = self.reads.lock();
        reads.retain(|_, read| read.refs.peek().is_none() || read.begun.elapsed() < CACHE_TIME);
        let read = reads.get(scope)?.refs.peek()?;
        read.as_ref().ok().cloned()
    }

    /// Returns the result of a pod list that started at or after `requested_at`.
    async fn read_since(
        &self,
        requested_at: Instant,
        scope: &Scope,
    ) -> Result<Arc<ConfigurationRefs>, Arc<PodsError>> {
        loop {
            let read = self.current(requested_at, scope);
            let refs = read.refs.await?;
            if read.begun >= requested_at {
                return Ok(refs);
            }
        }
    }

    /// Returns the pod list request that is in flight or recent enough. If there is none, starts a
    /// new request.
    fn current(&self, requested_at: Instant, scope: &Scope) -> Read {
        let mut reads = self.reads.lock();
        if let Some(read) = reads.get(scope)
            && (read.begun >= requested_at || read.refs.peek().is_none())
        {
            return read.clone();
        }
        let reading = read(self.pods(scope), scope.0.clone());
        let read = Read {
            begun: Instant::now(),
            refs: reading
                .map(|result| result.map_err(Arc::new))
                .boxed()
                .shared(),
        };
        reads.insert(scope.clone(), read.clone());
        read
    }

    fn pods(&self, (namespace, app_id): &Scope) -> Pods {
        let params = ListParams::default();
        let (within, params) = if let Some(id) = app_id {
            (Some(namespace), params.labels(&format!("{APP_ID}={id}")))
        } else {
            let selector = format!("metadata.namespace={namespace}");
            (self.watched.as_ref(), params.fields(&selector))
        };
        let api = scoped_api(self.client.clone(), within.map(String::as_str));
        list(api, params).boxed()
    }
}

async fn read(pods: Pods, namespace: String) -> Result<Arc<ConfigurationRefs>, PodsError> {
    match timeout(READ_TIMEOUT, refs(pods, &namespace)).await {
        Ok(Ok(refs)) => Ok(Arc::new(refs)),
        Ok(Err(error)) if is_missing(&error) => Ok(Arc::default()),
        Ok(Err(error)) => Err(PodsError(namespace, error.into())),
        Err(error) => Err(PodsError(namespace, error.into())),
    }
}

async fn refs(mut pods: Pods, namespace: &str) -> Result<ConfigurationRefs, kube::Error> {
    let mut refs = ConfigurationRefs::default();
    let none = BTreeMap::new();
    while let Some(PartialObjectMeta { metadata, .. }) = pods.try_next().await? {
        // Check the namespace again, because a server may ignore the field selector.
        if let Some(name) = &metadata.name
            && metadata.namespace.as_deref() == Some(namespace)
        {
            refs.add_pod(name, metadata.annotations.as_ref().unwrap_or(&none));
        }
    }
    Ok(refs)
}
