//! Determines whether the rollout controller is running. The `SidecarRollout` outlives the controller,
//! so its status alone can be outdated.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use kube::{Api, Client, api::DynamicObject};
use tokio::time::{Instant, sleep};
use trilby_k8s::is_forbidden;
use trilby_rollouts_core::Source;

const DEPLOYMENT: &str = "dapr-sidecar-rollouts";
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time that the controller may need to start, for example after an upgrade.
const START_TIMEOUT: Duration = Duration::from_mins(2);
pub(crate) const NOT_RUNNING: &str = "the rollout controller is not running, so the status can be \
    outdated; check the pods of Deployment dapr-sidecar-rollouts";

/// Returns false if the controller has no ready pod. Fails if it is not installed.
pub(crate) async fn is_running(client: &Client, namespace: &str) -> Result<bool> {
    let resource = Source::Deployments.resource_type().into();
    let api = Api::namespaced_with(client.clone(), namespace, &resource);
    match api.get_opt(DEPLOYMENT).await {
        // A user may be allowed to read only the SidecarRollout.
        Err(error) if is_forbidden(&error) => Ok(true),
        found => {
            let deployment = found.context("failed to read the rollout controller's Deployment")?;
            has_ready_pod(deployment.as_ref(), namespace)
        }
    }
}

/// Waits until the controller is running. Fails if it is not installed or does not start.
pub(crate) async fn wait_until_running(client: &Client, namespace: &str) -> Result<()> {
    let deadline = Instant::now() + START_TIMEOUT;
    while !is_running(client, namespace).await? {
        ensure!(Instant::now() < deadline, NOT_RUNNING);
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn has_ready_pod(deployment: Option<&DynamicObject>, namespace: &str) -> Result<bool> {
    let Some(deployment) = deployment else {
        bail!(
            "sidecar rollouts are disabled, because namespace {namespace} has no Deployment \
             {DEPLOYMENT}; set the Helm value global.sidecarRollouts.enabled, or select the control \
             plane's namespace with --namespace"
        );
    };
    let ready = deployment.data["status"]["readyReplicas"].as_u64();
    Ok(ready.is_some_and(|ready| ready > 0))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn missing_controller_means_that_rollouts_are_disabled() {
        let error = has_ready_pod(None, "dapr-system").unwrap_err();
        assert!(error.to_string().contains("rollouts are disabled"));
    }

    #[test]
    fn controller_runs_only_with_a_ready_pod() {
        let runs = |status| {
            let deployment = serde_json::from_value(json!({"metadata": {}, "status": status}));
            has_ready_pod(Some(&deployment.unwrap()), "dapr-system").unwrap()
        };
        assert!(runs(json!({"readyReplicas": 1})));
        assert!(!runs(json!({"replicas": 1})));
    }
}
