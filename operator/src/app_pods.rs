//! Answers questions about the pods of an app: how many exist, and which Configurations they use.
//!
//! The pod watch answers almost all of them. A watch can lag behind a new pod, so a namespace's pods
//! are listed before a sidecar is denied its Configuration.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, Shared};
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Client, Resource};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use trilby_identity_core::Workload;
use trilby_k8s::{Metadata, is_missing, list, scoped_api};
use trilby_model::{APP_ID, NamespacedName};
use trilby_operator_core::pods::{PodIndex, PodSummary};
use trilby_runtime::BoxError;

use crate::pods::Pods;

/// How long a pod list supplements the watch. The time exceeds the longest backoff of a watch.
const CACHE_TIME: Duration = Duration::from_mins(1);

/// Timeout for listing pods. Listing all pods of a large namespace takes several seconds.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Error for a failed pod list.
#[derive(Debug, thiserror::Error)]
#[error("failed to list pods in namespace {0}")]
pub(crate) struct PodsError(String, #[source] BoxError);

/// Looks up the pods of an app. Looking them up once per update stream would not be enough, because
/// pods can change while the stream is open.
#[derive(Clone)]
pub(crate) struct AppPods {
    client: Client,
    watch: Pods,
    reads: Arc<Mutex<HashMap<Scope, Read>>>,
}

/// The pods to list: a namespace, and optionally the value of the app ID label.
type Scope = (String, Option<String>);

/// A stream of pod metadata.
type PodList = BoxStream<'static, Result<Metadata<Pod>, kube::Error>>;

/// A pod list request whose result is shared by all waiting callers. The request continues even if
/// the first caller is canceled.
#[derive(Clone)]
struct Read {
    begun: Instant,
    /// The result of the previous request, which applies until this request has succeeded.
    previous: Option<Arc<PodIndex>>,
    pods: Shared<BoxFuture<'static, Result<Arc<PodIndex>, Arc<PodsError>>>>,
}

// === impl AppPods ===

impl AppPods {
    pub(crate) fn new(client: Client, watch: Pods) -> Self {
        Self {
            client,
            watch,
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
    pub(crate) async fn confirm_reference(
        &self,
        app: &Workload,
        name: &str,
    ) -> Result<bool, Arc<PodsError>> {
        let requested_at = Instant::now();
        let app = key(app);
        if self.is_known_reference(&app, name) {
            return Ok(true);
        }
        for scope in scopes(&app) {
            let pods = self.read_since(requested_at, &scope).await?;
            if pods.count(&app) > 0 {
                return Ok(pods.refers_to(&app, name));
            }
        }
        Ok(false)
    }

    /// Returns true if a known pod of the app references the Configuration. A sidecar that has
    /// received its Configuration is known. Pods are listed only if the watch has none of the app.
    ///
    /// # Errors
    ///
    /// Returns an error if listing the pods fails or times out.
    pub(crate) async fn refer_to(
        &self,
        app: &Workload,
        name: &str,
    ) -> Result<bool, Arc<PodsError>> {
        match self.watch.count(&key(app)) {
            0 => self.confirm_reference(app, name).await,
            _ => Ok(self.is_known_reference(&key(app), name)),
        }
    }

    /// Returns the number of pods of the app, or `None` if the watch has none.
    pub(crate) fn count(&self, app: &Workload) -> Option<usize> {
        let count = self.watch.count(&key(app));
        (count > 0).then_some(count)
    }

    /// Returns true if the watch or a recent list has a pod of the app with this Configuration.
    fn is_known_reference(&self, app: &NamespacedName, name: &str) -> bool {
        if self.watch.refer_to(app, name) {
            return true;
        }
        let mut reads = self.reads.lock();
        reads.retain(|_, read| read.pods.peek().is_none() || read.begun.elapsed() < CACHE_TIME);
        let scopes = scopes(app).into_iter();
        let mut lists = scopes.filter_map(|scope| reads.get(&scope)?.latest());
        lists.any(|pods| pods.refers_to(app, name))
    }

    /// Returns the result of a pod list that started at or after `requested_at`.
    async fn read_since(
        &self,
        requested_at: Instant,
        scope: &Scope,
    ) -> Result<Arc<PodIndex>, Arc<PodsError>> {
        loop {
            let read = self.current(requested_at, scope);
            let pods = read.pods.await?;
            if read.begun >= requested_at {
                return Ok(pods);
            }
        }
    }

    /// Returns the pod list request that is in flight or recent enough. If there is none, starts a
    /// new request.
    fn current(&self, requested_at: Instant, scope: &Scope) -> Read {
        let mut reads = self.reads.lock();
        if let Some(read) = reads.get(scope)
            && (read.begun >= requested_at || read.pods.peek().is_none())
        {
            return read.clone();
        }
        let reading = read(self.pods(scope), scope.0.clone());
        let read = Read {
            begun: Instant::now(),
            previous: reads.get(scope).and_then(Read::latest).cloned(),
            pods: reading
                .map(|result| result.map_err(Arc::new))
                .boxed()
                .shared(),
        };
        reads.insert(scope.clone(), read.clone());
        read
    }

    fn pods(&self, (namespace, app_id): &Scope) -> PodList {
        let params = ListParams::default();
        let (within, params) = if let Some(id) = app_id {
            (
                Some(namespace.as_str()),
                params.labels(&format!("{APP_ID}={id}")),
            )
        } else {
            let selector = format!("metadata.namespace={namespace}");
            (self.watch.namespace(), params.fields(&selector))
        };
        let api = scoped_api(self.client.clone(), within);
        list(api, params).boxed()
    }
}

// === impl Read ===

impl Read {
    fn latest(&self) -> Option<&Arc<PodIndex>> {
        let finished = self.pods.peek().and_then(|result| result.as_ref().ok());
        finished.or(self.previous.as_ref())
    }
}

fn key(app: &Workload) -> NamespacedName {
    NamespacedName::new(&app.namespace, &app.app_id)
}

/// Returns the lists in which to look for the pods of an app, in order. The list of the namespace
/// comes first, because all denied callers of a namespace can share it.
fn scopes(app: &NamespacedName) -> [Scope; 2] {
    [None, Some(app.name.to_string())].map(|app_id| (app.namespace.to_string(), app_id))
}

async fn read(pods: PodList, namespace: String) -> Result<Arc<PodIndex>, PodsError> {
    match timeout(READ_TIMEOUT, index(pods)).await {
        Ok(Ok(index)) => Ok(Arc::new(index)),
        Ok(Err(error)) if is_missing(&error) => Ok(Arc::default()),
        Ok(Err(error)) => Err(PodsError(namespace, error.into())),
        Err(error) => Err(PodsError(namespace, error.into())),
    }
}

async fn index(mut pods: PodList) -> Result<PodIndex, kube::Error> {
    let mut index = PodIndex::default();
    while let Some(pod) = pods.try_next().await? {
        if let Some(pod) = PodSummary::read(pod.meta()) {
            index.apply(pod);
        }
    }
    Ok(index)
}
