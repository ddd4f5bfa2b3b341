//! Reads the status of a namespace's sidecars, and reports the Components that crash them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, Client};
use tokio::time::{sleep, timeout};
use tracing::Instrument;
use trilby_diagnostics::Reason::SidecarCrashing;
use trilby_k8s::Events;
use trilby_model::APP_ID;
use trilby_operator_core::sidecar_status::{SidecarStatus, crash};
use trilby_runtime::{chain, now, reconcile_span};

use crate::store::Store;

/// Timeout for listing pods. Listing all pods of a large namespace takes several seconds.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Interval between searches for crashes.
const CRASH_INTERVAL: Duration = Duration::from_secs(30);

/// Time after a write during which a Component is checked for crashes.
const CRASH_WINDOW: Duration = Duration::from_secs(75);

/// Lists the sidecars of a namespace. Logs a failure and returns `None`.
pub(crate) async fn list(client: Client, namespace: Box<str>) -> Option<Vec<SidecarStatus>> {
    let api = Api::<Pod>::namespaced(client, &namespace);
    let pods = trilby_k8s::list(api, ListParams::default().labels(APP_ID));
    let sidecars = pods.try_filter_map(async |pod| Ok(SidecarStatus::read(&pod)));
    let error = match timeout(READ_TIMEOUT, sidecars.try_collect()).await {
        Ok(Ok(sidecars)) => return Some(sidecars),
        Ok(Err(error)) => chain(&error),
        Err(error) => chain(&error),
    };
    tracing::warn!(error, namespace, "failed to list pods with sidecars");
    None
}

/// Publishes an Event on each changed Component that has made a sidecar exit. Lists pods only in
/// namespaces with a recent change. Never returns.
pub(crate) async fn report_crashes(client: Client, components: Arc<Store>, events: Events) {
    loop {
        sleep(CRASH_INTERVAL).await;
        let mut changed = BTreeMap::<Box<str>, Vec<_>>::new();
        for component in components.written_since(now() - CRASH_WINDOW) {
            let namespace = component.namespace().into();
            changed.entry(namespace).or_default().push(component);
        }
        for (namespace, components) in changed {
            let sidecars = list(client.clone(), namespace).await.unwrap_or_default();
            for component in components {
                if let Some(note) = crash(&sidecars, &component) {
                    let about = component.object_ref();
                    let published = events.warn_once(&about, "Load", SidecarCrashing, &note);
                    published
                        .instrument(reconcile_span("crash", component.key()))
                        .await;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;
    use trilby_k8s::testing::scripted_api;
    use trilby_model::Kind;
    use trilby_operator_core::resource::Resource;

    use super::*;

    #[rstest]
    #[case::recent(Duration::from_secs(10), 1)]
    #[case::old(CRASH_WINDOW * 2, 0)]
    #[tokio::test(start_paused = true)]
    async fn reports_crash_after_a_recent_change_once(#[case] age: Duration, #[case] count: usize) {
        let exit =
            json!({"exitCode": 1, "finishedAt": now(), "message": "c (state.redis/v1): down"});
        let sidecar = json!({"name": "daprd", "ready": false, "image": "", "imageID": "",
            "restartCount": 1, "lastState": {"terminated": exit}});
        let pod = json!({
            "metadata": {"name": "p", "labels": {APP_ID: "app"}, "creationTimestamp": now()},
            "spec": {"containers": [{"name": "daprd"}]},
            "status": {"containerStatuses": [sidecar]},
        });
        let script = scripted_api(move |_, _| (200, json!({"metadata": {}, "items": [pod]})));
        let metadata = json!({"name": "c", "namespace": "shop", "creationTimestamp": now() - age});
        let components = Store::new(Kind::Component);
        components.apply(Resource::new(Kind::Component, json!({"metadata": metadata})).unwrap());
        let events = Events::new(script.client(), "test");
        let reporting = report_crashes(script.client(), components, events);
        timeout(CRASH_WINDOW * 2, reporting).await.unwrap_err();
        let mut events = script.bodies();
        events.retain(|body| body["reason"] == "SidecarCrashing");
        assert_eq!(events.len(), count);
        assert_eq!(script.calls().is_empty(), count == 0);
    }
}
