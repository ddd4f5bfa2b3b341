//! The controller that manages the Services of Dapr-enabled workloads. Runs on the leader only.

mod apply;
mod watches;

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::stream::{BoxStream, FuturesUnordered, StreamExt, select_all};
use kube::Client;
use tracing::{Instrument, Span};
use trilby_k8s::{Event, Events, WorkQueue};
use trilby_model::NamespacedName;
use trilby_operator_core::modes::Modes;
use trilby_operator_core::service::{ServiceIndex, ServiceWarning, WorkloadKind};
use trilby_runtime::{chain, reconcile_span};
use trilby_sidecar::Defaults;

use crate::metrics::Metrics;
use crate::object::reference;
use crate::store::Store;
use crate::workloads::Workloads;
use apply::{Applied, apply};
use watches::{Observed, watch};

/// Maximum number of Services that are reconciled concurrently.
const MAX_CONCURRENT: usize = 8;

/// Minimum and maximum delay before a retry.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_mins(5)];

/// Retry delay from which a rejection is reported. The first two attempts have shorter delays, so a
/// transient error causes no Event.
const REPORT_DELAY: Duration = Duration::from_secs(4);

/// State of the Service controller.
struct Controller {
    client: Client,
    index: ServiceIndex,
    metrics: Metrics,
    queue: WorkQueue<NamespacedName>,
}

/// Settings of the Service controller.
#[derive(Clone)]
pub(crate) struct Settings {
    /// The only namespace to watch, or `None` for all namespaces.
    pub(crate) namespace: Option<String>,
    pub(crate) kinds: Vec<WorkloadKind>,
    pub(crate) mtls: bool,
    pub(crate) modes: Modes,
    pub(crate) components: Arc<Store>,
    pub(crate) metrics: Metrics,
    pub(crate) events: Events,
}

/// Returns the Service controller, which creates, updates and deletes Services and never returns.
pub(crate) fn run(
    client: Client,
    settings: Settings,
    workloads: &mut Workloads,
) -> impl Future<Output = ()> + use<> {
    let observed = watch(&client, &settings, workloads);
    let controller = Controller {
        client,
        index: ServiceIndex::new(settings.mtls, settings.modes),
        metrics: settings.metrics,
        queue: WorkQueue::new(MAX_CONCURRENT, RETRY_INTERVALS),
    };
    controller.run(observed, settings.events)
}

// === impl Controller ===

impl Controller {
    /// Runs the control loop. Each watch stream starts with a full list, and reconciliation starts
    /// only after all lists have arrived. Otherwise a Service could look unneeded only because its
    /// workload is not known yet.
    async fn run(mut self, mut observed: Vec<BoxStream<'static, Observed>>, events: Events) {
        let lists = join_all(observed.iter_mut().map(StreamExt::next)).await;
        for list in lists.into_iter().flatten() {
            self.handle_event(list);
        }
        let mut observed = select_all(observed);
        let mut applying = FuturesUnordered::new();
        let mut writing = FuturesUnordered::new();
        let publish = |key: &NamespacedName, warnings: Vec<ServiceWarning>| {
            warn(events.clone(), key.clone(), warnings).instrument(span(key))
        };
        loop {
            tokio::select! {
                Some(event) = observed.next() => self.handle_event(event),
                Some((key, result)) = applying.next() => {
                    if let Some(cause) = self.finish(&key, result) {
                        writing.push(publish(&key, self.index.rejections(&key, &cause)));
                    }
                }
                key = self.queue.next() => {
                    writing.push(publish(&key, self.index.warnings(&key)));
                    let plan = self.index.plan(&key);
                    let span = span(&key);
                    let applied = apply(self.client.clone(), self.metrics.clone(), key, plan);
                    applying.push(applied.instrument(span));
                }
                Some(()) = writing.next() => {}
            }
        }
    }

    /// Records the result of updating or deleting a Service. A failure is retried with backoff.
    /// Returns the API server's message if it keeps rejecting the request.
    fn finish(
        &mut self,
        key: &NamespacedName,
        result: Result<Option<Applied>, kube::Error>,
    ) -> Option<String> {
        match result {
            Ok(applied) => {
                self.queue.succeeded(key);
                if let Some((service, version)) = applied {
                    self.index.applied(key.clone(), *service, version);
                }
                None
            }
            Err(error) => {
                let text = chain(&error);
                tracing::warn!(parent: &span(key), error = text, "failed to update Service; retrying");
                let delay = self.queue.failed(key.clone());
                if delay >= REPORT_DELAY {
                    rejection(error)
                } else {
                    None
                }
            }
        }
    }

    fn handle_event(&mut self, event: Observed) {
        let index = &mut self.index;
        let changed = match event {
            Observed::Workloads(kind, Event::Reset(all)) => index.reset_workloads(kind, all),
            Observed::Workloads(_, Event::Apply(workload)) => index.apply_workload(workload),
            Observed::Workloads(_, Event::Delete(workload)) => {
                index.delete_workload(workload.uid()).into_iter().collect()
            }
            Observed::Services(event) => match *event {
                Event::Reset(all) => index.reset_services(all),
                Event::Apply(service) => index.apply_service(service).into_iter().collect(),
                Event::Delete(service) => index.delete_service(&service).into_iter().collect(),
            },
            Observed::Namespaces(Event::Reset(all)) => index.reset_namespaces(all),
            Observed::Namespaces(Event::Apply((name, defaults))) => {
                index.apply_namespace(&name, defaults)
            }
            Observed::Namespaces(Event::Delete((name, _))) => {
                index.apply_namespace(&name, Defaults::default())
            }
            Observed::Components(changed) => changed
                .into_iter()
                .flat_map(|(name, profile)| index.apply_component(&name, profile))
                .collect(),
        };
        for key in changed {
            self.queue.add(key, Duration::ZERO);
        }
    }
}

fn span(key: &NamespacedName) -> Span {
    reconcile_span("service", key)
}

/// Returns the API server's message if it rejected a request. A conflict with another writer or an
/// overloaded API server is not a rejection, because a retry resolves it.
fn rejection(error: kube::Error) -> Option<String> {
    match error {
        kube::Error::Api(status) if !matches!(status.code, 409 | 429 | 503 | 504) => {
            Some(status.message)
        }
        _ => None,
    }
}

/// Publishes each warning as an Event on its workload.
async fn warn(events: Events, service: NamespacedName, warnings: Vec<ServiceWarning>) {
    let namespace = &service.namespace;
    for ServiceWarning {
        workload,
        reason,
        message,
    } in warnings
    {
        let kind = workload.kind.clone();
        let name = workload.name.clone();
        let regarding = reference(workload, namespace);
        if events
            .warn_once(&regarding, "Serve", reason, &message)
            .await
        {
            tracing::warn!("{kind} {namespace}/{name}: {message}");
        }
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Service;
    use rstest::rstest;
    use serde_json::json;
    use trilby_k8s::testing::scripted_api;

    use super::*;

    #[rstest]
    #[case::invalid(422, Some("cause"))]
    #[case::quota(403, Some("cause"))]
    #[case::conflict(409, None)]
    #[case::throttled(429, None)]
    #[tokio::test]
    async fn reports_api_errors_unless_a_retry_resolves_them(
        #[case] code: u16,
        #[case] expected: Option<&str>,
    ) {
        let status =
            json!({"kind": "Status", "status": "Failure", "code": code, "message": "cause"});
        let script = scripted_api(move |_, _| (code, status.clone()));
        let api = kube::Api::<Service>::namespaced(script.client(), "shop");
        let error = api.get("checkout-dapr").await.unwrap_err();
        assert_eq!(rejection(error).as_deref(), expected);
    }
}
