//! Installs the control plane with Helm.

use std::{
    env,
    ffi::OsString,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use trilby_cluster::Cluster;
use trilby_test_process::output;

use crate::{Kube, disks};

/// The control plane's workloads, each with the `app` label of its pods.
pub const SERVICES: [(&str, &str); 5] = [
    ("deployment/dapr-operator", "dapr-operator"),
    ("deployment/dapr-sentry", "dapr-sentry"),
    ("deployment/dapr-sidecar-injector", "dapr-sidecar-injector"),
    ("statefulset/dapr-placement-server", "dapr-placement-server"),
    ("statefulset/dapr-scheduler-server", "dapr-scheduler-server"),
];

/// Label on the Helm releases that [`Install::up`] creates.
const DEMO_LABEL: &str = "trilby.dev/demo=true";
/// The optional features of shared instances that the tests use.
const SHARED_INSTANCES: &str =
    "global.sharedInstances.apiKeys=true,dapr_shared.confinement.extraMetadata={team}";

/// The container images to install.
#[derive(Clone, Debug)]
pub struct Images {
    /// Registry of the control plane and test app images.
    pub registry: String,
    /// Tag of the control plane and test app images.
    pub tag: String,
    /// Full name of the sidecar image, including registry and tag.
    pub daprd: String,
}

/// The release from which `cargo xtask upgrade` upgrades.
#[derive(Clone, Debug)]
pub struct PreviousRelease {
    /// Root of the release's source, which contains its chart.
    pub source: PathBuf,
    /// Tag of the release's images in the local cluster.
    pub tag: String,
}

/// A Helm release of the control plane chart.
#[derive(Clone, Copy, Debug)]
pub struct Install<'a> {
    /// The cluster to install into.
    pub kube: &'a Kube,
    /// Root of the source checkout, which contains the chart.
    pub workspace: &'a Path,
    /// The images to install.
    pub images: &'a Images,
}

// === impl Images ===

impl Images {
    /// Registry prefix of images that are loaded into the nodes instead of pulled.
    pub const LOCAL_REGISTRY: &str = "docker.io/local";
    const TAG_VARIABLE: &str = "TRILBY_TAG";
    const DAPRD_VARIABLE: &str = "TRILBY_DAPRD";

    /// Returns the images that `cargo xtask` has loaded into the local cluster for this process.
    ///
    /// # Errors
    /// Fails if the variables of [`Images::environment`] are not set.
    pub fn from_environment() -> Result<Self> {
        let variable = |name| {
            env::var(name).with_context(|| format!("{name} is not set: run `cargo xtask test`"))
        };
        Ok(Self {
            registry: Self::LOCAL_REGISTRY.to_owned(),
            tag: variable(Self::TAG_VARIABLE)?,
            daprd: variable(Self::DAPRD_VARIABLE)?,
        })
    }

    /// Returns the flags of Helm that select these images, in Trilby's chart and in Dapr's.
    pub fn helm_flags(&self) -> [String; 3] {
        [
            ("global.registry", &self.registry),
            ("global.tag", &self.tag),
            ("dapr_sidecar_injector.image.name", &self.daprd),
        ]
        .map(|(key, value)| format!("--set-string={key}={value}"))
    }

    /// Returns the environment variables that pass local images to a test.
    pub fn environment(&self) -> [(&str, &str); 2] {
        [
            (Self::TAG_VARIABLE, &self.tag),
            (Self::DAPRD_VARIABLE, &self.daprd),
        ]
    }
}

// === impl PreviousRelease ===

impl PreviousRelease {
    const SOURCE_VARIABLE: &str = "TRILBY_PREVIOUS_SOURCE";
    const TAG_VARIABLE: &str = "TRILBY_PREVIOUS_TAG";

    /// Returns the release that `cargo xtask upgrade` has built for this process.
    ///
    /// # Errors
    /// Fails if the variables of [`PreviousRelease::environment`] are not set.
    pub fn from_environment() -> Result<Self> {
        let variable = |name| {
            env::var(name).with_context(|| format!("{name} is not set: run `cargo xtask upgrade`"))
        };
        Ok(Self {
            source: variable(Self::SOURCE_VARIABLE)?.into(),
            tag: variable(Self::TAG_VARIABLE)?,
        })
    }

    /// Returns the environment variables that pass the release to a test.
    pub fn environment(self) -> [(&'static str, OsString); 2] {
        [
            (Self::SOURCE_VARIABLE, self.source.into()),
            (Self::TAG_VARIABLE, self.tag.into()),
        ]
    }
}

// === impl Install ===

impl Install<'_> {
    /// Checks that the control plane is absent or was installed by the demo. Without this check,
    /// [`Install::up`] could replace a user's Helm values, and [`Install::down`] could delete a
    /// user's root certificate and jobs.
    ///
    /// # Errors
    /// Fails if the control plane's namespace exists, but the demo did not install a release in it.
    /// Also fails if the demo's release has been upgraded.
    pub fn ensure_owned_by_demo(&self) -> Result<()> {
        let kube = self.kube.control_plane();
        let namespace = kube.namespace();
        let active = format!("--field-selector=metadata.name={namespace},status.phase=Active");
        let found = kube.run(&["get", "namespaces", &active])?;
        // An upgrade keeps the label, so the selector also requires the first Helm revision.
        let untouched = format!("--selector={DEMO_LABEL},version=1");
        let demo_releases = output(&mut kube.helm(&["list", "--short", &untouched]))?;
        ensure!(
            found.is_empty() || !demo_releases.is_empty(),
            "namespace {namespace} already exists and has no release of the demo, or that release \
             has been upgraded; nothing was changed. The demo installs its own control plane and \
             deletes some of its pods, so run it on a cluster without Dapr and without that \
             namespace. To inspect an existing installation, run `trilby check`"
        );
        Ok(())
    }

    /// Deletes the pending Helm release that remains if [`Install::up`] is interrupted. A pending
    /// release blocks further Helm operations. Do not call this method while an install is in
    /// progress.
    ///
    /// # Errors
    /// Fails if the API server rejects the deletion.
    pub fn remove_pending(&self) -> Result<()> {
        let pending = format!(
            "--selector=owner=helm,{DEMO_LABEL},status in (pending-install,pending-upgrade)"
        );
        let args = ["delete", "secrets", &pending];
        self.kube.control_plane().run(&args).map(drop)
    }

    /// Installs or upgrades the release, and waits until every pod of the control plane is ready.
    ///
    /// # Errors
    /// Fails if Helm fails or a pod is not ready within four minutes.
    pub fn up(&self) -> Result<()> {
        self.up_with(&[])
    }

    /// Like [`Install::up`], with additional chart values in `--set` syntax.
    ///
    /// # Errors
    /// Fails if Helm fails or a pod is not ready within four minutes.
    pub fn up_with(&self, extra_values: &[&str]) -> Result<()> {
        let kube = self.kube.control_plane();
        if kube.is_local() {
            disks::provision(&kube, self.workspace)?;
        }
        let chart = self.workspace.join("charts/dapr");
        let mut helm = kube.helm(&["upgrade", "--install", "dapr", "--create-namespace"]);
        helm.args(["--labels", DEMO_LABEL]);
        helm.arg(chart).args(["--wait", "--timeout=4m", "--set"]);
        helm.arg(kube.revision().map_or_else(
            || SHARED_INSTANCES.to_owned(),
            |name| format!("global.revision={name},dapr_scheduler.cluster.storageClassName={name}"),
        ));
        // As in docs/guides/revisions.md. Helm 4 refuses CRDs that kubectl has applied last.
        helm.args(kube.revision().map(|_| "--skip-crds"));
        helm.args(self.images.helm_flags());
        let has_firewall = kube.is_local() && Cluster::has_firewall();
        helm.args(has_firewall.then_some("--set=global.networkPolicy.enabled=true"));
        helm.args(extra_values.iter().flat_map(|value| ["--set", value]));
        output(&mut helm)
            .with_context(|| format!("failed to install the chart:\n{}", kube.pod_table()))?;
        self.ready()
    }

    /// Waits until every workload of the control plane is rolled out.
    ///
    /// # Errors
    /// Fails if a workload is not rolled out within two minutes.
    pub fn ready(&self) -> Result<()> {
        let args = [
            "rollout",
            "status",
            "deployments,statefulsets",
            "--timeout=2m",
        ];
        self.kube.control_plane().run(&args).map(drop)
    }

    /// Uninstalls the release and deletes its namespace. Helm does not delete the CRDs.
    ///
    /// # Errors
    /// Fails if Helm fails or the API server rejects the deletion.
    pub fn down(&self) -> Result<()> {
        let kube = self.kube.control_plane();
        output(&mut kube.helm(&["uninstall", "dapr", "--ignore-not-found", "--wait"]))?;
        let args = [
            "delete",
            "namespace",
            kube.namespace(),
            "--ignore-not-found",
        ];
        kube.run(&args).map(drop)
    }
}
