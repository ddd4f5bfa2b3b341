//! Times `helm install --wait` with default values, and the start of the first annotated pod.

use std::{path::Path, time::Instant};

use anyhow::{Context, Result};
use trilby_cluster::{Cluster, images::dapr_release};
use trilby_e2e::{Images, Install, Kube, disks};
use trilby_test_process::{output, until};
use trilby_test_tools::{DaprRelease, Group, Progress, Tools};

use super::{TIMEOUT, Timing};

const DAPR_REGISTRY: &str = "docker.io/local/dapr";
const POD: &str = "first";

/// The times since the start of `helm install`, in seconds.
#[derive(Debug)]
pub(super) struct Installed {
    control_plane: f64,
    first_pod: f64,
}

/// Installs Trilby's chart. `app` is the image of the test app.
pub(super) fn trilby(install: &Install<'_>, app: &str) -> Result<Installed> {
    measure(install, &install.workspace.join("charts/dapr"), app)
}

/// Installs Dapr's chart, with the same sidecar as Trilby's.
pub(super) fn dapr(install: &Install<'_>, cluster: &Cluster, app: &str) -> Result<Installed> {
    let release = DaprRelease::Control;
    let images = &Images {
        registry: DAPR_REGISTRY.to_owned(),
        tag: release.version().to_owned(),
        daprd: install.images.daprd.clone(),
    };
    let tools = Tools::ensure(install.workspace, &[Group::Originals], Progress)?;
    let programs = dapr_release(&tools, &images.registry, &images.tag)?;
    cluster.load(&programs, Progress)?;
    let chart = release.module(install.workspace)?.chart();
    measure(&Install { images, ..*install }, &chart, app)
}

/// Deletes the release and the CRDs, so that the next installation has the same work to do.
pub(super) fn remove(install: &Install<'_>) -> Result<()> {
    install.down()?;
    install.kube.run(&["delete", "crds", "--all"]).map(drop)
}

fn measure(install: &Install<'_>, chart: &Path, app: &str) -> Result<Installed> {
    let kube = install.kube.control_plane();
    disks::provision(&kube, install.workspace)?;
    let mut helm = kube.helm(&["install", "dapr", "--create-namespace", "--wait"]);
    helm.arg(chart).args(install.images.helm_flags());
    let start = Instant::now();
    output(&mut helm).with_context(|| kube.pod_table())?;
    let control_plane = start.elapsed().as_secs_f64();
    let kube = kube.in_namespace("default");
    until("a pod gets a sidecar", TIMEOUT, || create_pod(&kube, app))?;
    let ready = ["wait", "pod", POD, "--for=condition=Ready", "--timeout=2m"];
    kube.run(&ready).with_context(|| kube.pod_table())?;
    let installed = Installed {
        control_plane,
        first_pod: start.elapsed().as_secs_f64(),
    };
    eprintln!("{installed:.2?}");
    delete_pod(&kube)?;
    Ok(installed)
}

/// Creates the annotated pod. Deletes it again if the webhook was not reachable yet.
fn create_pod(kube: &Kube, image: &str) -> Result<Option<()>> {
    let pod = kube.json(&[
        "run",
        POD,
        &format!("--image={image}"),
        "--annotations=dapr.io/enabled=true",
        &format!("--annotations=dapr.io/app-id={POD}"),
        "--annotations=dapr.io/app-port=3000",
    ])?;
    if pod["metadata"]["labels"]["dapr.io/sidecar-injected"] == "true" {
        return Ok(Some(()));
    }
    delete_pod(kube).map(|()| None)
}

fn delete_pod(kube: &Kube) -> Result<()> {
    kube.run(&["delete", "pod", POD, "--force"]).map(drop)
}

// === impl Installed ===

impl Installed {
    pub(super) fn compare_with(&self, dapr: &Self) -> [Timing; 2] {
        let timing = |until: &str, seconds: fn(&Self) -> f64| Timing {
            operation: format!("`helm install`, until {until} is ready"),
            seconds: seconds(self),
            control: "Dapr's chart",
            control_seconds: seconds(dapr),
        };
        [
            timing("the control plane", |installed| installed.control_plane),
            timing("the first app pod", |installed| installed.first_pod),
        ]
    }
}
