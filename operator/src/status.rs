//! The status controller. It reports problems with Dapr resources as status conditions, and
//! publishes an Event when a condition gets worse. Runs on the leader only.

mod templates;
mod writer;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use tokio::time::{Instant, sleep};
use tracing::Instrument;
use trilby_k8s::{Event, WorkQueue};
use trilby_model::{Kind, NamespacedName, ObjectKey};
use trilby_operator_core::{
    resource::Resource,
    status::{
        AppPod, Apps, Readiness, StatusInputs, matched_apps, next_check, other_actor_stores, plan,
    },
};
use trilby_runtime::reconcile_span;

use crate::caches::Caches;
use crate::pods::Pods;
use crate::secrets::Secrets;
use crate::store::Stores;
use writer::StatusWriter;

pub(crate) use templates::{TemplateEvent, WorkloadTemplate, check_templates};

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

/// Runs the status controller, which writes conditions and Events. Never returns.
pub(crate) async fn run(client: Client, caches: Caches, readiness: Readiness) {
    let controller = Controller {
        start: Instant::now(),
        readiness,
        stores: caches.stores,
        secrets: caches.secrets,
        writer: StatusWriter::new(client),
        apps: None,
        queue: WorkQueue::new(1, RETRY_INTERVALS),
    };
    Box::pin(controller.run(&caches.pods)).await;
}

// === impl Controller ===

impl Controller {
    async fn run(mut self, pods: &Pods) {
        self.stores.of(Kind::Component).available().await;
        let mut changed = self.stores.notifications();
        let mut secrets = self.secrets.changes();
        let mut pods = pods.labeled_apps();
        let mut forget = tokio::time::interval(FORGET_INTERVAL);
        let mut timeout = pin!(sleep(PODS_TIMEOUT));
        loop {
            // Scopes cannot be checked until the pods have been listed.
            let is_ready = self.apps.is_some() || timeout.is_elapsed();
            // Handle watch events before queued work, so that no status is written twice.
            tokio::select! {
                biased;
                Some(name) = changed.recv() => self.queue.add(name, CHECK_DELAY),
                Some(secret) = secrets.recv() => self.add_users_of_secret(&secret),
                Some(event) = pods.recv() => self.handle_pods(event),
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
        for resource in self.stores.resources() {
            self.queue.add(resource.key(), CHECK_DELAY);
        }
    }

    fn forget_apps(&mut self) {
        let now = self.start.elapsed();
        let forgotten = self.apps.as_mut().map(|apps| apps.forget(now));
        self.add_scoped_to(&forgotten.unwrap_or_default());
    }

    fn add_scoped_to(&self, apps: &[NamespacedName]) {
        for app in apps {
            let resources = self.stores.list(&app.namespace);
            let id = Box::from(app.name.as_str());
            for resource in resources.filter(|resource| resource.scopes().contains(&id)) {
                self.queue.add(resource.key(), Duration::ZERO);
            }
        }
    }

    fn add_users_of_secret(&self, secret: &NamespacedName) {
        for resource in self.stores.users_of(secret) {
            self.queue.add(resource.key(), CHECK_DELAY);
        }
    }

    /// Queues the resources that mention a deleted Component.
    fn add_users_of(&self, deleted: &ObjectKey<Kind>) {
        if deleted.kind != Kind::Component {
            return;
        }
        let resources = self.stores.list(&deleted.namespace);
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
                self.writer.log_failure(name.kind, &error, wait);
            }
        }
    }

    /// Writes the status of a resource if the stored status is out of date. Returns the delay until
    /// the next check. A resource whose Secrets have not been read yet is queued again when they are.
    async fn check(&mut self, resource: &Resource) -> Result<Option<Duration>, kube::Error> {
        self.adopt_apps(resource);
        let Some(secrets) = self.secrets.known_presence(resource) else {
            return Ok(None);
        };
        let components = self.stores.of(Kind::Component).list(resource.namespace());
        let components: Vec<&Resource> = components.iter().map(|component| &**component).collect();
        let inputs = StatusInputs {
            secrets: &secrets,
            components: &components,
            apps: self.apps.as_ref(),
        };
        let now = trilby_runtime::now();
        let Some(plan) = plan(resource, inputs, self.readiness, now) else {
            return Ok(next_check(resource.conditions(), now));
        };
        self.writer.write(resource, &plan).await?;
        for other in other_actor_stores(resource, &components) {
            let mut name = resource.key();
            name.name = other.into();
            self.queue.add(name, CHECK_DELAY);
        }
        Ok(next_check(&plan.conditions, now))
    }

    /// Takes over the apps that the previous leader knew, from the status that it wrote. Otherwise,
    /// a restart would change the status of each resource whose app is scaled to zero.
    fn adopt_apps(&mut self, resource: &Resource) {
        let now = self.start.elapsed();
        if let Some(apps) = &mut self.apps
            && now < FORGET_INTERVAL
        {
            matched_apps(resource).for_each(|app| apps.remember(app, now));
        }
    }
}

#[cfg(test)]
mod tests;
