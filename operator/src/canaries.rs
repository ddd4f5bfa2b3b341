//! Runs canary rollouts: one sidecar of each app loads a changed resource before the others.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, Client};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use trilby_identity_core::Workload;
use trilby_k8s::{Events, list};
use trilby_model::APP_ID;
use trilby_operator_core::{
    canary::{Namespace, SidecarStatus},
    resource::Resource,
};
use trilby_runtime::{chain, now};

/// How long the canary state of a namespace is kept without any request from its sidecars. Running
/// sidecars make a request every minute.
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);

/// Timeout for listing pods. Listing all pods of a large namespace takes several seconds.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Canary rollout state of all namespaces.
pub(crate) struct Canaries {
    client: Client,
    events: Events,
    /// Canary state by namespace name.
    namespaces: parking_lot::Mutex<HashMap<String, Entry>>,
}

/// A pair for one namespace: the time of the last request, and the canary state.
type Entry = (Instant, Arc<Mutex<Namespace>>);

// === impl Canaries ===

impl Canaries {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            events: Events::new(client.clone(), "dapr-operator"),
            client,
            namespaces: parking_lot::Mutex::default(),
        }
    }

    /// Returns the first resource that the sidecar at the given address is not allowed to load yet.
    ///
    /// Publishes an Event if one of the resources has made a sidecar of the app fail.
    pub(crate) async fn first_withheld<'r, R: Borrow<Resource>>(
        &self,
        app: &Workload,
        address: IpAddr,
        resources: &'r [R],
    ) -> Option<&'r Resource> {
        let namespace = self.namespace(&app.namespace);
        let (mut namespace, now) = (namespace.lock().await, now());
        let (mut withheld, mut failures) = (None, Vec::new());
        for resource in resources {
            let resource = resource.borrow();
            if namespace.has_loaded(&app.app_id, resource) {
                continue;
            }
            if namespace.is_outdated(resource, now) {
                // Boxed to keep the futures small for the thousands of streams that never take this
                // branch.
                Box::pin(self.read(&app.namespace, &mut namespace)).await;
            }
            let failure = namespace.failure(&app.app_id, resource);
            failures.extend(failure.map(|failure| (resource, failure)));
            if !namespace.may_load(&app.app_id, address, resource) {
                withheld = Some(resource);
                break;
            }
        }
        drop(namespace);
        for (resource, (reason, note)) in failures {
            tracing::warn!("withholding {resource:?} from some sidecars: {note}");
            let about = resource.object_ref();
            Box::pin(self.events.warn(&about, "Rollout", reason, &note)).await;
        }
        withheld
    }

    /// Returns the canary state of a namespace. Removes idle namespaces before adding a new
    /// namespace.
    fn namespace(&self, name: &str) -> Arc<Mutex<Namespace>> {
        let mut namespaces = self.namespaces.lock();
        if namespaces.len() == namespaces.capacity() {
            namespaces.retain(|_, (last_used, _)| last_used.elapsed() < IDLE_TIMEOUT);
        }
        let entry = namespaces.entry(name.to_owned());
        let (last_used, namespace) = entry.or_insert_with(|| (Instant::now(), Arc::default()));
        *last_used = Instant::now();
        Arc::clone(namespace)
    }

    /// Lists the pods of a namespace and updates its state. On failure, the previous state is kept.
    async fn read(&self, name: &str, namespace: &mut Namespace) {
        let (read, api) = (now(), Api::<Pod>::namespaced(self.client.clone(), name));
        let pods = list(api, ListParams::default().labels(APP_ID));
        let sidecars = pods.try_filter_map(async |pod| Ok(SidecarStatus::read(&pod)));
        let error = match timeout(READ_TIMEOUT, sidecars.try_collect()).await {
            Ok(Ok(sidecars)) => return namespace.update(sidecars, read),
            Ok(Err(error)) => chain(&error),
            Err(error) => chain(&error),
        };
        tracing::warn!(error, namespace = name, "failed to list pods with sidecars");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trilby_k8s::testing::scripted_api;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn drops_idle_namespaces() {
        let canaries = Canaries::new(scripted_api(|_, _| (200, json!({}))).client());
        for number in 0..1000 {
            canaries.namespace(&number.to_string());
            tokio::time::advance(IDLE_TIMEOUT / 10).await;
        }
        assert!(canaries.namespaces.lock().len() < 50);
    }
}
