//! The status controller. It reports problems with Dapr resources as status conditions, and
//! publishes an Event when a condition gets worse. Runs on the leader only.

mod templates;
mod writer;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{Stream, StreamExt};
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use kube::api::{ListParams, ObjectMeta, PartialObjectMeta};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::{Instant, sleep};
use tracing::Instrument;
use trilby_k8s::{Event, WorkQueue, scoped_api, watch_reduced};
use trilby_model::{APP_ID, Kind, NamespacedName, ObjectKey};
use trilby_operator_core::{
    resource::Resource,
    status::{AppPod, Apps, Readiness, StatusInputs, next_check, other_actor_stores, plan},
};
use trilby_runtime::{BoxError, reconcile_span};

use crate::secrets::Secrets;
use crate::store::Stores;
use writer::StatusWriter;

pub(crate) use templates::check_templates;

/// How long to wait for the first pod list. After this time, statuses are written without checking
/// `scopes`.
const PODS_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval for removing apps whose retention period has expired.
const FORGET_INTERVAL: Duration = Duration::from_hours(1);

/// Delay before a changed resource is checked. During the delay, other resources that were applied
/// at the same time can arrive in the stores.
const CHECK_DELAY: Duration = Duration::from_secs(2);

/// Minimum and maximum delay before a retry.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(5), Duration::from_mins(5)];

/// Maintains the status of all resources in the stores.
struct Controller {
    start: Instant,
    readiness: Readiness,
    stores: Stores,
    secrets: Secrets,
    writer: StatusWriter,
    apps: Option<Apps>,
    queue: WorkQueue<ObjectKey<Kind>>,
}

/// Runs the status controller, which writes conditions and Events. Never returns. Pods are watched
/// in `namespace`, or in all namespaces if `namespace` is `None`.
pub(crate) async fn run(
    client: Client,
    namespace: Option<String>,
    stores: Stores,
    readiness: Readiness,
) {
    let pods = scoped_api(client.clone(), namespace.as_deref());
    let labeled = ListParams::default().labels(APP_ID);
    let read = |pod: PartialObjectMeta<Pod>| app_pod(pod.metadata);
    let pods = watch_reduced(pods, "Pod", labeled, read);
    let controller = Controller {
        start: Instant::now(),
        readiness,
        stores,
        secrets: Secrets::new(client.clone()),
        writer: StatusWriter::new(client),
        apps: None,
        queue: WorkQueue::new(1, RETRY_INTERVALS),
    };
    Box::pin(controller.run(pods)).await;
}

fn app_pod(metadata: ObjectMeta) -> Option<AppPod> {
    let app = NamespacedName::new(&metadata.namespace?, metadata.labels?.get(APP_ID)?);
    Some((app, metadata.name?.into()))
}

// === impl Controller ===

impl Controller {
    async fn run(mut self, pods: impl Stream<Item = Event<AppPod>>) {
        self.stores.of(Kind::Component).available().await;
        let (observer, mut changed) = unbounded_channel();
        for store in self.stores.all() {
            store.notify(observer.clone());
        }
        let mut forget = tokio::time::interval(FORGET_INTERVAL);
        let mut pods = pin!(pods);
        let mut timeout = pin!(sleep(PODS_TIMEOUT));
        loop {
            // Scopes cannot be checked until the pods have been listed.
            let is_ready = self.apps.is_some() || timeout.is_elapsed();
            // Handle watch events before queued work, so that no status is written twice.
            tokio::select! {
                biased;
                Some(name) = changed.recv() => self.queue.add(name, CHECK_DELAY),
                Some(event) = pods.next() => self.handle_pods(event),
                _ = forget.tick() => self.forget_apps(),
                () = &mut timeout, if !is_ready => {}
                name = self.queue.next(), if is_ready => {
                    let span = reconcile_span("status", &name);
                    self.reconcile(name).instrument(span).await;
                }
            }
        }
    }

    fn handle_pods(&mut self, event: Event<AppPod>) {
        let now = self.start.elapsed();
        let was_listed = self.apps.is_some();
        let apps = self.apps.get_or_insert_default();
        let new = match event {
            Event::Reset(pods) => apps.reset(pods, now),
            Event::Apply(pod) => apps.apply(pod).into_iter().collect(),
            Event::Delete(pod) => {
                apps.delete(&pod, now);
                Vec::new()
            }
        };
        if was_listed {
            return self.add_scoped_to(&new);
        }
        // Resources that were checked before the first pod list have no `ScopesMatched` condition
        // yet.
        for name in self.stores.all().iter().flat_map(|store| store.names()) {
            self.queue.add(name, CHECK_DELAY);
        }
    }

    fn forget_apps(&mut self) {
        let now = self.start.elapsed();
        let forgotten = self.apps.as_mut().map(|apps| apps.forget(now));
        self.add_scoped_to(&forgotten.unwrap_or_default());
    }

    fn add_scoped_to(&self, apps: &[NamespacedName]) {
        for app in apps {
            let stores = self.stores.all().iter();
            let resources = stores.flat_map(|store| store.list(&app.namespace));
            let id = Box::from(app.name.as_str());
            for resource in resources.filter(|resource| resource.scopes().contains(&id)) {
                self.queue.add(resource.key(), Duration::ZERO);
            }
        }
    }

    /// Queues the resources that mention a deleted Component.
    fn add_users_of(&self, deleted: &ObjectKey<Kind>) {
        if deleted.kind != Kind::Component {
            return;
        }
        let stores = self.stores.all().iter();
        let resources = stores.flat_map(|store| store.list(&deleted.namespace));
        let name = format!("{:?}", deleted.name);
        let names = |resource: &Arc<Resource>| {
            let mut parts = resource.json().windows(name.len());
            parts.any(|part| part == name.as_bytes())
        };
        for resource in resources.filter(names) {
            self.queue.add(resource.key(), Duration::ZERO);
        }
    }

    /// Checks one resource. Failures are retried with exponential backoff.
    async fn reconcile(&mut self, name: ObjectKey<Kind>) {
        let store = self.stores.of(name.kind);
        let checked = if let Some(resource) = store.get(&name.namespace, &name.name) {
            self.check(&resource).await
        } else {
            self.add_users_of(&name);
            Ok(None)
        };
        match checked {
            Ok(next) => {
                self.queue.succeeded(&name);
                if let Some(wait) = next {
                    self.queue.add(name, wait);
                }
            }
            Err(error) => {
                let wait = self.queue.failed(name.clone());
                self.writer.log_failure(name.kind, &*error, wait);
            }
        }
    }

    /// Writes the status of a resource if the stored status is out of date. Returns the delay until
    /// the next check.
    async fn check(&mut self, resource: &Resource) -> Result<Option<Duration>, BoxError> {
        let namespace = resource.namespace();
        let names = resource.secrets().iter();
        let secrets = self
            .secrets
            .presence(namespace, names.map(|name| &**name))
            .await?;
        let components = self.stores.of(Kind::Component).list(namespace);
        let components: Vec<&Resource> = components.iter().map(|component| &**component).collect();
        let inputs = StatusInputs {
            secrets: &secrets,
            components: &components,
            apps: self.apps.as_ref(),
        };
        let now = trilby_runtime::now();
        let Some(plan) = plan(resource, inputs, self.readiness, now) else {
            return Ok(next_check(resource, resource.conditions(), now));
        };
        self.writer.write(resource, &plan).await?;
        for other in other_actor_stores(resource, &components) {
            let mut name = resource.key();
            name.name = other.into();
            self.queue.add(name, CHECK_DELAY);
        }
        Ok(next_check(resource, &plan.conditions, now))
    }
}

#[cfg(test)]
mod tests;
