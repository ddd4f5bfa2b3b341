//! The control loop. It runs a round when a relevant object changes, and when the last round has
//! asked for one. Only the elected leader runs it.

use std::{collections::BTreeSet, pin::pin, time::Duration};

use futures::StreamExt;
use kube::Client;
use tokio::time::{Instant, sleep_until};
use trilby_k8s::{Event, Events};
use trilby_rollouts_core::{Cluster, Feedback, Notice, Planner, Settings, Source};
use trilby_runtime::{Target, chain};

use crate::{
    actions,
    metrics::Metrics,
    samples,
    store::Store,
    watch::{Change, changes},
};

/// Time for which changes are collected before a round.
const DEBOUNCE: Duration = Duration::from_secs(1);
/// Delay before a failed round is repeated.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct Controller {
    client: Client,
    namespace: String,
    cluster: Cluster,
    /// The sources that have not been listed yet.
    unlisted: BTreeSet<Source>,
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
        let mut next_round: Option<Instant> = None;
        loop {
            let due = next_round.filter(|_| self.unlisted.is_empty());
            tokio::select! {
                Some(change) = changes.next() => if self.apply(change) {
                    let soon = Instant::now() + DEBOUNCE;
                    next_round = Some(next_round.map_or(soon, |planned| planned.min(soon)));
                },
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                    let delay = self.round().await;
                    next_round = delay.map(|delay| Instant::now() + delay);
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
                true
            }
            Change::Cluster(_, Event::Apply(item)) => self.cluster.apply(item),
            Change::Cluster(_, Event::Delete(item)) => self.cluster.delete(&item),
            Change::Rollout(rollout) => self.store.observe(rollout.as_deref()),
        }
    }

    /// Runs one round, and returns the delay until the next one.
    async fn round(&mut self) -> Option<Duration> {
        let result = self.try_round().await;
        self.ready.set(result.is_ok());
        result.unwrap_or_else(|error| {
            tracing::warn!(
                error = chain(&error),
                "failed to update SidecarRollout; retrying"
            );
            self.metrics.failed_rounds.inc();
            Some(RETRY_INTERVAL)
        })
    }

    async fn try_round(&mut self) -> kube::Result<Option<Duration>> {
        let rollout = self.store.get().await?;
        let requests = rollout
            .status
            .iter()
            .flat_map(|status| Planner::sample_requests(&self.cluster, status));
        self.feedback.samples = samples::fetch(requests.collect()).await;
        let decision = self.planner.decide(
            &self.cluster,
            rollout,
            &self.feedback,
            trilby_runtime::now(),
        );
        self.store.set_status(decision.status.clone()).await?;
        self.metrics.observe(&decision.status);
        let outcome = actions::run(&self.client, &self.namespace, decision.actions).await;
        self.feedback = Feedback {
            samples: Vec::new(),
            annotations: outcome.annotations,
            has_acted: true,
        };
        for notice in decision.notices {
            self.publish(notice).await;
        }
        self.metrics.failed_rounds.inc_by(outcome.has_failed.into());
        let retry = outcome.has_failed.then_some(RETRY_INTERVAL);
        Ok(decision
            .next_round
            .map(jiff::SignedDuration::unsigned_abs)
            .into_iter()
            .chain(retry)
            .min())
    }

    async fn publish(&self, notice: Notice) {
        let Notice {
            workload,
            is_warning,
            reason,
            message,
        } = notice;
        if workload.is_none() {
            tracing::info!(reason, "{message}");
        }
        let about = workload.unwrap_or_else(|| self.store.reference());
        if is_warning {
            self.events.warn(&about, "Rollout", reason, &message).await;
        } else {
            self.events
                .inform(&about, "Rollout", reason, &message)
                .await;
        }
    }
}
