//! Has one sidecar of each app take up a changed resource before the others.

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

/// A namespace is forgotten whose sidecars have not asked for so long: running ones do so each minute.
const FORGET_TIME: Duration = Duration::from_hours(1);

/// A read of all pods of a big namespace takes seconds.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// How far changed resources have come.
pub(crate) struct Canaries {
    client: Client,
    events: Events,
    /// By name.
    namespaces: parking_lot::Mutex<HashMap<String, Known>>,
}

/// A namespace, and when its sidecars asked last.
type Known = (Instant, Arc<Mutex<Namespace>>);

// === impl Canaries ===

impl Canaries {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            events: Events::new(client.clone(), "dapr-operator"),
            client,
            namespaces: parking_lot::Mutex::default(),
        }
    }

    /// Returns the first of the resources that the sidecar at an address may not load yet.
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
                // Boxed, so that the thousands of streams that never come here are small.
                Box::pin(self.read(&app.namespace, &mut namespace)).await;
            }
            let failure = namespace.failure(&app.app_id, resource);
            failures.extend(failure.map(|failure| (resource, failure)));
            if !namespace.may_take(&app.app_id, address, resource) {
                withheld = Some(resource);
                break;
            }
        }
        drop(namespace);
        for (resource, (reason, note)) in failures {
            tracing::warn!("{resource:?} is not sent to all sidecars: {note}");
            let about = resource.object_ref();
            Box::pin(self.events.warn(&about, "Rollout", reason, &note)).await;
        }
        withheld
    }

    /// A namespace. Others are forgotten before the map would grow.
    fn namespace(&self, name: &str) -> Arc<Mutex<Namespace>> {
        let mut namespaces = self.namespaces.lock();
        if namespaces.len() == namespaces.capacity() {
            namespaces.retain(|_, (asked, _)| asked.elapsed() < FORGET_TIME);
        }
        let entry = namespaces.entry(name.to_owned());
        let (asked, namespace) = entry.or_insert_with(|| (Instant::now(), Arc::default()));
        *asked = Instant::now();
        Arc::clone(namespace)
    }

    /// Reads the pods of a namespace. Where that fails, they are taken to be as they were.
    async fn read(&self, name: &str, namespace: &mut Namespace) {
        let (read, api) = (now(), Api::<Pod>::namespaced(self.client.clone(), name));
        let pods = list(api, ListParams::default().labels(APP_ID));
        let sidecars = pods.try_filter_map(async |pod| Ok(SidecarStatus::read(&pod)));
        let error = match timeout(READ_TIMEOUT, sidecars.try_collect()).await {
            Ok(Ok(sidecars)) => return namespace.update(sidecars, read),
            Ok(Err(error)) => chain(&error),
            Err(error) => chain(&error),
        };
        tracing::warn!(
            error,
            namespace = name,
            "cannot list the pods that have a sidecar"
        );
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use trilby_k8s::testing::answers;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn namespaces_that_are_gone_are_forgotten() {
        let canaries = Canaries::new(answers(|_, _| (200, json!({}))).client());
        for number in 0..1000 {
            canaries.namespace(&number.to_string());
            tokio::time::advance(FORGET_TIME / 10).await;
        }
        assert!(canaries.namespaces.lock().len() < 50);
    }
}
