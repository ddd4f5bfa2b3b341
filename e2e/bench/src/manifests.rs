//! Manifests of the Kubernetes objects that the control plane services read.

use std::{fs, path::Path};

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::service::{NAMESPACE, TRUST_DOMAIN};

pub(crate) fn namespace() -> String {
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}).to_string()
}

/// Returns the injector's webhook configuration without a CA bundle. The injector sets the CA
/// bundle itself.
pub(crate) fn webhook() -> String {
    let name = "dapr-sidecar-injector";
    let service = json!({"namespace": NAMESPACE, "name": name, "path": "/mutate"});
    json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": name},
        "webhooks": [{
            "name": "sidecar-injector.dapr.io",
            "clientConfig": {"service": service},
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"],
                       "operations": ["CREATE"]}],
            "failurePolicy": "Ignore",
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }],
    })
    .to_string()
}

/// Returns the operator's validating webhook configuration, with no rules. The operator needs this
/// object to become idle. Without the object, the operator keeps retrying.
pub(crate) fn validation_webhook() -> String {
    let service = json!({"namespace": NAMESPACE, "name": "dapr-webhook", "path": "/validate"});
    json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "dapr-resource-validation"},
        "webhooks": [{
            "name": "resource-validation.dapr.io",
            "clientConfig": {"service": service},
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }],
    })
    .to_string()
}

/// Returns the CRDs in `charts/dapr/crds` as one manifest.
pub(crate) fn crds(workspace: &Path) -> Result<String> {
    crds_of_chart(&workspace.join("charts/dapr"))
}

/// Returns the CRDs of the Helm chart in the directory `chart` as one manifest.
pub(crate) fn crds_of_chart(chart: &Path) -> Result<String> {
    let folder = chart.join("crds");
    let mut manifest = String::new();
    for entry in
        fs::read_dir(&folder).with_context(|| format!("failed to read {}", folder.display()))?
    {
        let crd = fs::read_to_string(entry?.path())?;
        manifest = format!("{manifest}---\n{crd}\n");
    }
    ensure!(
        !manifest.is_empty(),
        "{} contains no CRDs",
        folder.display()
    );
    Ok(manifest)
}

/// Returns the control plane's Configuration, which contains the address of sentry.
pub(crate) fn configuration(sentry: &str) -> String {
    json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Configuration",
        "metadata": {"name": "daprsystem", "namespace": NAMESPACE},
        "spec": {"mtls": {
            "enabled": true,
            "sentryAddress": sentry,
            "controlPlaneTrustDomain": TRUST_DOMAIN,
        }},
    })
    .to_string()
}
