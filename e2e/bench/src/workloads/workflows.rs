//! Measures workflows of the test app, from start to completion.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dapr_durabletask_proto::{CreateInstanceRequest, GetInstanceRequest, OrchestrationStatus};

use super::{CLIENTS, deployment::Deployment, sidecar::Sidecar};
use crate::{
    figures::Figure,
    load::callers::{Caller, call_all, quantile},
    poll,
};

/// Size of the input of a large workflow and of each of its activities, in bytes.
const LARGE_INPUT: usize = 200 * 1024;
const WARM_UP: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A client that runs one workflow at a time.
#[derive(Clone, Copy)]
struct Client<'s> {
    sidecar: &'s Sidecar,
    name: &'static str,
    input: &'s str,
}

/// Waits until daprd is able to run workflows. Then warms up the caches of all processes.
pub(super) async fn warm_up(sidecar: &Sidecar) -> Result<()> {
    let has_completed = async || Ok(Client::trip(sidecar).call().await.is_ok());
    poll::until("a first workflow completes", RETRY_INTERVAL, has_completed).await?;
    call_all(&mut [Client::trip(sidecar); CLIENTS], WARM_UP).await?;
    Ok(())
}

/// Measures the throughput of short workflows. Then measures the latency of a longer workflow while
/// no other workflow runs.
pub(super) async fn run(deployment: &Deployment, duration: Duration) -> Result<Vec<Figure>> {
    let mut clients = [Client::trip(&deployment.sidecar); CLIENTS];
    let load = async { Ok(call_all(&mut clients, duration).await?.len()) };
    let mut figures = deployment.measure("workflow", load).await?;
    let mut client = [Client::ten_steps(&deployment.sidecar)];
    let latencies = call_all(&mut client, duration / 2).await?;
    let median = quantile(&latencies, 50);
    figures.push(Figure::millis("latency of a ten-step workflow", median));
    Ok(figures)
}

/// Measures the throughput of workflows whose activities have large inputs.
pub(super) async fn run_large(deployment: &Deployment, duration: Duration) -> Result<Vec<Figure>> {
    let input = format!("\"{}\"", "x".repeat(LARGE_INPUT));
    let client = Client {
        sidecar: &deployment.sidecar,
        name: "document",
        input: &input,
    };
    let load = async { Ok(call_all(&mut [client; CLIENTS], duration).await?.len()) };
    deployment.measure("200 KiB workflow", load).await
}

/// Runs a mix of workflows for `duration`: sequential activities, parallel activities, and timers
/// of one second between activities.
pub(super) async fn run_mixed(sidecar: &Sidecar, duration: Duration) -> Result<()> {
    let kinds = [("chain", "5"), ("fan", "5"), ("trip", "1")];
    let clients = kinds.map(|(name, input)| {
        [Client {
            sidecar,
            name,
            input,
        }; CLIENTS]
    });
    call_all(&mut clients.concat(), duration).await.map(drop)
}

// === impl Client ===

impl<'s> Client<'s> {
    /// Creates a client that runs a three-step workflow: an activity, a timer of 0 s, and another
    /// activity. The workflow creates six jobs in the scheduler.
    fn trip(sidecar: &'s Sidecar) -> Self {
        let name = "trip";
        let input = "0";
        Self {
            sidecar,
            name,
            input,
        }
    }

    /// Creates a client for a workflow that runs ten activities in sequence.
    fn ten_steps(sidecar: &'s Sidecar) -> Self {
        let name = "chain";
        let input = "10";
        Self {
            sidecar,
            name,
            input,
        }
    }
}

impl Caller for Client<'_> {
    async fn call(&mut self) -> Result<()> {
        let mut client = self.sidecar.workflows();
        let instance_id = self.sidecar.next_id();
        let started = client.start_instance(CreateInstanceRequest {
            instance_id: instance_id.clone(),
            name: self.name.into(),
            input: Some(self.input.into()),
            ..CreateInstanceRequest::default()
        });
        started.await.context("failed to start a workflow")?;
        let completion = client.wait_for_instance_completion(GetInstanceRequest {
            instance_id,
            ..GetInstanceRequest::default()
        });
        let completion = completion.await.context("failed to wait for a workflow")?;
        let state = completion.into_inner().workflow_state.unwrap_or_default();
        let status = state.workflow_status();
        ensure!(
            status == OrchestrationStatus::Completed,
            "a workflow finished with status {status:?}"
        );
        Ok(())
    }
}
