//! Reads what the pods of an app say: metadata only, and only when it matters.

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

/// What a pod was seen to name is its app's for so long: sidecars that start together cost one read. A
/// denial is never made of an old read.
const CACHE_TIME: Duration = Duration::from_mins(1);

/// A read of all pods of a big namespace takes seconds.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Why it is not known what the pods say.
#[derive(Debug, thiserror::Error)]
#[error("list the pods of namespace {0}")]
pub(crate) struct PodsError(String, #[source] BoxError);

/// Reads what the pods of an app say when it matters: not what they said when a stream began.
#[derive(Clone)]
pub(crate) struct AppPods {
    client: Client,
    watched: Option<String>,
    reads: Arc<Mutex<HashMap<Scope, Read>>>,
}

/// Whose pods are read: those of a namespace, or of one app of it by their label.
type Scope = (String, Option<String>);

/// The metadata of pods.
type Pods = BoxStream<'static, Result<PartialObjectMeta<Pod>, kube::Error>>;

/// A read that all who wait for it share. It goes on when the first of them gives up.
#[derive(Clone)]
struct Read {
    begun: Instant,
    refs: Shared<BoxFuture<'static, Result<Arc<ConfigurationRefs>, Arc<PodsError>>>>,
}

// === impl AppPods ===

impl AppPods {
    /// Reads through a client, in one namespace if it is given.
    pub(crate) fn new(client: Client, watched: Option<String>) -> Self {
        Self {
            client,
            watched,
            reads: Arc::default(),
        }
    }

    /// Whether a pod of the app refers to a Configuration. A "no" comes from pods that were read after
    /// the question: callers who get one share these reads, and there is one at a time.
    ///
    /// # Errors
    ///
    /// If the pods cannot be listed.
    pub(crate) async fn refer_to(
        &self,
        app: &Workload,
        name: &str,
    ) -> Result<bool, Arc<PodsError>> {
        let asked = Instant::now();
        // The label is asked for where the namespace seems to have no pod of the app, and only then: who is
        // denied must not cause a read for each of its calls.
        let scopes = [None, Some(app.app_id.clone())];
        let scopes = scopes.map(|app_id| (app.namespace.clone(), app_id));
        let mut known = scopes.iter().filter_map(|scope| self.known(scope));
        if known.any(|refs| refs.contains(&app.app_id, name)) {
            return Ok(true);
        }
        for scope in scopes {
            let refs = self.read_since(asked, &scope).await?;
            if refs.pods(&app.app_id) > 0 {
                return Ok(refs.contains(&app.app_id, name));
            }
        }
        Ok(false)
    }

    /// How many pods the app has, or had not long ago.
    ///
    /// # Errors
    ///
    /// If the pods cannot be listed.
    pub(crate) async fn count(&self, app: &Workload) -> Result<usize, Arc<PodsError>> {
        let scope = (app.namespace.clone(), None);
        let refs = match self.known(&scope) {
            Some(refs) => refs,
            None => self.read_since(Instant::now(), &scope).await?,
        };
        Ok(refs.pods(&app.app_id))
    }

    /// What was read not too long ago.
    fn known(&self, scope: &Scope) -> Option<Arc<ConfigurationRefs>> {
        let mut reads = self.reads.lock();
        reads.retain(|_, read| read.refs.peek().is_none() || read.begun.elapsed() < CACHE_TIME);
        let read = reads.get(scope)?.refs.peek()?;
        read.as_ref().ok().cloned()
    }

    /// What pods say in a read that began at `asked` or later.
    async fn read_since(
        &self,
        asked: Instant,
        scope: &Scope,
    ) -> Result<Arc<ConfigurationRefs>, Arc<PodsError>> {
        loop {
            let read = self.current(asked, scope);
            let refs = read.refs.await?;
            if read.begun >= asked {
                return Ok(refs);
            }
        }
    }

    /// The read under way, or one that is new enough, or a new one.
    fn current(&self, asked: Instant, scope: &Scope) -> Read {
        let mut reads = self.reads.lock();
        if let Some(read) = reads.get(scope)
            && (read.begun >= asked || read.refs.peek().is_none())
        {
            return read.clone();
        }
        let reading = read(self.pods(scope), scope.0.clone());
        let read = Read {
            begun: Instant::now(),
            refs: reading.map(|it| it.map_err(Arc::new)).boxed().shared(),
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
    let (mut refs, none) = (ConfigurationRefs::default(), BTreeMap::new());
    while let Some(PartialObjectMeta { metadata, .. }) = pods.try_next().await? {
        // Servers may pass over selectors, so the namespace is compared again.
        if let Some(name) = &metadata.name
            && metadata.namespace.as_deref() == Some(namespace)
        {
            refs.add_pod(name, metadata.annotations.as_ref().unwrap_or(&none));
        }
    }
    Ok(refs)
}
