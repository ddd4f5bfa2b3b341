//! A test app that can use either a sidecar or a shared instance (one daprd for several pods). The
//! `trilby.dev/mode` annotation selects the mode.

use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::{Value, json};
use trilby_test_process::until;

use crate::{Apps, Kube, memory, pod};

const MANIFEST: &str = include_str!("../../manifests/moded-app.yaml");
const TIMEOUT: Duration = Duration::from_mins(2);

/// A Deployment of the test app.
#[derive(Clone, Copy, Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is one setting of the app"
)]
pub struct TestApp<'a> {
    /// Name of the Deployment. It is also the app ID, the topic and the actor type.
    pub name: &'a str,
    /// Value of `trilby.dev/mode`. With `None`, the app runs without daprd.
    pub mode: Option<&'a str>,
    /// Number of pods.
    pub replicas: u8,
    /// If true, daprd calls the app over gRPC instead of HTTP.
    pub grpc: bool,
    /// If true, the app hosts actors.
    pub actors: bool,
    /// If true, the app runs workflows.
    pub workflows: bool,
    /// If false, a bound pod opts out of the relay.
    pub relay: bool,
    /// If true, the app listens only on 127.0.0.1, where no probe can reach it.
    pub loopback: bool,
    /// Path of the readiness probe. With `None`, the app has no probe.
    pub probe: Option<&'a str>,
    /// Time that the app takes to handle an event, in milliseconds.
    pub event_delay_ms: u64,
    /// Termination grace period, in seconds. A pod gets a shutdown delay only if the delay is
    /// shorter. A deleted pod with a relay stays for the whole period.
    pub grace_period: u8,
    /// If true, a pod with a sidecar gets the recommended shutdown delay of 25 seconds, which needs a
    /// longer [`Self::grace_period`].
    pub delays_sidecar: bool,
}

// === impl TestApp ===

impl<'a> TestApp<'a> {
    /// Returns an HTTP app with one replica and no actors.
    pub const fn new(name: &'a str, mode: Option<&'a str>) -> Self {
        Self {
            name,
            mode,
            replicas: 1,
            grpc: false,
            actors: false,
            workflows: false,
            relay: true,
            loopback: false,
            probe: Some("/healthz"),
            event_delay_ms: 0,
            grace_period: 8,
            delays_sidecar: false,
        }
    }

    /// Deploys the app, and waits until the app and its shared instance (if any) are ready.
    ///
    /// # Errors
    /// Fails if the API server rejects the manifest or the rollout times out.
    pub fn up(&self, apps: &Apps<'_>) -> Result<()> {
        self.apply(apps)?;
        self.ready(apps)
    }

    /// Deploys the app without waiting.
    ///
    /// # Errors
    /// Fails if the API server rejects the manifest.
    pub fn apply(&self, apps: &Apps<'_>) -> Result<()> {
        let (protocol, port) = if self.grpc {
            ("grpc", "3001")
        } else {
            ("http", "3000")
        };
        let listen_address = if self.loopback { "127.0.0.1" } else { "::" };
        let probe = self.probe.map_or(
            Value::Null,
            |path| json!({"httpGet": {"path": path, "port": 3000}, "periodSeconds": 1}),
        );
        let delay = if self.delays_sidecar && self.mode == Some("sidecar") {
            r#"trilby.dev/shutdown-delay-seconds: "25""#
        } else {
            ""
        };
        let opt_out = if self.relay {
            ""
        } else {
            r#"trilby.dev/relay: "false""#
        };
        let manifest = MANIFEST
            .replace("${SHUTDOWN_DELAY}", delay)
            .replace("${OPT_OUT}", opt_out)
            .replace("${LISTEN_ADDRESS}", listen_address)
            .replace("${PROBE}", &probe.to_string())
            .replace("${NAME}", self.name)
            .replace("${ENABLED}", &self.mode.is_some().to_string())
            .replace("${MODE}", self.mode.unwrap_or("sidecar"))
            .replace("${REPLICAS}", &self.replicas.to_string())
            .replace("${PROTOCOL}", protocol)
            .replace("${APP_PORT}", port)
            .replace("${ACTORS}", &self.actors.to_string())
            .replace("${WORKFLOWS}", &self.workflows.to_string())
            .replace("${EVENT_DELAY_MS}", &self.event_delay_ms.to_string())
            .replace("${GRACE_PERIOD}", &self.grace_period.to_string())
            .replace("${IMAGE}", &apps.image);
        apps.kube.apply(&manifest).map(drop)
    }

    pub(crate) fn ready(&self, apps: &Apps<'_>) -> Result<()> {
        rolled_out(apps, &format!("deployment/{}", self.name))?;
        match self.mode.and_then(|mode| mode.strip_prefix("shared-")) {
            Some(kind) => rolled_out(apps, &format!("{kind}/{}-shared", self.name)),
            None => Ok(()),
        }
    }

    /// Moves the running app to this mode, and waits until no pod of another mode is left.
    ///
    /// # Errors
    /// Fails if the API server rejects the manifest, or a step takes more than two minutes.
    pub fn change_mode(&self, apps: &Apps<'_>) -> Result<()> {
        replacing_pods(apps, &format!("dapr.io/app-id={}", self.name), || {
            self.up(apps)
        })
    }

    /// Deletes the app and its shared instance without waiting.
    ///
    /// # Errors
    /// Fails if the API server rejects the deletion.
    pub fn down(&self, apps: &Apps<'_>) -> Result<()> {
        let args = ["delete", "deployment,sharedinstance", self.name];
        apps.kube
            .run(&[&args[..], &["--wait=false", "--ignore-not-found"]].concat())?;
        Ok(())
    }

    /// Sets the app's replica count.
    ///
    /// # Errors
    /// Fails if the API server rejects the change.
    pub fn scale(&self, apps: &Apps<'_>, replicas: u8) -> Result<()> {
        let replicas = format!("--replicas={replicas}");
        let args = ["scale", "deployment", self.name, &replicas];
        apps.kube.run(&args)?;
        Ok(())
    }

    /// Returns two resident memory totals, in bytes: one for the app's pods and one for the pods of
    /// its shared instance.
    ///
    /// # Errors
    /// Fails if the app has no ready pod or the kubelet's statistics cannot be read.
    pub fn memory(&self, apps: &Apps<'_>) -> Result<(u64, u64)> {
        let ready = || Ok(pod(apps.kube, self.name).ok());
        until("the pod is ready", TIMEOUT, ready)?;
        let total = |selector: String| -> Result<u64> {
            let samples = memory::samples(apps.kube, &apps.kube.pods(&selector)?)?;
            Ok(samples.iter().map(|sample| sample.bytes).sum())
        };
        Ok((
            total(format!("app={}", self.name))?,
            total(format!("trilby.dev/instance={}", self.name))?,
        ))
    }
}

/// Runs `change`, and waits until the pods that `selector` matched before it are gone.
pub(crate) fn replacing_pods(
    apps: &Apps<'_>,
    selector: &str,
    change: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let old = pods(apps.kube, selector)?;
    change()?;
    let are_gone = || {
        let current = pods(apps.kube, selector)?;
        Ok((!old.iter().any(|pod| current.contains(pod))).then_some(()))
    };
    let waited = until("the pods of the previous mode are gone", TIMEOUT, are_gone);
    waited.with_context(|| describe_namespace(apps))
}

/// Waits until a workload exists and is rolled out.
///
/// # Errors
/// Fails if the workload does not appear within two minutes, or if its rollout takes more than two
/// minutes. The error lists the namespace's pods, shared instances and Events.
pub fn rolled_out(apps: &Apps<'_>, workload: &str) -> Result<()> {
    let args = ["get", workload];
    let exists = || Ok(apps.kube.run(&args).ok());
    let waited = until(&format!("{workload} exists"), TIMEOUT, exists);
    waited.with_context(|| describe_namespace(apps))?;
    let args = ["rollout", "status", workload, "--timeout=2m"];
    let status = apps.kube.run(&args);
    status.with_context(|| describe_namespace(apps))?;
    Ok(())
}

/// Returns why the namespace's containers have last exited, and its pods, shared instances and Events, for
/// error messages.
pub fn describe_namespace(apps: &Apps<'_>) -> String {
    let run = |args: &[&str]| {
        apps.kube
            .run(args)
            .unwrap_or_else(|error| format!("{error:#}"))
    };
    let mut parts = Vec::new();
    for pod in apps.kube.pods("").unwrap_or_default() {
        let name = pod["metadata"]["name"].as_str().unwrap_or_default();
        let statuses = pod["status"]["containerStatuses"].as_array().into_iter();
        for status in statuses.flatten().filter(|one| one["restartCount"] != 0) {
            let container = status["name"].as_str().unwrap_or_default();
            let log = run(&["logs", name, container, "--previous", "--tail=3"]);
            parts.push(format!("{container} of {name} exited after:\n{log}"));
        }
    }
    parts.push(run(&["get", "pods,sharedinstances,events"]));
    parts.join("\n")
}

fn pods(kube: &Kube, selector: &str) -> Result<Vec<String>> {
    let pods = kube.pods(selector)?;
    let name = |pod: &Value| pod["metadata"]["name"].as_str().map(str::to_owned);
    Ok(pods.iter().filter_map(name).collect())
}
