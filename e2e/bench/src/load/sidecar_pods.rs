//! Test pods and their service account tokens. The sidecars of these pods request certificates from
//! sentry.

use anyhow::Result;
use serde_json::{Value, json};

use crate::{
    service::{NAMESPACE, TRUST_DOMAIN},
    stage::Stage,
};

/// Number of pods.
pub(super) const PODS: usize = 50;
/// The service account of all pods.
pub(super) const ACCOUNT: &str = "sidecar";

/// Returns the token of the pod with index `number`. The pod's sidecar uses this token to
/// authenticate to sentry.
pub(super) fn token(stage: &Stage, number: usize) -> Result<String> {
    let audience = format!("spiffe://{TRUST_DOMAIN}/ns/{NAMESPACE}/dapr-sentry");
    stage.token(ACCOUNT, &pod_name(number), &audience)
}

/// Returns the manifest of pod `number`.
pub(super) fn pod(number: usize) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": pod_name(number), "namespace": "default",
            "labels": {"dapr.io/sidecar-injected": "true"},
            "annotations": {"dapr.io/enabled": "true", "dapr.io/app-id": app_id(number)}},
        "spec": {"serviceAccountName": ACCOUNT, "automountServiceAccountToken": false,
            "containers": [{"name": "app", "image": "app"}]}})
}

fn pod_name(number: usize) -> String {
    format!("sidecar-{number}")
}

pub(super) fn app_id(number: usize) -> String {
    format!("app-{number}")
}
