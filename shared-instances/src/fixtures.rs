//! Test fixtures for the app `checkout` in the namespace `shop`.

use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use kube::Client;
use serde_json::{Value, json};
use trilby_identity::TrustAnchors;
use trilby_identity_core::TrustBundle;
use trilby_k8s::testing::Script;
use trilby_model::NamespacedName;
use trilby_shared_instances_core::{Peers, Registry, Settings, WatchedKind, decide};

use crate::context::{Context, Environment};
use crate::reconciler::ReconcileJob;

pub(crate) const APPLY: &str = "PATCH application/apply-patch+yaml trilby-shared";

pub(crate) fn app() -> NamespacedName {
    NamespacedName::new("shop", "checkout")
}

/// Returns a registry that holds one `SharedInstance` with the given labels and spec, and with
/// one replica.
pub(crate) fn with_instance(labels: &Value, spec: &Value) -> Registry {
    let mut registry = Registry::new(Settings {
        peers: Some(Peers::default()),
        ..Settings::default()
    });
    let metadata = json!({
        "name": "checkout", "namespace": "shop", "uid": "i", "resourceVersion": "7",
        "labels": labels,
    });
    let mut instance = json!({"metadata": metadata, "spec": spec});
    instance["spec"]["replicas"] = 1.into();
    registry.apply(WatchedKind::Instances, &instance);
    registry
}

/// Returns the reconciliation job for the app. The job's decision is computed with a fixed
/// timestamp.
pub(crate) fn job(registry: &Registry) -> ReconcileJob {
    ReconcileJob {
        decision: decide(registry, &app(), Timestamp::from_second(1_000_000).unwrap()),
        defaults: registry.defaults("shop"),
        observed: registry.objects(&app()),
        new_notices: Vec::new(),
    }
}

pub(crate) fn not_found() -> (u16, Value) {
    let status = json!({"kind": "Status", "code": 404, "reason": "NotFound"});
    (404, status)
}

/// Returns a context whose trust anchors have not been loaded yet.
pub(crate) fn context_without_anchors(script: &Script) -> Arc<Context> {
    context(script.client(), TrustAnchors::follow("/dev/null"))
}

pub(crate) fn context_with_anchors(script: &Script) -> Arc<Context> {
    context_for(script.client())
}

pub(crate) fn context_for(client: Client) -> Arc<Context> {
    let root = rcgen::generate_simple_self_signed(["root".to_owned()]).unwrap();
    let bundle = TrustBundle::from_pem(root.cert.pem()).unwrap();
    context(client, TrustAnchors::fixed(bundle).unwrap())
}

fn context(client: Client, anchors: TrustAnchors) -> Arc<Context> {
    let env = |name: &str| match name {
        "NAMESPACE" => Some("dapr-system".to_owned()),
        "SIDECAR_IMAGE" => Some("daprd:1".to_owned()),
        "SHARED_PROXY_IMAGE" => Some("proxy:1".to_owned()),
        "KUBE_CLUSTER_DOMAIN" => Some("cluster.local".to_owned()),
        _ => None,
    };
    let environment = Environment::read(&env, true).unwrap();
    Arc::new(Context::new(client, environment, anchors))
}
