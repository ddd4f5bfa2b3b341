//! One daprd with an in-memory state store, and the test app as its workflow worker.

use std::{cell::Cell, fs, path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use cluster::free_ports;
use dapr_durabletask_proto::{
    CreateInstanceRequest, GetInstanceRequest, OrchestrationStatus,
    task_hub_sidecar_service_client::TaskHubSidecarServiceClient,
};
use tonic::transport::{Channel, Endpoint};

use super::control_plane::Started;
use crate::{
    poll,
    running::{Launch, Running},
    usage,
};

const STATE_STORE: &str = "\
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: workflows}
spec: {type: state.in-memory, version: v1, metadata: [{name: actorStateStore, value: 'true'}]}
";
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The running processes. They are killed when this value is dropped.
#[derive(Debug)]
pub(super) struct Sidecar {
    daprd: Running,
    _worker: Running,
    client: TaskHubSidecarServiceClient<Channel>,
    /// The number of workflows that were started, which is the ID of the next one.
    started: Cell<u64>,
}

// === impl Sidecar ===

impl Sidecar {
    /// Starts both processes, and waits until a workflow has completed.
    pub(super) async fn start(
        workspace: &Path,
        directory: &Path,
        control_plane: &Started,
    ) -> Result<Self> {
        let [app, http, grpc, internal, metrics] = free_ports()?;
        let resources = directory.join("resources");
        fs::create_dir(&resources)?;
        fs::write(resources.join("store.yaml"), STATE_STORE)?;
        let daprd = format!(
            "--app-id=travel --log-level=warn --resources-path={} --dapr-http-port={http} \
             --dapr-grpc-port={grpc} --dapr-internal-grpc-port={internal} --metrics-port={metrics} \
             --placement-host-address=127.0.0.1:{} --scheduler-host-address=127.0.0.1:{}",
            resources.display(),
            control_plane.placement_port,
            control_plane.scheduler_port,
        );
        let worker = format!("--host-workflows=true --app-port={app} --dapr-grpc-port={grpc}");
        let start = |program: &str, arguments: &str| {
            Launch::in_directory(&workspace.join(program), directory, arguments).start()
        };
        let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{grpc}"))?;
        let mut sidecar = Self {
            daprd: start(".cache/bin/original/daprd", &daprd)?,
            _worker: start("target/release/testapp", &worker)?,
            client: TaskHubSidecarServiceClient::new(
                endpoint.timeout(poll::DEADLINE).connect_lazy(),
            ),
            started: Cell::new(0),
        };
        let has_completed = async || {
            sidecar.daprd.alive()?;
            Ok(sidecar.run_workflow().await.is_ok())
        };
        poll::until("a first workflow completes", RETRY_INTERVAL, has_completed).await?;
        Ok(sidecar)
    }

    /// Runs the workflow of the test app to completion: an activity, a timer of 0 s and another
    /// activity. This takes six jobs in the scheduler.
    pub(super) async fn run_workflow(&self) -> Result<()> {
        let mut client = self.client.clone();
        let instance_id = self.started.replace(self.started.get() + 1).to_string();
        let started = client.start_instance(CreateInstanceRequest {
            instance_id: instance_id.clone(),
            name: "trip".into(),
            input: Some("0".into()),
            ..CreateInstanceRequest::default()
        });
        started.await.context("failed to start a workflow")?;
        let ended = client.wait_for_instance_completion(GetInstanceRequest {
            instance_id,
            ..GetInstanceRequest::default()
        });
        let ended = ended.await.context("failed to wait for a workflow")?;
        let state = ended.into_inner().workflow_state.unwrap_or_default();
        let status = state.workflow_status();
        ensure!(
            status == OrchestrationStatus::Completed,
            "a workflow ended as {status:?}"
        );
        Ok(())
    }

    /// Returns the CPU time of daprd so far.
    pub(super) fn cpu(&self) -> Result<Duration> {
        usage::cpu(self.daprd.pid())
    }
}
