//! Installs the `dapr` release from either Dapr's or Trilby's chart, with the same values.

use std::{path::PathBuf, time::Duration};

use trilby_cluster::images;
use trilby_e2e::{Apps, CONTROL_PLANE, Install, disks, steps::roots};
use trilby_test_process::{output, until};
use trilby_test_tools::{DaprRelease, Group, Progress, Tools};

use crate::cluster::stage::local_cluster;

/// Example chart values of a user's Dapr installation. The user keeps these values after switching
/// to Trilby.
const VALUES: [&str; 6] = [
    "global.logAsJson=true",
    "global.labels.team=platform",
    "global.mtls.workloadCertTTL=1h",
    "dapr_operator.watchInterval=5m",
    "dapr_operator.apiService.annotations.note=kept",
    // The apps' namespace enforces the `restricted` Pod Security level.
    "dapr_sidecar_injector.sidecarDropALLCapabilities=true",
];
/// A chart value that stops Dapr's placement from claiming persistent volumes in HA mode. The
/// volumes are unnecessary, because their data is never read.
const WITHOUT_VOLUMES: &str = "dapr_placement.cluster.forceInMemoryLog=true";
const PLACEMENT: [&str; 4] = [
    "statefulset",
    "dapr-placement-server",
    "--namespace",
    CONTROL_PLANE,
];

/// The CRDs that Dapr's chart installs.
const KINDS: [&str; 7] = [
    "components",
    "configurations",
    "subscriptions",
    "resiliencies",
    "httpendpoints",
    "mcpservers",
    "workflowaccesspolicies",
];

/// A control plane implementation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Implementation {
    Dapr,
    Trilby,
}

pub(crate) struct Releases<'a> {
    install: &'a Install<'a>,
    dapr: DaprRelease,
    pub(crate) dapr_chart: PathBuf,
    /// The sidecar image that both charts inject.
    pub(crate) daprd: String,
    ha: bool,
    values: &'static [&'static str],
}

// === impl Releases ===

impl<'a> Releases<'a> {
    /// Prepares a migration: the user has the example values, and the sidecar of Dapr's release.
    pub(crate) fn prepare(install: &'a Install<'a>, ha: bool) -> Self {
        let releases = Self::with_sidecar_of(install, DaprRelease::Control);
        Self {
            ha,
            ..releases.with_example_values()
        }
    }

    /// Prepares a release of Dapr with its own sidecar, and with default values.
    pub(crate) fn with_sidecar_of(install: &'a Install<'a>, dapr: DaprRelease) -> Self {
        let tools = build(install, dapr, Group::OriginalDaprd);
        let daprd = images::original_daprd(&tools, dapr).unwrap();
        let name = daprd.name.clone();
        local_cluster().load(&[daprd], Progress).unwrap();
        Self {
            daprd: name,
            ..Self::with_control_plane_of(install, dapr)
        }
    }

    /// Prepares a comparison: only the images differ from each chart's defaults.
    pub(crate) fn with_default_values(install: &'a Install<'a>) -> Self {
        Self::with_control_plane_of(install, DaprRelease::Control)
    }

    /// Builds a control plane of Dapr, and loads its images into the cluster.
    fn with_control_plane_of(install: &'a Install<'a>, dapr: DaprRelease) -> Self {
        let images = images::originals(&build(install, dapr, Group::Originals), dapr).unwrap();
        local_cluster().load(&images, Progress).unwrap();
        Self {
            install,
            dapr,
            dapr_chart: dapr.module(install.workspace).unwrap().chart(),
            daprd: install.images.daprd.clone(),
            ha: false,
            values: &[],
        }
    }

    /// Adds the values that the demo's apps need with Dapr's chart.
    pub(crate) fn with_example_values(self) -> Self {
        self.with_values(&VALUES)
    }

    pub(crate) fn with_values(self, values: &'static [&'static str]) -> Self {
        Self { values, ..self }
    }

    pub(crate) fn with_high_availability(self) -> Self {
        Self { ha: true, ..self }
    }

    /// Deletes the apps, the release and the CRDs.
    pub(crate) fn remove(&self, apps: &Apps<'_>) {
        apps.down().unwrap();
        self.install.down().unwrap();
        for kind in KINDS {
            let name = format!("{kind}.dapr.io");
            let args = ["delete", "crd", &name, "--ignore-not-found"];
            self.install.kube.run(&args).unwrap();
        }
    }

    /// Installs Dapr's chart and the apps, as on a new cluster.
    pub(crate) fn reinstall_with_dapr(&self, apps: &Apps<'_>) {
        self.reinstall(Implementation::Dapr, apps);
        if self.ha {
            self.keep_the_last_pod_from_leading();
        }
        apps.up().unwrap();
    }

    /// Deletes the apps, and installs a chart as on a new cluster.
    pub(crate) fn reinstall(&self, implementation: Implementation, apps: &Apps<'_>) {
        self.remove(apps);
        self.upgrade(implementation, &[]);
        self.wait_for_the_webhook();
    }

    /// Waits until the webhook has its CA bundle. Earlier pods would silently get no sidecar.
    pub(crate) fn wait_for_the_webhook(&self) {
        until(
            "the webhook has a CA bundle",
            Duration::from_mins(2),
            || {
                let args = [
                    "get",
                    "mutatingwebhookconfiguration",
                    "dapr-sidecar-injector",
                ];
                let webhook = self.install.kube.json(&args)?;
                let bundle = &webhook["webhooks"][0]["clientConfig"]["caBundle"];
                Ok(bundle.is_string().then_some(()))
            },
        )
        .unwrap();
    }

    /// Ensures that placement pod 2 is not the leader. A switch to Trilby stops pod 2 before any
    /// Trilby pod runs. Stopping the leader could make actor calls fail, as it can in any Dapr
    /// upgrade (see docs/guides/migrate.md).
    fn keep_the_last_pod_from_leading(&self) {
        let kube = self.install.kube.control_plane();
        let leads = |pod| {
            let log = kube.run(&["logs", &format!("dapr-placement-server-{pod}")]);
            log.is_ok_and(|log| log.contains("has acquired leadership"))
        };
        until(
            "placement pod 0 or 1 is the leader",
            Duration::from_mins(2),
            || {
                if leads(2) {
                    kube.run(&["delete", "pod", "dapr-placement-server-2"])?;
                }
                Ok((leads(0) || leads(1)).then_some(()))
            },
        )
        .unwrap();
        self.install.ready().unwrap();
    }

    /// Switches the control plane as the migration guide describes, and waits until it is ready.
    pub(crate) fn switch(&self, implementation: Implementation) {
        match implementation {
            Implementation::Dapr if !self.ha => self.stop_placement(),
            Implementation::Dapr => self.orphan_placement_with_volumes(),
            // Trilby's chart keeps the volume claim templates.
            Implementation::Trilby => {}
        }
        self.upgrade(implementation, &[WITHOUT_VOLUMES]);
    }

    /// Follows "Stop placement first" in `docs/guides/migrate.md`. A sidecar waits for 20 seconds if
    /// it dials the address of a terminated pod. The headless Service publishes the addresses of
    /// terminating pods, so it is deleted too.
    pub(crate) fn stop_placement(&self) {
        let objects = ["service,statefulset", "dapr-placement-server"];
        let args = [&["delete"], &objects[..], &["--cascade=foreground"]].concat();
        self.install.kube.control_plane().run(&args).unwrap();
    }

    /// Upgrades an older release of Dapr, as Dapr's documentation describes.
    pub(crate) fn upgrade_dapr(&self) {
        self.apply_dapr_crds();
        self.upgrade(Implementation::Dapr, &[]);
    }

    /// Applies the CRDs of Dapr's chart, which Helm does not upgrade.
    pub(crate) fn apply_dapr_crds(&self) {
        let folder = format!("--filename={}", self.dapr_chart.join("crds").display());
        let apply = ["apply", "--server-side", "--force-conflicts", &folder];
        self.install.kube.run(&apply).unwrap();
    }

    /// If placement's StatefulSet has volume claim templates, deletes the StatefulSet but keeps its
    /// pods. Kubernetes does not allow removing these templates from an existing StatefulSet. A new
    /// StatefulSet later adopts the pods.
    fn orphan_placement_with_volumes(&self) {
        let set = self.install.kube.json(&[&["get"], &PLACEMENT[..]].concat());
        if set.unwrap()["spec"]["volumeClaimTemplates"].is_array() {
            let args = [&["delete"], &PLACEMENT[..], &["--cascade=orphan"]].concat();
            self.install.kube.run(&args).unwrap();
        }
    }

    /// Upgrades the release to Dapr's or Trilby's chart, and waits until the control plane is
    /// ready.
    fn upgrade(&self, implementation: Implementation, values: &[&str]) {
        let (chart, own) = match implementation {
            Implementation::Dapr => (self.dapr_chart.clone(), self.dapr_image_values()),
            Implementation::Trilby => (
                self.install.workspace.join("charts/dapr"),
                self.trilby_image_values(),
            ),
        };
        disks::provision(self.install.kube, self.install.workspace).unwrap();
        let mut helm = self.install.kube.helm(&["upgrade", "--install", "dapr"]);
        helm.arg(chart);
        helm.args(["--namespace", CONTROL_PLANE, "--create-namespace"]);
        helm.args(["--wait", "--timeout=5m", "--reset-values"]);
        let daprd = &self.daprd;
        let both = [
            format!("global.ha.enabled={}", self.ha),
            format!("dapr_sidecar_injector.image.name={daprd}"),
        ];
        let values = self.values.iter().chain(values);
        let values = values.map(ToString::to_string);
        let values = values.chain(both);
        for value in values.chain(own) {
            helm.args(["--set", &value]);
        }
        output(&mut helm).unwrap_or_else(|error| panic!("{error:#}"));
        self.install.ready().unwrap();
    }

    /// Returns the chart values that select the images of Dapr's control plane.
    pub(crate) fn dapr_image_values(&self) -> Vec<String> {
        let version = self.dapr.version();
        let image = |value, name| format!("{value}.name=docker.io/local/original-{name}:{version}");
        vec![
            format!("global.tag={version}"),
            image("dapr_operator.image", "operator"),
            image("dapr_sentry.image", "sentry"),
            image("dapr_placement.image", "placement"),
            image("dapr_scheduler.image", "scheduler"),
            image("dapr_sidecar_injector.injectorImage", "injector"),
        ]
    }

    fn trilby_image_values(&self) -> Vec<String> {
        let images = self.install.images;
        vec![
            format!("global.registry={}", images.registry),
            format!("global.tag={}", images.tag),
        ]
    }

    /// Returns the root certificates that sidecars currently receive, in PEM format.
    pub(crate) fn roots(&self) -> String {
        roots(self.install.kube).unwrap()
    }

    /// Returns the root certificate from the trust bundle. Asserts that the bundle contains exactly
    /// one root certificate.
    pub(crate) fn root(&self) -> String {
        let roots = self.roots();
        assert_eq!(roots.matches("BEGIN CERTIFICATE").count(), 1, "{roots}");
        roots.trim().to_owned()
    }
}

/// Builds `group` of the control release, or all programs of the previous release.
fn build(install: &Install<'_>, dapr: DaprRelease, group: Group) -> Tools {
    let is_previous = dapr == DaprRelease::Previous;
    let group = if is_previous {
        Group::PreviousDapr
    } else {
        group
    };
    Tools::ensure(install.workspace, &[group], Progress).unwrap()
}
