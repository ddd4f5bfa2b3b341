//! Runs the Kubernetes commands of the `dapr` CLI against a Trilby release.

mod repository;
mod under_traffic;

use std::{fs, path::PathBuf, process::Command, time::Duration};

use anyhow::Result;
use serde_json::Value;
use tempfile::TempDir;
use trilby_e2e::{Apps, CONTROL_PLANE, Install, SERVICES};
use trilby_test_process::{output, until};
use trilby_test_tools::{Group, Progress, Tools};

use crate::cluster::stage::with_exclusive_cluster;
use repository::Repository;

/// Timeout for a change to take effect. Sentry reloads its Secret within this time.
const TIMEOUT: Duration = Duration::from_secs(90);

/// The scheduler's workload, which has three replicas even without HA.
const SCHEDULER: &str = "dapr-scheduler-server";

/// The `dapr` CLI, with a temporary home folder and a local Helm repository.
struct Dapr<'a> {
    program: PathBuf,
    folder: TempDir,
    repository: Repository,
    install: &'a Install<'a>,
}

// === impl Dapr ===

impl<'a> Dapr<'a> {
    fn new(install: &'a Install<'a>) -> Self {
        let tools = Tools::ensure(install.workspace, &[Group::Cli], Progress).unwrap();
        Self {
            program: tools.path("dapr"),
            folder: tempfile::tempdir().unwrap(),
            repository: Repository::serve(install).unwrap(),
            install,
        }
    }

    fn command(&self, line: &str) -> Command {
        let mut dapr = Command::new(&self.program);
        let kubectl = self.install.kube.kubectl(&[]);
        for (name, value) in kubectl.get_envs() {
            dapr.env(name, value.unwrap_or_default());
        }
        // The `dapr` CLI looks for kubectl in `PATH`.
        let folder = self.program.parent().unwrap();
        dapr.env("PATH", format!("{}:/usr/bin:/bin", folder.display()));
        dapr.env("HOME", self.folder.path());
        dapr.env("DAPR_HELM_REPO_URL", &self.repository.url);
        dapr.current_dir(self.folder.path());
        dapr.args(line.split_whitespace());
        dapr
    }

    fn try_run(&self, line: &str) -> Result<String> {
        output(&mut self.command(line))
    }

    fn run(&self, line: &str) -> String {
        let stdout = self
            .try_run(line)
            .unwrap_or_else(|error| panic!("{error:#}"));
        println!("$ dapr {line}\n{stdout}");
        stdout
    }

    /// Returns the flags that set the chart values. Every install and upgrade needs these flags,
    /// because the `dapr` CLI resets all chart values.
    fn values(&self) -> String {
        let images = self.install.images;
        format!(
            "--runtime-version {} --image-registry {} --set dapr_sidecar_injector.image.name={}",
            images.tag, images.registry, images.daprd
        )
    }

    /// Waits until `dapr status -k` shows every service as healthy and running, with Trilby's
    /// version. The command includes terminating pods in its replica counts.
    fn healthy(&self, replicas: &str) {
        let version = &*self.install.images.tag;
        let shown = |table: &str, app: &str| {
            let row = table.lines().find(|line| line.trim().starts_with(app));
            let columns: Vec<&str> = row.unwrap_or_default().split_whitespace().collect();
            let is_replicated = [SCHEDULER, "dapr-placement-server"].contains(&app);
            let replicas = if is_replicated { "3" } else { replicas };
            columns.starts_with(&[app, CONTROL_PLANE, "True", "Running", replicas, version])
        };
        until(
            "dapr status shows every service as healthy",
            TIMEOUT,
            || {
                let table = self.run("status -k");
                let all = SERVICES.iter().all(|(_, app)| shown(&table, app));
                Ok(all.then_some(()))
            },
        )
        .unwrap();
    }
}

/// Returns a base64-encoded value from the trust bundle Secret.
fn secret(install: &Install<'_>, key: &str) -> String {
    let args = ["get", "secret", "dapr-trust-bundle"];
    let namespace = ["--namespace", CONTROL_PLANE];
    let secret = install
        .kube
        .json(&[&args[..], &namespace].concat())
        .unwrap();
    secret["data"][key].as_str().unwrap_or_default().to_owned()
}

#[test]
#[ignore = "needs the local cluster"]
fn dapr_cli_inspects_a_release() {
    with_exclusive_cluster(|install, apps| {
        let dapr = Dapr::new(install);
        dapr.healthy("1");
        assert!(dapr.run("mtls -k").contains("enabled"));
        assert!(dapr.run("mtls expiry").contains("expires in"));
        dapr.run("mtls export -o certs");
        for name in ["ca.crt", "issuer.crt", "issuer.key"] {
            let text = fs::read_to_string(dapr.folder.path().join("certs").join(name)).unwrap();
            assert!(text.contains("BEGIN"), "{name}");
        }
        assert!(dapr.run("components -k -A").contains("statestore"));
        assert!(dapr.run("configurations -k -A").contains("demo"));
        let list = dapr.run("list -k -A");
        assert!(list.contains("front") && list.contains("back"), "{list}");
        let logs = dapr.run(&format!("logs -k -a front -n {}", apps.kube.namespace()));
        assert!(logs.contains("dapr.runtime"), "{logs}");
        annotates(&dapr, apps);
    });
}

/// Checks that the injector applies the annotations that `dapr annotate` writes.
fn annotates(dapr: &Dapr<'_>, apps: &Apps<'_>) {
    let manifest = "{apiVersion: v1, kind: Pod, metadata: {name: bare}, spec: {containers: \
                    [{name: app, image: none}], nodeSelector: {no-such: node}}}";
    fs::write(dapr.folder.path().join("bare.yaml"), manifest).unwrap();
    let line = "annotate -k -a annotated -p 3000 --log-level debug bare.yaml";
    let annotated = dapr.run(line);
    // Use the default namespace, because the apps' namespace requires a restricted security
    // context.
    let args = [
        "create",
        "--dry-run=server",
        "--output=json",
        "--namespace=default",
        "--filename=-",
    ];
    let created = apps.kube.run_with_stdin(&args, &annotated).unwrap();
    let pod: Value = serde_json::from_str(&created).unwrap();
    let sidecar = pod["spec"]["containers"]
        .as_array()
        .unwrap()
        .iter()
        .find(|container| container["name"] == "daprd");
    let args = sidecar.unwrap()["args"].to_string();
    for expected in [
        r#""--app-id","annotated""#,
        r#""--app-port","3000""#,
        "debug",
    ] {
        assert!(args.contains(expected), "{expected}: {args}");
    }
}
