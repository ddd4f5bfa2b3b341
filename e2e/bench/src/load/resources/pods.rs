//! Measures the operator in a cluster with many pods. The pods are only API objects and never run.

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client, Error,
    api::{ListParams, PostParams},
};
use serde_json::json;
use tokio::time::{Duration, sleep};

use crate::{figures::Figure, stage::Stage, usage};

const PODS: usize = 10_000;
const CONCURRENCY: usize = 64;
/// Time that the operator gets to process the new pods before the measurement.
const SETTLE_TIME: Duration = Duration::from_secs(5);
const IDLE_TIME: Duration = Duration::from_secs(5);

/// Creates the pods, then measures the memory and idle CPU usage of process `pid`. The pods are not
/// deleted, because Trilby's and Dapr's operators are measured with the same pods.
pub(super) async fn run(pid: u32, stage: &Stage) -> Result<Vec<Figure>> {
    // This cluster has no controller that creates the default service account.
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount",
        "metadata": {"name": "default", "namespace": "default"}});
    stage.apply("ServiceAccount for pods", &account.to_string())?;
    let client: Client = trilby_k8s::client(Some(stage.kubeconfig())).await?;
    let pods: Api<Pod> = Api::default_namespaced(client);
    let existing = pods.list_metadata(&ListParams::default()).await?;
    if existing.items.len() < PODS {
        let creations = stream::iter(0..PODS).map(|number| create_pod(&pods, number));
        creations
            .buffer_unordered(CONCURRENCY)
            .try_collect::<()>()
            .await?;
    }
    sleep(SETTLE_TIME).await;
    let before = usage::cpu(pid)?;
    sleep(IDLE_TIME).await;
    let used = usage::cpu(pid)?.saturating_sub(before);
    let resident = usage::memory(pid)?.resident * 1024;
    Ok(vec![
        Figure::bytes("RSS with 10,000 pods and 500 Components", resident),
        Figure::millis("CPU in 5 s when idle with 10,000 pods", used),
    ])
}

async fn create_pod(pods: &Api<Pod>, number: usize) -> Result<()> {
    let pod = json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": format!("pod-{number}"),
            "labels": {"app": format!("app-{}", number / 10), "dapr.io/app-id": "shop",
                "dapr.io/sidecar-injected": "true"},
            "annotations": {"dapr.io/enabled": "true",
                "dapr.io/app-id": format!("app-{}", number / 10)}},
        "spec": {"automountServiceAccountToken": false,
            "containers": [{"name": "app", "image": "app"}, {"name": "daprd", "image": "daprd"}]}});
    let pod = serde_json::from_value(pod)?;
    match pods.create(&PostParams::default(), &pod).await {
        Err(Error::Api(status)) if status.code == 409 => Ok(()),
        result => Ok(result.map(drop)?),
    }
}
