//! Turns a pod of the control plane into a process, with the pod's arguments, environment, volumes
//! and service account.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::{ConfigMap, Container, EnvVar, Pod, PodSpec, Volume};
use kube::{Api, ResourceExt};
use serde_json::Value;
use trilby_test_process::{CommandLine, free_ports};
use trilby_test_tools::ApiServer;

use super::{HOST_ADDRESS, Paths, admin::Admin, chart, program::Program, supervisor::Supervised};
use crate::{
    launch::Launch,
    poll,
    service::{self, Implementation, NAMESPACE},
};

/// Runs a command with the pod's folder, which is the first argument, as `/var/run`.
const ENTER_POD: &str =
    r#"mount --bind "$0" /var/run && mount --bind /var/run/tmp /tmp && exec "$@""#;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Starts the pods of one control plane.
pub(super) struct Kubelet<'a> {
    pub(super) paths: &'a Paths,
    /// The folder that holds a subfolder and the logs of each service.
    pub(super) folder: &'a Path,
    pub(super) implementation: Implementation,
    pub(super) server: &'a ApiServer,
    pub(super) admin: &'a Admin,
}

/// Returns the path of the trust anchors that the operator's pod has mounted.
pub(super) fn trust_anchors(folder: &Path) -> PathBuf {
    folder.join("operator/secrets/dapr.io/tls/ca.crt")
}

// === impl Kubelet ===

impl Kubelet<'_> {
    /// Creates the pod `manifest` and starts its process. Does not wait until the process is ready.
    pub(super) async fn start(&self, service: Program, manifest: &Value) -> Result<Supervised> {
        self.admin.create(manifest).await?;
        let name = manifest["metadata"]["name"].as_str().unwrap_or_default();
        let pods = Api::<Pod>::namespaced(self.admin.client(), NAMESPACE);
        let pod = pods.get(name).await?;
        let spec = pod.spec.as_ref().context("the pod has no spec")?;
        let container = spec.containers.first().context("the pod is empty")?;
        let root = self.folder.join(service.name());
        fs::create_dir_all(root.join("tmp"))?;
        self.copy_programs(service, &root)?;
        self.mount_volumes(name, spec, container, &root).await?;
        let environment = self.environment(&pod, container);
        // All pods share one network namespace, so these ports must differ.
        let [healthz, metrics] = free_ports()?;
        let enter = ["--mount", "sh", "-c", ENTER_POD].map(str::to_owned);
        let mut arguments = Vec::from(enter);
        arguments.push(root.display().to_string());
        arguments.push(format!("/var/run/{}", service.name()));
        let chart_flags = container.args.iter().flatten();
        arguments.extend(chart_flags.map(|flag| expand(flag, &environment)));
        arguments.extend(CommandLine::default().monitoring_ports(healthz, metrics));
        arguments.extend(chart::extra_flags(service));
        let launch = Launch {
            program: "/usr/bin/unshare".into(),
            arguments,
            environment,
            log: root,
        };
        Ok(Supervised::spawn(service, launch, healthz))
    }

    /// Copies the binaries, so that a concurrent build cannot change the code that is measured.
    fn copy_programs(&self, service: Program, root: &Path) -> Result<()> {
        for program in service.binaries(self.implementation) {
            let name = program.file_name().unwrap_or_default();
            let is_trilby = self.implementation == Implementation::Trilby && name == service.name();
            let from = match &self.paths.trilby {
                Some(directory) if is_trilby => directory.join(name),
                _ => self.paths.workspace.join(&program),
            };
            fs::copy(&from, root.join(name))
                .with_context(|| format!("failed to copy {}", from.display()))?;
        }
        Ok(())
    }

    /// Writes the volumes that the container mounts below `/var/run` into `root`.
    async fn mount_volumes(
        &self,
        pod: &str,
        spec: &PodSpec,
        container: &Container,
        root: &Path,
    ) -> Result<()> {
        let account = spec.service_account_name.as_deref().unwrap_or_default();
        for mount in container.volume_mounts.iter().flatten() {
            let mut volumes = spec.volumes.iter().flatten();
            let volume = volumes.find(|volume| volume.name == mount.name);
            if let Some((volume, path)) = volume.zip(mount.mount_path.strip_prefix("/var/run/")) {
                let directory = root.join(path);
                fs::create_dir_all(&directory)?;
                for (file, content) in self.files(pod, account, volume).await? {
                    fs::write(directory.join(file), content)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the names and contents of a volume's files. The charts' only Secret is empty at
    /// installation, so Secret volumes have no files.
    async fn files(
        &self,
        pod: &str,
        account: &str,
        volume: &Volume,
    ) -> Result<Vec<(String, String)>> {
        if let Some(source) = &volume.config_map {
            return self.await_config_map(&source.name).await;
        }
        let projected = volume.projected.iter();
        let mut sources = projected.flat_map(|projected| projected.sources.iter().flatten());
        let Some(source) = sources.find_map(|source| source.service_account_token.as_ref()) else {
            return Ok(Vec::new());
        };
        let audience = source.audience.as_deref();
        let token = self.admin.token(NAMESPACE, account, pod, audience).await?;
        let mut files = vec![(source.path.clone(), token)];
        if audience.is_none() {
            files.push(("ca.crt".into(), fs::read_to_string(self.server.ca_file())?));
            files.push(("namespace".into(), NAMESPACE.into()));
        }
        Ok(files)
    }

    /// Waits until sentry has filled a `ConfigMap`, and returns its entries.
    async fn await_config_map(&self, name: &str) -> Result<Vec<(String, String)>> {
        let config_maps = Api::<ConfigMap>::namespaced(self.admin.client(), NAMESPACE);
        let mut entries = Vec::new();
        let is_filled = async || {
            entries.extend(config_maps.get(name).await?.data.unwrap_or_default());
            Ok(!entries.is_empty())
        };
        poll::until(&format!("{name} has data"), POLL_INTERVAL, is_filled).await?;
        Ok(entries)
    }

    fn environment(&self, pod: &Pod, container: &Container) -> Vec<(String, String)> {
        let mut environment = service::environment();
        environment.extend([
            // The sandbox has no default route from which the scheduler could derive its address.
            ("DAPR_HOST_IP".into(), HOST_ADDRESS.into()),
            ("KUBERNETES_SERVICE_HOST".into(), "127.0.0.1".into()),
            (
                "KUBERNETES_SERVICE_PORT".into(),
                self.server.port().to_string(),
            ),
        ]);
        let variables = container.env.iter().flatten();
        environment.extend(variables.filter_map(|variable| resolve(variable, pod)));
        environment
    }
}

/// Returns the name and the value of an environment variable, which can refer to a field of `pod`.
fn resolve(variable: &EnvVar, pod: &Pod) -> Option<(String, String)> {
    let value = match &variable.value_from {
        None => variable.value.clone(),
        Some(source) => match &*source.field_ref.as_ref()?.field_path {
            "metadata.name" => Some(pod.name_any()),
            "metadata.namespace" => pod.namespace(),
            "metadata.uid" => pod.uid(),
            "status.podIP" => pod.status.as_ref()?.pod_ip.clone(),
            _ => None,
        },
    };
    Some((variable.name.clone(), value?))
}

/// Replaces each `$(NAME)` in `flag` with the value of that environment variable.
fn expand(flag: &str, environment: &[(String, String)]) -> String {
    let replace =
        |flag: String, (name, value): &(String, String)| flag.replace(&format!("$({name})"), value);
    environment.iter().fold(flag.to_owned(), replace)
}
