//! Error messages for failed requests to the API server.

use anyhow::anyhow;
use trilby_k8s::is_missing;

/// Describes a failed request with the API server's message alone.
pub(crate) fn failed(operation: &str, error: kube::Error) -> anyhow::Error {
    let is_not_installed = |message: &str| is_missing(&error) && !message.contains("\" not found");
    match &error {
        kube::Error::Api(status) if is_not_installed(&status.message) => anyhow!(
            "failed to {operation}: the cluster has no ApiKey CRD; install or upgrade Trilby with \
             the Helm values global.sharedInstances.enabled=true and \
             global.sharedInstances.apiKeys=true"
        ),
        kube::Error::Api(status) => anyhow!("failed to {operation}: {}", status.message),
        _ => anyhow!(error).context(format!("failed to {operation}")),
    }
}
