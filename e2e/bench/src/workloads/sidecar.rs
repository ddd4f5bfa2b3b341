//! Runs the test app and its daprd.

use std::{cell::Cell, fs, path::Path, time::Duration};

use anyhow::Result;
use dapr_durabletask_proto::task_hub_sidecar_service_client::TaskHubSidecarServiceClient;
use serde_json::{Value, json};
use tonic::transport::Channel;
use trilby_test_http::{Http, local_url};
use trilby_test_postgres::Postgres;
use trilby_test_process::{CommandLine, Process, free_ports};

use super::control_plane::RunningControlPlane;
use crate::{
    launch::{Launch, interrupt},
    poll, usage,
};

const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// The actor state store of a sidecar.
#[derive(Clone, Copy, Debug)]
pub(super) enum StateStore<'p> {
    InMemory,
    /// The table `state` in the database of the scheduler's jobs.
    Postgres(&'p Postgres),
}

/// A running daprd and its app. Both are killed when this value is dropped.
#[derive(Debug)]
pub(super) struct Sidecar {
    daprd: Process,
    _app: Process,
    app_port: u16,
    http_port: u16,
    http: Http,
    grpc: Channel,
    next_id: Cell<u64>,
}

// === impl StateStore ===

impl StateStore<'_> {
    fn manifest(self) -> Value {
        let mut metadata = vec![json!({"name": "actorStateStore", "value": "true"})];
        let spec = match self {
            Self::InMemory => {
                json!({"type": "state.in-memory", "version": "v1", "metadata": metadata})
            }
            Self::Postgres(database) => {
                metadata.push(json!({"name": "connectionString", "value": database.url()}));
                json!({"type": "state.postgresql", "version": "v2", "metadata": metadata})
            }
        };
        json!({
            "apiVersion": "dapr.io/v1alpha1", "kind": "Component",
            "metadata": {"name": "workflows"}, "spec": spec,
        })
    }
}

// === impl Sidecar ===

impl Sidecar {
    /// Starts both processes in a new subdirectory, and waits until daprd is healthy.
    pub(super) async fn start(
        workspace: &Path,
        directory: &Path,
        control_plane: &RunningControlPlane,
        state_store: StateStore<'_>,
        hosts_workflows: bool,
    ) -> Result<Self> {
        let [app_port, http_port, grpc, internal, metrics] = free_ports()?;
        let directory = directory.join(format!("sidecar-{http_port}"));
        let resources = directory.join("resources");
        fs::create_dir_all(&resources)?;
        fs::write(
            resources.join("store.yaml"),
            serde_yaml::to_string(&state_store.manifest())?,
        )?;
        let daprd = CommandLine::daprd("travel")
            .flag("log-level", "warn")
            .resources(&resources)
            .app_port(app_port)
            .sidecar_ports(http_port, grpc, internal)
            .placement_addresses(&[format!("127.0.0.1:{}", control_plane.ports.placement)])
            .scheduler_addresses(&[format!("127.0.0.1:{}", control_plane.ports.scheduler)])
            .flag("metrics-port", metrics);
        let app = CommandLine::default()
            .flag("host-workflows", hosts_workflows)
            .app_port(app_port)
            .flag("dapr-http-port", http_port)
            .flag("dapr-grpc-port", grpc);
        let start = |program: &str, arguments| {
            let mut launch = Launch::in_directory(&workspace.join(program), &directory, arguments);
            launch
                .environment
                .push(("DAPR_HOST_IP".into(), "127.0.0.1".into()));
            launch.start()
        };
        let endpoint = trilby_net::http2::endpoint(format!("http://127.0.0.1:{grpc}"))?;
        let mut sidecar = Self {
            _app: start("target/release/testapp", app)?,
            daprd: start(".cache/bin/daprd", daprd)?,
            app_port,
            http_port,
            http: Http::with_timeout(poll::DEADLINE),
            grpc: endpoint.timeout(poll::DEADLINE).connect_lazy(),
            next_id: Cell::new(0),
        };
        let is_healthy = async || {
            sidecar.daprd.check_alive()?;
            let url = local_url(http_port, "/v1.0/healthz");
            Ok(sidecar.http.get(&url).await.is_ok())
        };
        poll::until("daprd is healthy", RETRY_INTERVAL, is_healthy).await?;
        Ok(sidecar)
    }

    /// Shuts daprd down gracefully, then kills the app.
    pub(super) async fn stop(self) -> Result<()> {
        interrupt(self.daprd).await
    }

    /// Returns an ID that this sidecar has not used yet.
    pub(super) fn next_id(&self) -> String {
        self.next_id.replace(self.next_id.get() + 1).to_string()
    }

    pub(super) fn workflows(&self) -> TaskHubSidecarServiceClient<Channel> {
        TaskHubSidecarServiceClient::new(self.grpc.clone())
    }

    /// Posts a JSON body to daprd's HTTP API. `path` is relative to `/v1.0/`.
    pub(super) async fn post(&self, path: &str, body: &str) -> Result<()> {
        let url = local_url(self.http_port, &format!("/v1.0/{path}"));
        self.http.call("POST", &url, body).await.map(drop)
    }

    /// Returns the number of activities and reminders that the app has received.
    pub(super) async fn received(&self) -> Result<usize> {
        let url = local_url(self.app_port, "/received/count");
        Ok(serde_json::from_str(&self.http.get(&url).await?)?)
    }

    /// Returns the CPU time of daprd so far.
    pub(super) fn cpu(&self) -> Result<Duration> {
        usage::cpu(self.daprd.pid())
    }
}
