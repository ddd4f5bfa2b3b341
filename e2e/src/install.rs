//! Helm installs the control plane.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use trilby_cluster::output;

use crate::{Kube, disks};

/// The workloads of the control plane and the label `app` of their pods.
pub const SERVICES: [(&str, &str); 5] = [
    ("deployment/dapr-operator", "dapr-operator"),
    ("deployment/dapr-sentry", "dapr-sentry"),
    ("deployment/dapr-sidecar-injector", "dapr-sidecar-injector"),
    ("statefulset/dapr-placement-server", "dapr-placement-server"),
    ("statefulset/dapr-scheduler-server", "dapr-scheduler-server"),
];

/// The label of the releases that [`Install::up`] makes.
const OURS: &str = "trilby.dev/demo=true";

/// Where the images come from.
#[derive(Clone, Debug)]
pub struct Images {
    /// Registry of the control plane and the test application.
    pub registry: String,
    /// Their tag.
    pub tag: String,
    /// The sidecar, with registry and tag.
    pub daprd: String,
}

/// One release of the chart.
#[derive(Clone, Copy, Debug)]
pub struct Install<'a> {
    /// The cluster.
    pub kube: &'a Kube,
    /// The checkout, which holds the chart.
    pub workspace: &'a Path,
    /// The images.
    pub images: &'a Images,
}

// === impl Install ===

impl Install<'_> {
    /// Makes sure that [`Install::up`] replaces nobody's values, and [`Install::down`] removes nobody's
    /// root certificate and jobs.
    ///
    /// # Errors
    /// If the control plane's namespace is there without a release that was made here, and not upgraded since.
    pub fn ensure_ours(&self) -> Result<()> {
        let kube = self.kube.control_plane();
        let namespace = kube.namespace();
        let active = format!("--field-selector=metadata.name={namespace},status.phase=Active");
        let found = kube.run(&["get", "namespaces", &active])?;
        // An upgrade keeps the label.
        let untouched = format!("--selector={OURS},version=1");
        let ours = output(&mut kube.helm(&["list", "--short", &untouched]))?;
        ensure!(
            found.is_empty() || !ours.is_empty(),
            "namespace {namespace} is there, and has no release of the demo, or one that was upgraded since; \
             nothing was changed. The demo installs a control plane of its own and deletes pods of it: \
             give it a cluster without Dapr and without that namespace. `trilby check` looks at yours"
        );
        Ok(())
    }

    /// Removes Helm's record of an [`Install::up`] that was interrupted, with which Helm refuses any other.
    /// None may be running.
    ///
    /// # Errors
    /// If the API server refuses.
    pub fn remove_pending(&self) -> Result<()> {
        let pending =
            format!("--selector=owner=helm,{OURS},status in (pending-install,pending-upgrade)");
        let words = ["delete", "secrets", &pending];
        self.kube.control_plane().run(&words).map(drop)
    }

    /// Installs or upgrades, and waits until every pod of the control plane is ready.
    ///
    /// # Errors
    /// If Helm fails or a pod does not get ready within four minutes.
    pub fn up(&self) -> Result<()> {
        self.up_with(&[])
    }

    /// The same with more values, given as to `--set`.
    ///
    /// # Errors
    /// As [`Install::up`].
    pub fn up_with(&self, more: &[&str]) -> Result<()> {
        let kube = self.kube.control_plane();
        if kube.is_local() {
            disks::provide(&kube, self.workspace)?;
        }
        let chart = self.workspace.join("charts/dapr");
        let values = [
            format!("global.registry={}", self.images.registry),
            format!("global.tag={}", self.images.tag),
            format!("dapr_sidecar_injector.image.name={}", self.images.daprd),
        ];
        let mut helm = kube.helm(&["upgrade", "--install", "dapr", "--create-namespace"]);
        helm.args(["--labels", OURS]);
        helm.arg(chart).args(["--wait", "--timeout=4m", "--set"]);
        helm.arg(kube.revision().map_or_else(
            || "global.sharedInstances.enabled=true".to_owned(),
            |it| format!("global.revision={it},dapr_scheduler.cluster.storageClassName={it}"),
        ));
        helm.args(values.iter().flat_map(|value| ["--set-string", value]));
        helm.args(more.iter().flat_map(|value| ["--set", value]));
        output(&mut helm).with_context(|| format!("install the chart:\n{}", kube.pod_table()))?;
        self.ready()
    }

    /// Waits until every workload of the control plane is rolled out.
    ///
    /// # Errors
    /// If one is not within two minutes.
    pub fn ready(&self) -> Result<()> {
        let words = [
            "rollout",
            "status",
            "deployments,statefulsets",
            "--timeout=2m",
        ];
        self.kube.control_plane().run(&words).map(drop)
    }

    /// Removes the release and its namespace. The CRDs stay, as Helm leaves them.
    ///
    /// # Errors
    /// If Helm or the API server refuses.
    pub fn down(&self) -> Result<()> {
        let kube = self.kube.control_plane();
        output(&mut kube.helm(&["uninstall", "dapr", "--ignore-not-found", "--wait"]))?;
        let words = [
            "delete",
            "namespace",
            kube.namespace(),
            "--ignore-not-found",
        ];
        kube.run(&words).map(drop)
    }
}
