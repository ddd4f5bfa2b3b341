//! Reports problems in pod templates as Events on the workload. When pods crash or are not created,
//! users look at the workload first.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{Stream, StreamExt};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::{Resource, ResourceExt};
use tokio::sync::mpsc::unbounded_channel;
use tracing::Instrument;
use trilby_crds::ResourceType;
use trilby_diagnostics::Reason;
use trilby_k8s::{Event, Events, Object, WorkQueue};
use trilby_model::{Kind, ObjectKey};
use trilby_operator_core::template::{Template, TemplateProblem};
use trilby_runtime::{chain, reconcile_span};

use crate::caches::Caches;
use crate::secrets::{SecretError, Secrets};
use crate::store::Store;

/// Delay before a changed pod template is checked. The delay gives the operator time to see
/// referenced resources that were created by the same `kubectl apply`.
const CHECK_DELAY: Duration = Duration::from_secs(10);

/// Interval at which an unchanged template is checked again. A check reads only the caches.
const CHECK_INTERVAL: Duration = Duration::from_mins(5);

/// Delay before a workload is checked again after a check failed or found a problem.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// A watch event for the workloads of one kind.
pub(crate) type TemplateEvent = (ResourceType, Event<WorkloadTemplate>);

/// A workload, reduced to its parsed pod template.
#[derive(Clone, Debug)]
pub(crate) struct WorkloadTemplate(Arc<Parsed>);

#[derive(Debug)]
struct Parsed {
    key: ObjectKey,
    regarding: ObjectReference,
    template: Template,
}

struct Controller {
    configurations: Arc<Store>,
    secrets: Secrets,
    events: Events,
    /// The workloads that have something to check, or had at their last check.
    workloads: HashMap<ObjectKey, Arc<Parsed>>,
    queue: WorkQueue<ObjectKey>,
}

/// Checks the pod templates of `workloads`, and publishes their problems with `events`. Never
/// returns.
pub(crate) async fn check_templates(
    mut workloads: impl Stream<Item = TemplateEvent> + Unpin,
    caches: Caches,
    events: Events,
) {
    let configurations = Arc::clone(caches.stores.of(Kind::Configuration));
    configurations.available().await;
    let (observer, mut changed) = unbounded_channel();
    configurations.notify(observer);
    let mut controller = Controller {
        configurations,
        secrets: caches.secrets,
        events,
        workloads: HashMap::new(),
        queue: WorkQueue::new(1, [RETRY_INTERVAL; 2]),
    };
    loop {
        tokio::select! {
            biased;
            Some((kind, event)) = workloads.next() => controller.handle_event(kind, event),
            Some(configuration) = changed.recv() => controller.add_users_if_deleted(&configuration),
            key = controller.queue.next() => {
                let span = reconcile_span("template", &key);
                controller.reconcile(key).instrument(span).await;
            }
        }
    }
}

// === impl WorkloadTemplate ===

impl WorkloadTemplate {
    /// Parses a workload. `kind` is an argument, because the items of a list response have none.
    pub(crate) fn read(kind: ResourceType, workload: Object) -> Self {
        let namespace = workload.namespace().unwrap_or_default();
        Self(Arc::new(Parsed {
            key: ObjectKey::new(kind.kind, &namespace, &workload.name_any()),
            regarding: workload.object_ref(&kind.into()),
            template: Template::new(kind.kind, workload.content),
        }))
    }
}

impl Parsed {
    fn has_checks(&self) -> bool {
        self.template != Template::default()
    }
}

// === impl Controller ===

impl Controller {
    fn handle_event(&mut self, kind: ResourceType, event: Event<WorkloadTemplate>) {
        match event {
            Event::Reset(all) => {
                let before = self.workloads.extract_if(|key, _| key.kind == kind.kind);
                let before: HashMap<_, _> = before.collect();
                for WorkloadTemplate(workload) in all {
                    let was_checked = before.contains_key(&workload.key);
                    self.apply(workload, was_checked);
                }
            }
            Event::Apply(WorkloadTemplate(workload)) => {
                let was_checked = self.workloads.contains_key(&workload.key);
                self.apply(workload, was_checked);
            }
            Event::Delete(WorkloadTemplate(workload)) => _ = self.workloads.remove(&workload.key),
        }
    }

    /// Queues a workload. One that has nothing left to check needs a last check, which reports its
    /// earlier problems as resolved.
    fn apply(&mut self, workload: Arc<Parsed>, was_checked: bool) {
        if was_checked || workload.has_checks() {
            self.queue.add(workload.key.clone(), CHECK_DELAY);
            self.workloads.insert(workload.key.clone(), workload);
        }
    }

    /// Queues the users of a deleted Configuration, whose sidecars exit and cannot restart.
    fn add_users_if_deleted(&self, configuration: &ObjectKey<Kind>) {
        let ObjectKey {
            namespace, name, ..
        } = configuration;
        if self.configurations.get(namespace, name).is_some() {
            return;
        }
        for (key, workload) in &self.workloads {
            if key.namespace == *namespace && workload.template.configuration() == Some(name) {
                self.queue.add(key.clone(), CHECK_DELAY);
            }
        }
    }

    async fn reconcile(&mut self, key: ObjectKey) {
        self.queue.succeeded(&key);
        let Some(workload) = self.workloads.get(&key).cloned() else {
            return;
        };
        match self.check(&workload).await {
            Ok(_) if !workload.has_checks() => _ = self.workloads.remove(&key),
            Ok(problems) if problems.is_empty() => self.queue.add(key, CHECK_INTERVAL),
            Ok(_) => self.queue.add(key, RETRY_INTERVAL),
            Err(error) => {
                tracing::warn!(
                    error = chain(&error),
                    "failed to check pod template; retrying"
                );
                self.queue.add(key, RETRY_INTERVAL);
            }
        }
    }

    /// Publishes Events for new and resolved problems, and returns the current problems.
    async fn check(&self, workload: &Parsed) -> Result<Vec<TemplateProblem>, SecretError> {
        let Parsed {
            key,
            regarding,
            template,
        } = workload;
        let namespace = &key.namespace;
        let configuration = template.configuration();
        let has_configuration =
            configuration.is_none_or(|name| self.configurations.get(namespace, name).is_some());
        let secrets = self.secrets.presence(namespace, template.secrets()).await?;
        let mut problems = template.problems(namespace, has_configuration, &secrets);
        let tokens = self
            .secrets
            .empty_tokens(namespace, template.token_secrets());
        problems.extend(tokens.await?.into_iter().map(|text| TemplateProblem {
            reason: Reason::ProtectionIneffective,
            text,
            is_fatal: true,
        }));
        for TemplateProblem { reason, text, .. } in &problems {
            self.events
                .warn_once(regarding, "Check", *reason, text)
                .await;
        }
        let remaining: Vec<&str> = problems
            .iter()
            .map(|problem| problem.text.as_str())
            .collect();
        self.events.resolve(regarding, "Check", &remaining).await;
        Ok(problems)
    }
}
