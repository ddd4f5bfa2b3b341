//! Restarts a workload if its sidecars trust only root certificates that expire soon. The restart
//! works like `kubectl rollout restart`. The Namespace annotation `trilby.dev/restart-window` sets
//! the time window in which restarts are allowed.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::api::{apps::v1::ReplicaSet, core::v1::Namespace};
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams};
use kube::{Api, Client, Resource as _, ResourceExt as _, core::GroupVersionKind};
use serde_json::json;
use trilby_k8s::{Events, is_forbidden};
use trilby_runtime::chain;
use trilby_sentry_core::restart_window;

/// Namespace annotation that sets the time window in which workloads may be restarted.
const WINDOW: &str = "trilby.dev/restart-window";
/// Pod template annotation that triggers a restart. Its value is the fingerprint of the root
/// certificate that the restart should deliver to the sidecars. All sentry replicas write the same
/// value, so the workload restarts only once.
const ROOT: &str = "trilby.dev/trust-anchors";
/// Workload kinds that replace their pods when the pod template changes.
const KINDS: [&str; 3] = ["Deployment", "StatefulSet", "DaemonSet"];

/// Namespace, kind and name of a pod's controller.
pub(super) type Owner = (String, String, String);

/// Restarts each workload in `owners` if `now` is within the restart window of the workload's
/// namespace. Skips workloads that were already restarted to pick up the root certificate `root`.
pub(super) async fn restart(
    client: &Client,
    events: &Events,
    owners: BTreeSet<Owner>,
    root: &str,
    now: Timestamp,
) {
    let mut allowed = BTreeMap::new();
    for (namespace, kind, name) in owners {
        if !allowed.contains_key(&namespace) {
            let window = is_open(client, &namespace, now).await;
            allowed.insert(namespace.clone(), window);
        }
        if allowed[&namespace]
            && let Err(error) = restart_one(client, events, [&namespace, &kind, &name], root).await
        {
            let error = chain(&error);
            tracing::warn!(error, kind, namespace, name, "failed to restart workload");
        }
    }
}

async fn is_open(client: &Client, namespace: &str, now: Timestamp) -> bool {
    let namespaces = Api::<Namespace>::all(client.clone());
    let window = match namespaces.get_metadata(namespace).await {
        Ok(found) => found.annotations().get(WINDOW).cloned(),
        // The RBAC permissions for restarting workloads are optional.
        Err(error) if is_forbidden(&error) => None,
        Err(error) => {
            let error = chain(&error);
            tracing::warn!(error, namespace, "failed to get Namespace");
            None
        }
    };
    window.is_some_and(|window| {
        restart_window::is_open(&window, now).unwrap_or_else(|| {
            tracing::warn!(
                "ignoring invalid {WINDOW} \"{window}\" on Namespace {namespace}; use a value \
                 such as \"always\", \"02:00-04:30\" or \"Sat,Sun 22:00-03:00\" (UTC)"
            );
            false
        })
    })
}

/// Annotates the workload's pod template. The workload's controller then replaces the pods
/// according to the update strategy.
async fn restart_one(
    client: &Client,
    events: &Events,
    [namespace, kind, name]: [&str; 3],
    root: &str,
) -> Result<(), kube::Error> {
    let (mut kind, mut name) = (kind.to_owned(), name.to_owned());
    if kind == "ReplicaSet" {
        let sets = Api::<ReplicaSet>::namespaced(client.clone(), namespace);
        let set = sets.get_metadata(&name).await?;
        let mut owners = set.owner_references().iter();
        if let Some(owner) = owners.find(|owner| owner.controller == Some(true)) {
            (kind, name) = (owner.kind.clone(), owner.name.clone());
        }
    }
    if !KINDS.contains(&&*kind) {
        return Ok(());
    }
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("apps", "v1", &kind));
    let workloads = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &resource);
    let found = workloads.get(&name).await?;
    let annotations = found.data.pointer("/spec/template/metadata/annotations");
    if annotations.is_some_and(|annotations| annotations[ROOT] == root) {
        return Ok(());
    }
    let patch = Patch::Merge(json!({
        "metadata": {"resourceVersion": found.metadata.resource_version},
        "spec": {"template": {"metadata": {"annotations": {ROOT: root}}}},
    }));
    let params = PatchParams::default();
    workloads.patch(&name, &params, &patch).await?;
    let (about, reason) = (found.object_ref(&resource), "RestartedForTrustAnchors");
    let note = format!(
        "restarted during {WINDOW} because the root certificates of its sidecars expire soon"
    );
    tracing::info!("{kind} {namespace}/{name}: {note}");
    events.inform(&about, "Restart", reason, &note).await;
    Ok(())
}
