//! The control loop. It runs a round when a relevant object changes, and when the last round has
//! asked for one. Only the elected leader runs it.

use std::{collections::BTreeSet, pin::pin, time::Duration};

use futures::StreamExt;
use kube::Client;
use tracing::Instrument;
use trilby_crds::sidecar_rollout::NAME;
use trilby_k8s::{Event, Events, WorkQueue};
use trilby_model::NamespacedName;
use trilby_rollouts_core::{Cluster, Feedback, Notice, Planner, Settings, Source, sample_requests};
use trilby_runtime::{Target, chain, reconcile_span};

use crate::{
    actions::{self, Completion},
    explain::explain,
    metrics::Metrics,
    samples,
    store::Store,
    watch::{Change, changes},
};

/// Time for which changes are collected before a round.
const DEBOUNCE: Duration = Duration::from_secs(1);
/// Initial and maximum delay before a failed round is repeated.
const RETRIES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(10)];

pub(crate) struct Controller {
    client: Client,
    namespace: String,
    cluster: Cluster,
    /// The sources that have not been listed yet.
    unlisted: BTreeSet<Source>,
    /// Schedules the rounds. It has a single key, because each round covers the whole cluster.
    queue: WorkQueue<()>,
    planner: Planner,
    feedback: Feedback,
    store: Store,
    events: Events,
    metrics: Metrics,
    ready: Target,
}

impl Controller {
    pub(crate) fn new(client: Client, settings: Settings, metrics: Metrics, ready: Target) -> Self {
        Self {
            namespace: settings.namespace.clone(),
            cluster: Cluster::default(),
            unlisted: Source::ALL.into(),
            queue: WorkQueue::new(1, RETRIES),
            feedback: Feedback::default(),
            store: Store::new(&client, &settings.namespace),
            events: Events::new(client.clone(), "trilby.dev/rollouts"),
            planner: Planner::new(settings),
            client,
            metrics,
            ready,
        }
    }

    /// Runs the control loop forever.
    pub(crate) async fn run(mut self) {
        let mut changes = pin!(changes(&self.client, &self.namespace));
        loop {
            tokio::select! {
                Some(change) = changes.next() => {
                    let is_relevant = self.apply(change);
                    if is_relevant && self.unlisted.is_empty() {
                        self.queue.add((), DEBOUNCE);
                    }
                }
                () = self.queue.next() => {
                    let span = reconcile_span("rollout", NamespacedName::new(&self.namespace, NAME));
                    self.reconcile().instrument(span).await;
                }
            }
        }
    }

    /// Returns true if the change can affect the rollout.
    fn apply(&mut self, change: Change) -> bool {
        match change {
            Change::Cluster(source, Event::Reset(items)) => {
                self.cluster.reset(source, items);
                self.unlisted.remove(&source);
                tracing::debug!(?source, unlisted = self.unlisted.len(), "listed a source");
                true
            }
            Change::Cluster(_, Event::Apply(item)) => self.cluster.apply(item),
            Change::Cluster(_, Event::Delete(item)) => self.cluster.delete(&item),
            Change::Rollout(rollout) => self.store.observe(rollout.as_deref()),
        }
    }

    /// Runs one round, and schedules a retry if a request fails.
    async fn reconcile(&mut self) {
        let result = self.round().await;
        self.ready.set(result.is_ok());
        match result {
            Ok(Completion::Full) => return self.queue.succeeded(&()),
            Ok(Completion::Partial) => {}
            Err(error) => tracing::warn!(
                error = chain(&error),
                "failed to update SidecarRollout; retrying"
            ),
        }
        self.metrics.failed_rounds.inc();
        self.queue.failed(());
    }

    /// Decides, stores the status, and then acts. Fails if the status cannot be read or stored.
    async fn round(&mut self) -> kube::Result<Completion> {
        let rollout = self.store.get().await?;
        let status = rollout.status.as_ref();
        let requests = status.map(|status| sample_requests(&self.cluster, status));
        self.feedback.samples = samples::fetch(requests.unwrap_or_default()).await;
        let decision = self.planner.decide(
            &self.cluster,
            rollout,
            &self.feedback,
            trilby_runtime::now(),
        );
        // The first round logs all workloads, because an earlier process wrote the status.
        let logged = if self.feedback.has_acted {
            status
        } else {
            None
        };
        explain(logged, &decision.status);
        self.store.set_status(decision.status.clone()).await?;
        self.metrics.observe(&decision.status);
        let outcome = actions::run(&self.client, &self.namespace, decision.actions).await;
        self.feedback = Feedback {
            samples: Vec::new(),
            annotations: outcome.annotations,
            images_error: outcome.images_error,
            has_acted: true,
        };
        for notice in decision.notices {
            self.publish(notice).await;
        }
        if let Some(delay) = decision.next_round {
            self.queue.add((), delay.unsigned_abs());
        }
        Ok(outcome.completion)
    }

    async fn publish(&self, notice: Notice) {
        let Notice {
            workload,
            reason,
            message,
        } = notice;
        if let Some(workload) = &workload {
            tracing::debug!(
                namespace = workload.namespace,
                kind = workload.kind,
                name = workload.name,
                reason = reason.name(),
                "reporting on a workload"
            );
        } else {
            tracing::info!(reason = reason.name(), "{message}");
        }
        let about = workload.unwrap_or_else(|| self.store.reference());
        self.events
            .publish(&about, "Rollout", reason, &message)
            .await;
    }
}
