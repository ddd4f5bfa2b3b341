//! The controller that manages the Services of Dapr-enabled workloads. Runs on the leader only.

mod apply;
mod watches;

use std::time::Duration;

use futures::future::join_all;
use futures::stream::{BoxStream, FuturesUnordered, StreamExt, select_all};
use kube::Client;
use tracing::{Instrument, Span};
use trilby_k8s::{Event, Events, WorkQueue, is_conflict};
use trilby_model::{
    NamespacedName,
    shared::{Mode, Modes},
};
use trilby_operator_core::service::{ServiceIndex, ServiceWarning, WorkloadKind};
use trilby_runtime::{chain, reconcile_span};

use crate::metrics::Metrics;
use crate::object::reference;
use apply::{Applied, apply};
use watches::{Observed, watch};

/// Maximum number of Services that are reconciled concurrently.
const MAX_CONCURRENT: usize = 8;

/// Minimum and maximum delay before a retry.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_mins(5)];

/// State of the Service controller.
struct Controller {
    client: Client,
    index: ServiceIndex,
    metrics: Metrics,
    queue: WorkQueue<NamespacedName>,
}

/// Runs the Service controller, which creates, updates and deletes Services. Never returns.
pub(crate) async fn run(
    client: Client,
    namespace: Option<String>,
    kinds: Vec<WorkloadKind>,
    (mtls, default_mode): (bool, Option<Mode>),
    metrics: Metrics,
) {
    let modes = Modes::new(default_mode.map(|mode| mode.to_string()));
    let observed = watch(&client, kinds, default_mode.is_some(), namespace.as_deref());
    let controller = Controller {
        client,
        index: ServiceIndex::new(mtls, modes),
        metrics,
        queue: WorkQueue::new(MAX_CONCURRENT, RETRY_INTERVALS),
    };
    controller.run(observed).await;
}

// === impl Controller ===

impl Controller {
    /// Runs the control loop. Each watch stream starts with a full list, and reconciliation starts
    /// only after all lists have arrived. Otherwise a Service could look unneeded only because its
    /// workload is not known yet.
    async fn run(mut self, mut observed: Vec<BoxStream<'static, Observed>>) {
        let lists = join_all(observed.iter_mut().map(StreamExt::next)).await;
        for list in lists.into_iter().flatten() {
            self.handle_event(list);
        }
        let mut observed = select_all(observed);
        let events = Events::new(self.client.clone(), "dapr-operator");
        let mut applying = FuturesUnordered::new();
        let mut writing = FuturesUnordered::new();
        let publish = |key: &NamespacedName, warnings: Vec<ServiceWarning>| {
            warn(events.clone(), key.clone(), warnings).instrument(span(key))
        };
        loop {
            tokio::select! {
                Some(event) = observed.next() => self.handle_event(event),
                Some((key, result)) = applying.next() => {
                    if let Some(cause) = rejection(&result) {
                        writing.push(publish(&key, self.index.rejections(&key, cause)));
                    }
                    self.finish(key, result);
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
    fn finish(&mut self, key: NamespacedName, result: Result<Option<Applied>, kube::Error>) {
        match result {
            Ok(applied) => {
                self.queue.succeeded(&key);
                if let Some((service, version)) = applied {
                    self.index.applied(key, *service, version);
                }
            }
            Err(error) => {
                let error = chain(&error);
                tracing::warn!(parent: &span(&key), error, "failed to update Service; retrying");
                self.queue.failed(key);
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
            Observed::Namespaces(Event::Apply((name, mode))) => index.apply_namespace(&name, mode),
            Observed::Namespaces(Event::Delete((name, _))) => index.apply_namespace(&name, None),
        };
        for key in changed {
            self.queue.add(key, Duration::ZERO);
        }
    }
}

fn span(key: &NamespacedName) -> Span {
    reconcile_span("service", key)
}

/// Returns the API server's message if it rejected a request. A conflict with another writer is not
/// a rejection, because the retry resolves it.
fn rejection<T>(result: &Result<T, kube::Error>) -> Option<&str> {
    match result {
        Err(error @ kube::Error::Api(status)) if !is_conflict(error) => Some(&status.message),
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
    #[tokio::test]
    async fn reports_api_errors_except_conflicts(
        #[case] code: u16,
        #[case] expected: Option<&str>,
    ) {
        let status =
            json!({"kind": "Status", "status": "Failure", "code": code, "message": "cause"});
        let script = scripted_api(move |_, _| (code, status.clone()));
        let api = kube::Api::<Service>::namespaced(script.client(), "shop");
        assert_eq!(rejection(&api.get("checkout-dapr").await), expected);
    }
}
