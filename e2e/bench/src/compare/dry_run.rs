//! Checks whether the API server accepts a pod, without creating the pod.

use std::path::Path;

use anyhow::{Context, Result};
use http::{Request, header::CONTENT_TYPE};
use kube::Client;
use serde_json::{Value, json};

/// A client that sends dry-run requests to the API server.
pub(super) struct DryRun(Client);

// === impl DryRun ===

impl DryRun {
    pub(super) async fn new(kubeconfig: &Path) -> Result<Self> {
        let client = trilby_k8s::client(Some(kubeconfig)).await;
        client
            .map(Self)
            .context("failed to connect to the API server")
    }

    /// Returns the `ownerReferences` of a pod whose controller exists in `namespace`. Creates that
    /// controller if necessary.
    pub(super) async fn owners(&self, namespace: &str) -> Result<Value> {
        let template = json!({"metadata": {"labels": {"app": "a"}},
            "spec": {"containers": [{"name": "main", "image": "example.com/app:1"}]}});
        let owner = json!({"apiVersion": "v1", "kind": "ReplicationController",
            "metadata": {"name": "owner"}, "spec": {"replicas": 0, "template": template}});
        let path = format!("/api/v1/namespaces/{namespace}/replicationcontrollers/owner");
        let request = Request::patch(format!("{path}?fieldManager=compare"))
            .header(CONTENT_TYPE, "application/apply-patch+yaml")
            .body(owner.to_string().into_bytes())?;
        let applied = self.0.request::<Value>(request).await;
        let applied = applied.context("failed to create the pod's controller")?;
        let owner = json!({"apiVersion": "v1", "kind": "ReplicationController", "name": "owner",
            "uid": applied["metadata"]["uid"], "controller": true});
        Ok(json!([owner]))
    }

    /// Returns the API server's reason for rejecting the pod, or `None` if the pod is accepted.
    pub(super) async fn rejection(&self, namespace: &str, pod: &Value) -> Result<Option<String>> {
        let path = format!("/api/v1/namespaces/{namespace}/pods?dryRun=All");
        let request = Request::post(path)
            .header(CONTENT_TYPE, "application/json")
            .body(pod.to_string().into_bytes())?;
        match self.0.request_text(request).await {
            Ok(_) => Ok(None),
            Err(kube::Error::Api(status)) => Ok(Some(status.message.clone())),
            Err(error) => Err(error).context("failed to create the pod in dry-run mode"),
        }
    }
}
