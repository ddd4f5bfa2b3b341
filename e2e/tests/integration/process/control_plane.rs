//! An API server, sentry and the operator on loopback, for tests with an unmodified daprd.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use serde_json::json;
use tempfile::TempDir;
use trilby_test_process::{CommandLine, Process, free_ports, output, until};
use trilby_test_tools::ApiServer;

use super::service::{Service, program};

const STATUS_TIMEOUT: Duration = Duration::from_secs(90);
const ALLOW_ROOT: (&str, &str) = ("DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK", "true");

pub(super) struct ControlPlane {
    operator: Service,
    sentry: Service,
    pub(super) api: ApiServer,
    pub(super) folder: TempDir,
}

impl ControlPlane {
    pub(super) fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let api = ApiServer::start(&workspace(), folder.path()).unwrap();
        for entry in fs::read_dir(workspace().join("charts/dapr/crds")).unwrap() {
            let crd = fs::read_to_string(entry.unwrap().path()).unwrap();
            api.create("crd", &crd).unwrap();
        }
        api.await_crds().unwrap();
        let sentry = super::sentry(folder.path(), &[]);
        sentry.healthy();
        let mtls = json!({
            "enabled": true, "controlPlaneTrustDomain": "localhost", "sentryAddress": address(&sentry),
        });
        let system = json!({
            "apiVersion": "dapr.io/v1alpha1", "kind": "Configuration",
            "metadata": {"name": "daprsystem"}, "spec": {"mtls": mtls},
        });
        api.create("system", &system.to_string()).unwrap();
        let [port] = free_ports().unwrap();
        Self {
            operator: operator(&api, folder.path(), port),
            sentry,
            api,
            folder,
        }
    }

    /// Replaces the operator with a new process on the same port.
    pub(super) fn restart_operator(&mut self) {
        self.restart_operator_after(|_| {});
    }

    /// Like [`Self::restart_operator`], and runs `change` while no operator runs.
    pub(super) fn restart_operator_after(&mut self, change: impl FnOnce(&Self)) {
        assert_eq!(self.operator.interrupt(), Some(0));
        change(self);
        self.operator = operator(&self.api, self.folder.path(), self.operator.port());
    }

    /// Waits until the status of a resource contains `text`, which shows that the operator has seen it.
    /// A daprd that starts earlier can lack the resource.
    pub(super) fn await_status(&self, resource: &str, text: &str) {
        let has_status = || {
            let object = output(self.api.kubectl().args(["get", resource, "--output=json"]))?;
            Ok(object.contains(text).then_some(()))
        };
        until("the operator writes a status", STATUS_TIMEOUT, has_status).unwrap();
    }

    /// Starts a daprd in the namespace `default`. Returns the process and its HTTP port.
    pub(super) fn daprd(&self, app_id: &str, extra_flags: &[&str]) -> (Process, u16) {
        let folder = self.folder.path();
        let [http, grpc, internal] = free_ports().unwrap();
        let flags = CommandLine::daprd(app_id)
            .sidecar_ports(http, grpc, internal)
            .sidecar_mtls(&address(&self.sentry))
            .flag("control-plane-address", address(&self.operator))
            .with(["--mode=kubernetes", "--enable-metrics=false"])
            .with(["--disable-builtin-k8s-secret-store"])
            .with(extra_flags);
        let mut command = Command::new(workspace().join(".cache/bin/daprd"));
        let anchors = fs::read_to_string(folder.join("ca.crt")).unwrap();
        command.args(flags).env_clear().envs([
            ALLOW_ROOT,
            ("NAMESPACE", "default"),
            ("DAPR_HOST_IP", "127.0.0.1"),
            ("DAPR_TRUST_ANCHORS", anchors.as_str()),
        ]);
        let log = folder.join(format!("daprd-{http}.log"));
        (Process::start(&mut command, &log).unwrap(), http)
    }
}

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn address(service: &Service) -> String {
    format!("127.0.0.1:{}", service.port())
}

fn operator(api: &ApiServer, folder: &Path, port: u16) -> Service {
    let [healthz, metrics, webhook] = free_ports().unwrap();
    let flags = CommandLine::operator(webhook)
        .kubeconfig(api.kubeconfig())
        .trust_anchors(&folder.join("ca.crt"))
        .port(port)
        .monitoring_ports(healthz, metrics);
    let mut command = program("operator");
    let environment = [
        ALLOW_ROOT,
        ("NAMESPACE", "default"),
        ("ENABLE_WEBHOOKS", "false"),
    ];
    let operator = Service::spawn(
        command.args(flags).envs(environment),
        [port, healthz, metrics],
    );
    operator.healthy();
    operator
}
