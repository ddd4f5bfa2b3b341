//! The shop in `e2e/shop`, whose apps use Dapr's Python, JavaScript and Java SDKs.

mod customers;

use std::{collections::BTreeSet, path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use trilby_config::yaml;
use trilby_test_process::output;
use trilby_test_tools::{Progress, debian, runtimes};

use crate::{Apps, Kube, modes::replacing_pods};
pub use customers::{Counts, Customers, Failure};

/// The names of the apps, which are also the names of their Deployments.
pub const APPS: [&str; 3] = ["storefront", "orders", "catalog"];
/// The folder of the workspace in which [`build`] installs the shop.
pub const FOLDER: &str = ".cache/shop";

/// The Kubernetes objects of an installed shop.
#[derive(Debug)]
pub struct Shop {
    objects: Vec<Value>,
}

/// Installs the stores, and builds the apps in [`FOLDER`]. `variant` is `deploy` or `kafka`.
///
/// # Errors
/// Fails if a download or the build of an app fails.
pub fn build(workspace: &Path, variant: &str) -> Result<()> {
    let python = runtimes::python()?;
    runtimes::check_java()?;
    let stores = [
        ("/usr/lib/postgresql", "postgresql"),
        ("/usr/bin/redis-server", "redis-server"),
    ];
    debian::ensure(&stores, Progress)?;
    let mut install = Command::new(workspace.join("e2e/shop/install.sh"));
    install.arg(workspace.join(FOLDER)).arg(variant);
    output(install.env("PYTHON", python)).map(drop)
}

/// Moves running apps to another `trilby.dev/mode` at the same time, and waits until their previous
/// pods are gone.
///
/// # Errors
/// Fails if a new pod does not start, or if an old pod does not terminate.
pub fn change_mode(kube: &Kube, names: &[&str], mode: &str) -> Result<()> {
    let annotations = json!({"trilby.dev/mode": mode});
    let patch = json!({"spec": {"template": {"metadata": {"annotations": annotations}}}});
    let patch = format!("--patch={patch}");
    roll_out(
        kube,
        "dapr.io/app-id",
        names,
        &["patch", &patch, "deployment"],
    )
}

/// Restarts running apps at the same time, and waits until their previous pods are gone.
///
/// # Errors
/// Fails if a new pod does not start, or if an old pod does not terminate.
pub fn restart(kube: &Kube, names: &[&str]) -> Result<()> {
    roll_out(kube, "app", names, &["rollout", "restart", "deployment"])
}

/// Runs `command` for the Deployments. Waits until the pods whose `label` is one of the names are gone.
fn roll_out(kube: &Kube, label: &str, names: &[&str], command: &[&str]) -> Result<()> {
    let selector = format!("{label}+in+({})", names.join(","));
    let image = String::new();
    replacing_pods(&Apps { kube, image }, &selector, || {
        kube.run(&[command, names].concat())?;
        let wait = ["rollout", "status", "--timeout=4m", "deployment"];
        let waited = kube.run(&[&wait, names].concat());
        waited.with_context(|| kube.pod_table()).map(drop)
    })
}

/// Mounts the installation `PREFIX` of each `PREFIX/bin/PROGRAM` at its path on the host. The pods
/// already have the host's `/usr`.
fn mount_runtimes(deployment: &mut Value, programs: &[&Path]) {
    let prefixes: BTreeSet<_> = programs
        .iter()
        .filter_map(|program| program.ancestors().nth(2))
        .filter(|prefix| !prefix.starts_with("/usr"))
        .collect();
    let pod = &mut deployment["spec"]["template"]["spec"];
    for (index, prefix) in prefixes.into_iter().enumerate() {
        let name = format!("runtime-{index}");
        if let Some(volumes) = pod["volumes"].as_array_mut() {
            volumes.push(json!({"name": name, "hostPath": {"path": prefix}}));
        }
        if let Some(mounts) = pod["containers"][0]["volumeMounts"].as_array_mut() {
            mounts.push(json!({"name": name, "mountPath": prefix, "readOnly": true}));
        }
    }
}

// === impl Shop ===

impl Shop {
    /// Installs the shop and its dependencies in the workspace's cache.
    ///
    /// # Errors
    /// Fails if a download or the build of an app fails.
    pub fn install(workspace: &Path, kube: &Kube) -> Result<Self> {
        Self::install_variant(workspace, kube, "deploy")
    }

    /// Like [`Shop::install`], with Kafka as the broker. The default daprd of the tests lacks that
    /// component.
    ///
    /// # Errors
    /// Fails if a download or the build of an app fails.
    pub fn install_with_kafka(workspace: &Path, kube: &Kube) -> Result<Self> {
        Self::install_variant(workspace, kube, "kafka")
    }

    fn install_variant(workspace: &Path, kube: &Kube, variant: &str) -> Result<Self> {
        let (python, node) = (runtimes::python()?, runtimes::node()?);
        build(workspace, variant)?;
        let folder = workspace.join(FOLDER);
        let text = output(kube.kubectl(&["kustomize"]).arg(folder.join(variant)))?;
        let folder = folder.to_str().context("the path is not valid UTF-8")?;
        let text = text.replace("${NODE}", &node.to_string_lossy());
        let objects = yaml::documents(&text.replace("${SHOP}", folder))?;
        let shop = Self { objects };
        Ok(shop.with_deployments(|deployment| mount_runtimes(deployment, &[&python, &node])))
    }

    /// Returns a copy of the shop, in which `edit` has changed each Deployment.
    #[must_use]
    pub fn with_deployments(&self, edit: impl Fn(&mut Value)) -> Self {
        let mut objects = self.objects.clone();
        let is_deployment = |object: &&mut Value| object["kind"] == "Deployment";
        objects.iter_mut().filter(is_deployment).for_each(edit);
        Self { objects }
    }

    /// Returns a copy of the shop whose pods finish their requests before they terminate. The settings
    /// have the same effect with Dapr's control plane.
    #[must_use]
    pub fn with_graceful_shutdown(&self) -> Self {
        self.with_deployments(|deployment| {
            let pod = &mut deployment["spec"]["template"];
            if pod["metadata"]["annotations"]["dapr.io/enabled"] == "true" {
                pod["metadata"]["annotations"]["dapr.io/block-shutdown-duration"] = json!("25s");
                let wait = json!({"preStop": {"sleep": {"seconds": 27}}});
                pod["spec"]["containers"][0]["lifecycle"] = wait;
            }
        })
    }

    /// Deploys the shop to the existing namespace of `kube`, and waits until all pods are ready.
    ///
    /// # Errors
    /// Fails if the API server rejects an object or warns about it, or if a pod does not start.
    pub fn deploy(&self, kube: &Kube) -> Result<()> {
        // The pods mount folders of the host.
        let level = "pod-security.kubernetes.io/enforce=privileged";
        kube.run(&["label", "--overwrite", "namespace", kube.namespace(), level])?;
        // The apps start last, because daprd exits if a store is not ready.
        let has_sidecar = |object: &&Value| {
            object["spec"]["template"]["metadata"]["annotations"]["dapr.io/enabled"] == "true"
        };
        let (with_sidecar, others): (Vec<_>, Vec<_>) = self.objects.iter().partition(has_sidecar);
        for stage in [others, with_sidecar] {
            let stream: String = stage.into_iter().map(Value::to_string).collect();
            let printed = kube.apply(&stream)?;
            ensure!(!printed.contains("Warning"), "{printed}");
            kube.wait_for_deployments()?;
        }
        Ok(())
    }
}
