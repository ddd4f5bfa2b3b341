//! Answers questions about the pods of an app: how many exist, and which Configurations they use.
//!
//! The pod watch answers almost all of them. A watch can lag behind a new pod, so the pods of an
//! unknown app are listed before a sidecar is denied its Configuration.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use trilby_identity_core::Workload;
use trilby_model::NamespacedName;
use trilby_operator_core::{pods::PodIndex, tokens::TokenSecret};
use trilby_runtime::BoxError;

use crate::pods::Pods;

/// How long a list of an app's pods answers further requests. This limits the load that denied
/// requests put on the API server. A new pod takes longer than this to start its sidecar.
const LIST_INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for listing pods. Listing all pods of a large cluster takes several seconds.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// Error for a failed pod list.
#[derive(Debug, thiserror::Error)]
#[error("failed to list pods in namespace {0}")]
pub(crate) struct PodsError(String, #[source] BoxError);

/// Looks up the pods of an app. Looking them up once per update stream would not be enough, because
/// pods can change while the stream is open.
#[derive(Clone)]
pub(crate) struct AppPods {
    watch: Pods,
    lists: Arc<Mutex<HashMap<NamespacedName, List>>>,
}

/// A request for the pods of one app, whose result is shared by all waiting callers.
#[derive(Clone)]
struct List {
    begun: Instant,
    pods: Shared<BoxFuture<'static, Result<Arc<PodIndex>, Arc<PodsError>>>>,
}

// === impl AppPods ===

impl AppPods {
    pub(crate) fn new(watch: Pods) -> Self {
        Self {
            watch,
            lists: Arc::default(),
        }
    }

    /// Returns true if a pod of the app references the Configuration.
    ///
    /// Before returning false, this method gives the watch [`LIST_INTERVAL`] to report a new pod. If
    /// the watch knows no pod of the app, it waits for a list of the app's pods instead, which started
    /// at most [`LIST_INTERVAL`] before this call. Each app has at most one list in flight.
    ///
    /// # Errors
    ///
    /// Returns an error if listing the pods fails or times out.
    pub(crate) async fn confirm_reference(
        &self,
        app: &Workload,
        name: &str,
    ) -> Result<bool, Arc<PodsError>> {
        let app = key(app);
        if self.watch.refer_to(&app, name) {
            return Ok(true);
        }
        if self.watch.count(&app) > 0 {
            sleep(LIST_INTERVAL).await;
        } else if self.recent_list(&app).await?.refers_to(&app, name) {
            return Ok(true);
        }
        // A pod with a hand-written sidecar lacks the label by which the list selects.
        within_timeout(&app, self.watch.all_listed().map(Ok)).await?;
        Ok(self.watch.refer_to(&app, name))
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
        let key = key(app);
        // Otherwise, each app that reconnects to a new operator would cause a list.
        within_timeout(&key, self.watch.labeled_listed().map(Ok)).await?;
        match self.watch.count(&key) {
            0 => self.confirm_reference(app, name).await,
            _ => Ok(self.watch.refer_to(&key, name)),
        }
    }

    /// Returns true if a known pod of the app references another Configuration, or none.
    pub(crate) fn refer_to_other(&self, app: &Workload, name: &str) -> bool {
        let app = key(app);
        self.watch
            .any(&app, |pods| pods.refers_to_other(&app, name))
    }

    /// Returns true if a known pod of the app references a Configuration that `matches`.
    ///
    /// # Errors
    ///
    /// Returns an error if the watch has not listed the pods in time.
    pub(crate) async fn refer_to_any(
        &self,
        app: &Workload,
        matches: impl Fn(&str) -> bool,
    ) -> Result<bool, Arc<PodsError>> {
        let app = key(app);
        within_timeout(&app, self.watch.labeled_listed().map(Ok)).await?;
        if self.watch.count(&app) == 0 {
            // A pod with a hand-written sidecar lacks the label.
            within_timeout(&app, self.watch.all_listed().map(Ok)).await?;
        }
        let refer = |pods: &PodIndex| pods.configurations(&app).any(&matches);
        Ok(self.watch.any(&app, refer))
    }

    /// Returns true if a pod of the app disables daprd's secret store `kubernetes`. Pods are listed
    /// only if the watch has none of the app.
    ///
    /// # Errors
    ///
    /// Returns an error if listing the pods fails or times out.
    pub(crate) async fn lack_built_in_store(&self, app: &Workload) -> Result<bool, Arc<PodsError>> {
        let app = key(app);
        within_timeout(&app, self.watch.labeled_listed().map(Ok)).await?;
        let lack = |pods: &PodIndex| pods.lacks_built_in_store(&app);
        match self.watch.count(&app) {
            0 => Ok(lack(&*self.recent_list(&app).await?)),
            _ => Ok(self.watch.any(&app, lack)),
        }
    }

    /// Returns the token Secrets of the app's known pods. Every sidecar needs this result to start, so
    /// the pods of an unknown app are not listed.
    ///
    /// # Errors
    ///
    /// Returns an error if the watch has not listed the pods in time.
    pub(crate) async fn token_secrets(
        &self,
        app: &Workload,
    ) -> Result<Vec<TokenSecret>, Arc<PodsError>> {
        let app = key(app);
        within_timeout(&app, self.watch.labeled_listed().map(Ok)).await?;
        Ok(self.watch.token_secrets(&app))
    }

    /// Returns the number of pods of the app, or `None` if the watch has none.
    pub(crate) fn count(&self, app: &Workload) -> Option<usize> {
        let count = self.watch.count(&key(app));
        (count > 0).then_some(count)
    }

    async fn recent_list(&self, app: &NamespacedName) -> Result<Arc<PodIndex>, Arc<PodsError>> {
        let requested_at = Instant::now();
        loop {
            let list = self.current_list(app);
            let pods = list.pods.await?;
            if list.begun + LIST_INTERVAL >= requested_at {
                return Ok(pods);
            }
        }
    }

    /// Returns the app's list if it is recent or in flight, and starts a new one otherwise.
    fn current_list(&self, app: &NamespacedName) -> List {
        let mut lists = self.lists.lock();
        lists.retain(|_, list| list.is_current());
        let list = lists.entry(app.clone());
        list.or_insert_with(|| List::start(self.watch.clone(), app.clone()))
            .clone()
    }
}

// === impl List ===

impl List {
    fn start(watch: Pods, app: NamespacedName) -> Self {
        let pods = async move { within_timeout(&app, watch.list(&app)).await.map(Arc::new) };
        Self {
            begun: Instant::now(),
            pods: pods.boxed().shared(),
        }
    }

    /// Returns true if the list is recent, or a caller still waits for it.
    fn is_current(&self) -> bool {
        let is_awaited = self.pods.peek().is_none() && self.pods.strong_count() > Some(1);
        is_awaited || self.begun.elapsed() < LIST_INTERVAL
    }
}

fn key(app: &Workload) -> NamespacedName {
    NamespacedName::new(&app.namespace, &app.app_id)
}

async fn within_timeout<T>(
    app: &NamespacedName,
    listing: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, Arc<PodsError>> {
    let failed = |error: BoxError| Arc::new(PodsError(app.namespace.to_string(), error));
    let listed = timeout(LIST_TIMEOUT, listing).await;
    let listed = listed.map_err(|error| failed(error.into()))?;
    listed.map_err(|error| failed(error.into()))
}
