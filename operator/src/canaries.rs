//! Runs canary rollouts: one sidecar of each app loads a changed resource before the others.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use kube::Client;
use parking_lot::Mutex;
use tokio::time::Instant;
use trilby_diagnostics::Reason;
use trilby_identity_core::Workload;
use trilby_k8s::Events;
use trilby_operator_core::{canary::Namespace, resource::Resource};
use trilby_runtime::now;

use crate::resource_log::log_resource;
use crate::sidecars;

/// How long the canary state of a namespace is kept without any request from its sidecars. Running
/// sidecars make a request every minute.
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);

/// Canary rollout state of all namespaces.
pub(crate) struct Canaries {
    client: Client,
    events: Events,
    /// Canary state by namespace name.
    namespaces: Mutex<HashMap<String, Entry>>,
}

/// The canary state of one namespace.
struct Entry {
    last_used: Instant,
    namespace: Arc<Mutex<Namespace>>,
    /// The latest pod list request, which updates `namespace` when it completes.
    read: Option<Shared<BoxFuture<'static, ()>>>,
}

// === impl Canaries ===

impl Canaries {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            events: Events::new(client.clone(), "dapr-operator"),
            client,
            namespaces: Mutex::default(),
        }
    }

    /// Returns the first resource that the sidecar at the given address is not allowed to load yet.
    ///
    /// Publishes an Event if a failed sidecar holds back that resource. Waits for a pod list only
    /// if the app has not loaded one of the resources yet.
    pub(crate) async fn first_withheld<'r, R: Borrow<Resource>>(
        &self,
        app: &Workload,
        address: IpAddr,
        is_starting: bool,
        resources: &'r [R],
    ) -> Option<&'r Resource> {
        let namespace = self.namespace(&app.namespace);
        let mut changed: Vec<&Resource> = resources.iter().map(Borrow::borrow).collect();
        changed.retain(|resource| !namespace.lock().has_loaded(&app.app_id, resource));
        let newest = changed
            .iter()
            .max_by_key(|resource| resource.available_since())?;
        if let Some(read) = self.read(&app.namespace, newest) {
            read.await;
        }
        let may_load = if is_starting {
            Namespace::may_load
        } else {
            Namespace::may_reload
        };
        let withheld = changed
            .into_iter()
            .find(|resource| !may_load(&mut namespace.lock(), &app.app_id, address, resource))?;
        let hold = namespace.lock().hold(&app.app_id, withheld);
        let reason = hold
            .as_deref()
            .unwrap_or("the canary sidecar must load it first");
        log_resource!(
            debug,
            withheld,
            app_id = app.app_id,
            reason,
            "delayed resource"
        );
        if let Some(note) = hold {
            let about = withheld.object_ref();
            // Boxed to keep the futures small for the thousands of streams that never get here.
            if Box::pin(
                self.events
                    .warn_once(&about, "Rollout", Reason::ChangeHeld, &note),
            )
            .await
            {
                tracing::warn!("withholding {withheld:?} from some sidecars: {note}");
            }
        }
        Some(withheld)
    }

    /// Returns the canary state of a namespace. Removes idle namespaces before adding a new
    /// namespace.
    fn namespace(&self, name: &str) -> Arc<Mutex<Namespace>> {
        let mut namespaces = self.namespaces.lock();
        if namespaces.len() == namespaces.capacity() {
            namespaces.retain(|_, entry| entry.last_used.elapsed() < IDLE_TIMEOUT);
        }
        let entry = namespaces.entry(name.to_owned()).or_insert_with(|| Entry {
            last_used: Instant::now(),
            namespace: Arc::default(),
            read: None,
        });
        entry.last_used = Instant::now();
        Arc::clone(&entry.namespace)
    }

    /// Returns the pod list request that a decision about `resource` must wait for. Starts a request
    /// if none is in flight and the known pods are outdated. A failed request keeps the known pods.
    fn read(&self, name: &str, resource: &Resource) -> Option<Shared<BoxFuture<'static, ()>>> {
        let mut namespaces = self.namespaces.lock();
        let entry = namespaces.get_mut(name)?;
        entry.read.take_if(|read| read.peek().is_some());
        let started = now();
        if entry.read.is_none() && entry.namespace.lock().is_outdated(resource, started) {
            let listing = sidecars::list(self.client.clone(), name.into());
            let namespace = Arc::clone(&entry.namespace);
            let updating = listing.map(move |sidecars| match sidecars {
                Some(sidecars) => namespace.lock().update(sidecars, started),
                None => namespace.lock().set_stale(),
            });
            entry.read = Some(updating.boxed().shared());
        }
        entry.read.clone()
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
