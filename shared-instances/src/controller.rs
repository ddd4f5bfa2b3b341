//! The control loop for shared instances. It reconciles an app whenever a relevant object changes,
//! and periodically. Only the elected leader runs it.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::OptionFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use kube::api::DynamicObject;
use kube::runtime::watcher::{self, Event};
use tracing::{Instrument, Span};
use trilby_k8s::{ConfigMapData, WorkQueue};
use trilby_model::NamespacedName;
use trilby_runtime::{chain, reconcile_span};
use trilby_shared_instances_core::{Apps, Registry, WatchedKind, decide};

use crate::context::Context;
use crate::reconcile::{Reconciled, State, reconcile};
use crate::reconciler::ReconcileJob;
use crate::watch::{changes, deleted_secrets, into_json};

/// Maximum number of apps that are reconciled concurrently.
const MAX_CONCURRENT: usize = 8;
/// Maximum time between successful reconciliations of an app. A periodic resync is needed because
/// permissions and the content of Secrets are not watched.
const RESYNC_INTERVAL: Duration = Duration::from_mins(10);
/// Initial and maximum backoff after a failed reconciliation.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_mins(5)];

struct Controller {
    context: Arc<Context>,
    registry: Registry,
    queue: WorkQueue<NamespacedName>,
    states: BTreeMap<NamespacedName, State>,
}

/// Runs the control loop forever. If `namespace` is given, only that namespace is watched.
pub(crate) async fn run(context: Arc<Context>, registry: Registry, namespace: Option<String>) {
    let mut changes = pin!(changes(&context.client, namespace.as_deref()));
    let mut deletions = pin!(deleted_secrets(&context.client, namespace.as_deref()));
    let mut reconciling = FuturesUnordered::new();
    let anchors = context.anchors.clone();
    let mut roots = anchors.ready().await;
    let mut images = context.rollout_images.clone();
    let mut controller = Controller::new(context, registry);
    loop {
        let has_images = images.as_ref().is_none_or(|data| data.borrow().is_some());
        let is_ready = controller.registry.is_ready() && has_images;
        tokio::select! {
            Some((watched, event)) = changes.next() => controller.handle_event(watched, event),
            Some(app) = deletions.next() => controller.queue.add(app, Duration::ZERO),
            app = controller.queue.next(), if is_ready => {
                reconciling.push(controller.start(app));
            }
            Some(reconciled) = reconciling.next() => controller.finish(reconciled),
            Some(Ok(())) = OptionFuture::from(images.as_mut().map(ConfigMapData::changed)) => {
                controller.enqueue(controller.registry.apps());
            }
            renewed = anchors.changed(&roots) => {
                roots = renewed;
                controller.enqueue(controller.registry.apps());
            }
        }
    }
}

// === impl Controller ===

impl Controller {
    fn new(context: Arc<Context>, registry: Registry) -> Self {
        Self {
            context,
            registry,
            queue: WorkQueue::new(MAX_CONCURRENT, RETRY_INTERVALS),
            states: BTreeMap::new(),
        }
    }

    fn handle_event(
        &mut self,
        watched: WatchedKind,
        event: Result<Event<DynamicObject>, watcher::Error>,
    ) {
        let apps = match event {
            Ok(Event::Init) => {
                self.registry.begin_list(watched);
                Apps::new()
            }
            Ok(Event::InitApply(object) | Event::Apply(object)) => {
                self.registry.apply(watched, &into_json(object))
            }
            Ok(Event::Delete(object)) => self.registry.delete(watched, &into_json(object)),
            Ok(Event::InitDone) => {
                tracing::debug!(kind = watched.resource_type().kind, "listed a kind");
                self.registry.end_list(watched)
            }
            Err(error) => self.handle_watch_error(watched, &error),
        };
        self.enqueue(apps);
    }

    /// Handles a watch error and returns the apps to reconcile.
    ///
    /// If the initial list request fails with 403 or 404, the kind is treated as empty until it can
    /// be listed. This rule does not apply to `SharedInstance`, because the controller cannot work
    /// without that kind.
    fn handle_watch_error(&mut self, watched: WatchedKind, error: &watcher::Error) -> Apps {
        let kind = watched.resource_type().kind;
        let is_missing = matches!(error, watcher::Error::InitialListFailed(kube::Error::Api(status))
            if matches!(status.code, 403 | 404));
        if !is_missing || watched == WatchedKind::Instances {
            tracing::warn!(error = chain(error), kind, "failed to watch kind; retrying");
            self.registry.skip(watched);
            return Apps::new();
        }
        if self.registry.is_listed(watched) {
            tracing::debug!(kind, error = chain(error), "failed to list kind again");
            return Apps::new();
        }
        tracing::info!(kind, "failed to list kind; skipping it: {error}");
        self.registry.set_missing(watched)
    }

    fn enqueue(&self, apps: Apps) {
        for app in apps {
            self.queue.add(app, Duration::ZERO);
        }
    }

    fn start(&mut self, app: NamespacedName) -> impl Future<Output = Reconciled> + use<> {
        let mut state = self.states.remove(&app).unwrap_or_default();
        let decision = decide(&self.registry, &app, trilby_runtime::now());
        let published = std::mem::replace(&mut state.notices, decision.notices.clone());
        let job = ReconcileJob {
            new_notices: decision
                .notices
                .iter()
                .filter(|notice| !published.contains(notice))
                .cloned()
                .collect(),
            defaults: self.registry.defaults(&app.namespace),
            observed: self.registry.objects(&app),
            decision,
        };
        let span = span(&app);
        reconcile(Arc::clone(&self.context), app, job, state).instrument(span)
    }

    /// Records the result of a reconciliation and schedules the next one. Failures are retried with
    /// backoff.
    fn finish(&mut self, reconciled: Reconciled) {
        let Reconciled { app, state, result } = reconciled;
        if !self.registry.knows(&app) {
            self.queue.succeeded(&app);
            return;
        }
        self.states.insert(app.clone(), state);
        match result {
            Ok(after) => {
                self.queue.succeeded(&app);
                self.queue
                    .add(app, after.unwrap_or(RESYNC_INTERVAL).min(RESYNC_INTERVAL));
            }
            Err(error) => {
                let error = chain(&error);
                span(&app).in_scope(|| {
                    tracing::warn!(error, "failed to reconcile shared instance; retrying");
                });
                self.queue.failed(app);
            }
        }
    }
}

/// Returns the span for a reconciliation of `app`.
fn span(app: &NamespacedName) -> Span {
    reconcile_span("shared-instances", app)
}

#[cfg(test)]
mod tests;
