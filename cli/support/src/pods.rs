//! Connects to pods through the API server.

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use tokio::io::{AsyncRead, AsyncWrite};

/// Connects to a port on the loopback interface of a pod.
///
/// # Errors
/// Fails if the pod is not running or the user may not forward its ports.
pub async fn forward_port(
    pods: &Api<Pod>,
    pod: &str,
    port: u16,
) -> Result<impl AsyncRead + AsyncWrite + Unpin + use<>> {
    let mut forwarder = pods.portforward(pod, &[port]).await.with_context(|| {
        format!(
            "failed to forward a port to pod {}/{pod}, which requires the permissions to get and \
             create pods/portforward",
            pods.namespace().unwrap_or_default()
        )
    })?;
    let stream = forwarder.take_stream(port);
    stream.context("the API server opened no stream")
}

/// Returns true if a pod is ready and is not being deleted.
pub fn is_ready(pod: &Pod) -> bool {
    let conditions = pod
        .status
        .as_ref()
        .and_then(|status| status.conditions.as_ref());
    let mut conditions = conditions.into_iter().flatten();
    pod.metadata.deletion_timestamp.is_none()
        && conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}
