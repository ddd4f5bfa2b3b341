//! Reconciles the instance of each app whenever something changes that decides about it, and again
//! after a while. Only the leader does.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use kube::api::DynamicObject;
use kube::runtime::watcher::{self, Event};
use trilby_k8s::WorkQueue;
use trilby_runtime::chain;
use trilby_shared_instances_core::{AppKey, Apps, Registry, Source};

use crate::context::Context;
use crate::reconcile::{Job, Reconciled, State, reconcile};
use crate::watch::{changes, whole};

/// Apps that are reconciled at once.
const MAX_CONCURRENT: usize = 8;
/// How long until an app is reconciled without an event: Secrets and permissions are not watched.
const RESYNC: Duration = Duration::from_mins(10);
/// The first and the longest backoff after a failed reconciliation.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_mins(5)];

struct Controller {
    context: Arc<Context>,
    registry: Registry,
    queue: WorkQueue<AppKey>,
    states: BTreeMap<AppKey, State>,
}

/// Reconciles for ever, in one namespace if it is given.
pub(crate) async fn run(context: Arc<Context>, registry: Registry, namespace: Option<String>) {
    let mut changes = pin!(changes(&context.client, namespace.as_deref()));
    let mut reconciling = FuturesUnordered::new();
    let anchors = context.anchors.clone();
    let mut roots = anchors.ready().await;
    let mut controller = Controller::new(context, registry);
    loop {
        let is_ready = controller.registry.is_ready();
        tokio::select! {
            Some((source, event)) = changes.next() => controller.handle_event(source, event),
            app = controller.queue.next(), if is_ready => {
                reconciling.push(controller.start(app));
            }
            Some(reconciled) = reconciling.next() => controller.finish(reconciled),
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
        source: Source,
        event: Result<Event<DynamicObject>, watcher::Error>,
    ) {
        let apps = match event {
            Ok(Event::Init) => {
                self.registry.begin_list(source);
                Apps::new()
            }
            Ok(Event::InitApply(object) | Event::Apply(object)) => {
                self.registry.apply(source, &whole(object))
            }
            Ok(Event::Delete(object)) => self.registry.delete(source, &whole(object)),
            Ok(Event::InitDone) => self.registry.end_list(source),
            Err(error) => self.fail(source, &error),
        };
        self.enqueue(apps);
    }

    /// A kind that the API server does not know, or does not show to this process, has no objects
    /// until it can be listed. Without `SharedInstance`s there is nothing to do.
    fn fail(&mut self, source: Source, error: &watcher::Error) -> Apps {
        let kind = source.resource_type().kind;
        let is_missing = matches!(error, watcher::Error::InitialListFailed(kube::Error::Api(status))
            if matches!(status.code, 403 | 404));
        if !is_missing || source == Source::Instances {
            tracing::warn!(
                error = chain(error),
                kind,
                "cannot watch this kind; retrying"
            );
            self.registry.skip(source);
            return Apps::new();
        }
        if self.registry.is_listed(source) {
            return Apps::new();
        }
        tracing::info!(kind, "cannot read this kind; skipping it: {error}");
        self.registry.begin_list(source);
        self.registry.end_list(source)
    }

    fn enqueue(&self, apps: Apps) {
        for app in apps {
            self.queue.add(app, Duration::ZERO);
        }
    }

    fn start(&mut self, app: AppKey) -> impl Future<Output = Reconciled> + use<> {
        let mut state = self.states.remove(&app).unwrap_or_default();
        let decision = self.registry.decide(&app, trilby_runtime::now());
        let published = std::mem::replace(&mut state.notices, decision.notices.clone());
        let job = Job {
            news: decision
                .notices
                .iter()
                .filter(|notice| !published.contains(notice))
                .cloned()
                .collect(),
            defaults: self.registry.defaults(&app.namespace),
            observed: self.registry.objects(&app),
            decision,
        };
        reconcile(Arc::clone(&self.context), app, job, state)
    }

    /// Retries a failed reconciliation with backoff.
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
                self.queue.add(app, after.unwrap_or(RESYNC).min(RESYNC));
            }
            Err(error) => {
                let error = chain(&error);
                tracing::warn!(error, %app, "cannot reconcile a shared instance; retrying");
                self.queue.failed(app);
            }
        }
    }
}

#[cfg(test)]
mod tests;
