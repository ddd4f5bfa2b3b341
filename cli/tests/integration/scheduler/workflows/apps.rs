//! A control plane and the sidecars of the apps `shop` and `remote`. The workflows belong to `shop`.

use std::{
    fs,
    os::unix::process::CommandExt,
    path::Path,
    process::{Command, Stdio},
};

use dapr_durabletask_proto::{
    CreateInstanceRequest, GetInstanceRequest, OrchestrationStatus, PurgeInstancesRequest,
    RaiseEventRequest, TerminateRequest, purge_instances_request,
};
use serde_json::json;
use tokio::{runtime::Runtime, sync::watch};
use tonic::Status;
use trilby_test_process::{CommandLine, Process, free_ports, program, until};
use trilby_test_tools::Group;

use super::worker::{self, Client, Stalled};
use crate::scheduler::fixture::{DEADLINE, IN_PROCESS, Scheduler, tool};

pub(super) struct Apps {
    /// The sidecar of `shop`, while it runs.
    pub(super) shop: Option<Sidecar>,
    _remote: Option<Sidecar>,
    _placement: Process,
    placement_port: u16,
    pub(super) scheduler: Scheduler,
    stalled: watch::Sender<Stalled>,
    runtime: Runtime,
}

pub(super) struct Sidecar {
    _process: Process,
    pub(super) http_port: u16,
    client: Client,
}

fn creation(id: &str, name: &str) -> CreateInstanceRequest {
    CreateInstanceRequest {
        instance_id: id.into(),
        name: name.into(),
        scheduled_start_timestamp: (name == "scheduled").then(worker::in_an_hour),
        ..CreateInstanceRequest::default()
    }
}

impl Apps {
    pub(super) fn start() -> Self {
        let [placement_port, peer] = free_ports().unwrap();
        let mut placement = Command::new(program("trilby"));
        let id = "dapr-placement-0";
        let line = CommandLine::placement(id, [(id, format!("127.0.0.1:{peer}"))])
            .listen("127.0.0.1", placement_port)
            .monitoring_ports(0, 0);
        placement.arg0("placement").args(line);
        let mut apps = Self {
            shop: None,
            _remote: None,
            _placement: Process::spawn(placement.stdout(Stdio::null())).unwrap(),
            placement_port,
            scheduler: Scheduler::start(&[IN_PROCESS]),
            stalled: watch::Sender::default(),
            runtime: Runtime::new().unwrap(),
        };
        apps.shop = Some(apps.sidecar("shop"));
        Self {
            _remote: Some(apps.sidecar("remote")),
            ..apps
        }
    }

    /// Loses all jobs, and everything that the sidecar of `shop` has in memory.
    pub(super) fn lose_jobs(&mut self) {
        self.shop = None;
        // The other app keeps running, so its activity must stay stalled.
        let is_remote = |key: &String| key.starts_with("remote/");
        self.stalled.send_modify(|keys| keys.retain(is_remote));
        self.scheduler.lose_jobs(&[IN_PROCESS]);
        self.shop = Some(self.sidecar("shop"));
    }

    pub(super) fn stall(&self, key: &str) {
        self.stalled
            .send_if_modified(|keys| keys.insert(key.into()));
    }

    pub(super) fn release(&self, key: &str) {
        self.stalled.send_if_modified(|keys| keys.remove(key));
    }

    /// Creates an instance. The name `scheduled` creates a `failure` that starts in an hour.
    pub(super) fn create(&self, id: &str, name: &str) {
        self.call(async |client| client.start_instance(creation(id, name)).await);
    }

    /// Like [`Self::create`], but sends one request and returns its error.
    pub(super) fn creation_error(&self, id: &str, name: &str) -> Status {
        let result = self.call(async |client| Ok(client.start_instance(creation(id, name)).await));
        result.unwrap_err()
    }

    pub(super) fn approve(&self, id: &str) {
        let request = RaiseEventRequest {
            instance_id: id.into(),
            name: "go".into(),
            ..RaiseEventRequest::default()
        };
        self.call(async |client| client.raise_event(request.clone()).await);
    }

    /// Begins to terminate an instance. The call itself waits for the end, so it runs in the background.
    pub(super) fn terminate(&self, id: &str, recursive: bool) {
        let request = TerminateRequest {
            instance_id: id.into(),
            recursive,
            ..TerminateRequest::default()
        };
        let mut client = self.shop.as_ref().unwrap().client.clone();
        self.runtime
            .spawn(async move { client.terminate_instance(request).await });
    }

    /// Purges an instance as soon as it has ended.
    pub(super) fn purge(&self, id: &str) {
        let request = PurgeInstancesRequest {
            request: Some(purge_instances_request::Request::InstanceId(id.into())),
            ..PurgeInstancesRequest::default()
        };
        self.call(async |client| client.purge_instances(request.clone()).await);
    }

    /// Returns the status of an instance, or `None` if it does not exist.
    pub(super) fn status(&self, id: &str) -> Option<OrchestrationStatus> {
        let request = GetInstanceRequest {
            instance_id: id.into(),
            ..GetInstanceRequest::default()
        };
        let found = self.call(async |client| client.get_instance(request.clone()).await);
        Some(found.into_inner().workflow_state?.workflow_status())
    }

    pub(super) fn wait_for(&self, id: &str, status: Option<OrchestrationStatus>) {
        let has_status = || Ok((self.status(id) == status).then_some(()));
        until(&format!("{id} is {status:?}"), DEADLINE, has_status).unwrap();
    }

    /// Repeats a call to the sidecar of `shop` until it succeeds.
    fn call<T>(&self, mut call: impl AsyncFnMut(&mut Client) -> Result<T, Status>) -> T {
        let mut client = self.shop.as_ref().unwrap().client.clone();
        let mut last = None;
        let result = until("the sidecar responds", DEADLINE, || {
            let in_time = async { tokio::time::timeout(DEADLINE, call(&mut client)).await };
            let response = self.runtime.block_on(in_time)?;
            Ok(response.map_err(|status| last = Some(status)).ok())
        });
        result.unwrap_or_else(|error| panic!("{error}: {last:?}"))
    }

    fn sidecar(&self, app_id: &str) -> Sidecar {
        let [http_port, grpc_port, internal_port] = free_ports().unwrap();
        self.write_resources(app_id);
        let mut daprd = Command::new(tool(Group::Daprd, "daprd"));
        let line = CommandLine::daprd(app_id)
            .flag("enable-metrics", false)
            .flag("log-level", "warn")
            .resources(Path::new("resources"))
            .flag("config", "config.yaml")
            .sidecar_ports(http_port, grpc_port, internal_port)
            .placement_addresses(&[format!("127.0.0.1:{}", self.placement_port)])
            .scheduler_addresses(&[format!("127.0.0.1:{}", self.scheduler.ports[0])]);
        daprd
            .args(line)
            .env("DAPR_HOST_IP", "127.0.0.1")
            // By default, reading the status recreates a start reminder that is 5 s overdue. The
            // jobs to restore would then depend on the speed of the host.
            .env("DAPR_WORKFLOW_PENDING_START_REDRIVE_GRACE", "1h")
            .current_dir(self.scheduler.path(app_id));
        let process = Process::spawn(&mut daprd).unwrap();
        let address = format!("http://127.0.0.1:{grpc_port}");
        let connect = || Ok(self.runtime.block_on(Client::connect(address.clone())).ok());
        let client = until("the sidecar listens", DEADLINE, connect).unwrap();
        self.runtime
            .spawn(worker::work(client.clone(), self.stalled.subscribe()));
        Sidecar {
            _process: process,
            http_port,
            client,
        }
    }

    fn write_resources(&self, app_id: &str) {
        let folder = self.scheduler.path(app_id);
        fs::create_dir_all(folder.join("resources")).unwrap();
        let store = json!({"type": "state.sqlite", "version": "v1", "metadata": [
            {"name": "connectionString", "value": "state.db"},
            {"name": "actorStateStore", "value": "true"},
        ]});
        let retention = json!({"workflow": {"stateRetentionPolicy": {"failed": "1h"}}});
        for (file, kind, spec) in [
            ("resources/store.yaml", "Component", store),
            ("config.yaml", "Configuration", retention),
        ] {
            let resource = json!({
                "apiVersion": "dapr.io/v1alpha1",
                "kind": kind,
                "metadata": {"name": "default"},
                "spec": spec,
            });
            fs::write(folder.join(file), resource.to_string()).unwrap();
        }
    }
}
