//! Times the operations that users wait for, each next to a control, on the local cluster.

mod cold_start;
mod install;
mod model_change;

use std::{path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use trilby_cluster::Cluster;
use trilby_e2e::{Apps, Images, Install, Kube, modes::rolled_out, processes::container_status};
use trilby_test_process::{summary, until};

const NAMESPACE: &str = "operations";
const SIDECAR: &str = "sidecar";
const SHARED: &str = "shared-deployment";
const TIMEOUT: Duration = Duration::from_mins(2);

/// The duration of an operation and that of its control, in seconds.
struct Timing {
    operation: String,
    seconds: f64,
    control: &'static str,
    control_seconds: f64,
}

/// Times all operations, and reports a table. The cluster must be running, without a control plane.
pub(crate) fn run(workspace: &Path) -> Result<()> {
    let cluster = &Cluster::new(workspace)?;
    let kube = &Kube::local(cluster).in_namespace(NAMESPACE);
    let images = &Images::from_environment()?;
    let install = &Install {
        kube,
        workspace,
        images,
    };
    let image = format!("{}/testapp:{}", images.registry, images.tag);
    let apps = &Apps { kube, image };
    let trilby = install::trilby(install, &apps.image)?;
    apps.resources()?;
    let cold_starts = cold_start::timings(apps)?;
    let model_changes = model_change::timings(apps)?;
    kube.delete_namespace()?;
    install::remove(install)?;
    let dapr = install::dapr(install, cluster, &apps.image)?;
    let installs = trilby.compare_with(&dapr).into_iter();
    let timings = installs.chain(model_changes).chain(cold_starts);
    let rows: Vec<_> = timings.map(|timing| timing.row()).collect();
    let head = "| Operation | Duration, s | Control | Control, s | Ratio |\n|---|--:|---|--:|--:|";
    summary::table("figures", format!("{head}\n{}", rows.join("\n")));
    Ok(())
}

/// Waits until an app is rolled out, and returns the name of its last pod. Fails if a pod has another
/// mode, because the injector falls back to a sidecar for a pod that it cannot bind.
fn rolled_out_in_mode(apps: &Apps<'_>, app: &str, mode: &str) -> Result<String> {
    rolled_out(apps, &format!("deployment/{app}"))?;
    let container = if mode == SIDECAR {
        "daprd"
    } else {
        "trilby-relay"
    };
    let mut pods = apps.kube.pods(&format!("app={app}"))?;
    pods.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null());
    let has_mode = |pod| container_status(pod, container).is_some();
    ensure!(
        pods.iter().all(has_mode),
        "a pod of {app} has no container {container}"
    );
    let name = pods.last().and_then(|pod| pod["metadata"]["name"].as_str());
    Ok(name.context("the app has no pod")?.to_owned())
}

/// Waits until an app has this many pods, including those that are terminating.
fn wait_for_pod_count(apps: &Apps<'_>, app: &str, count: u8) -> Result<()> {
    until("the old pods are gone", TIMEOUT, || {
        let pods = apps.kube.pods(&format!("app={app}"))?;
        Ok((pods.len() == usize::from(count)).then_some(()))
    })
}

// === impl Timing ===

impl Timing {
    fn row(&self) -> String {
        let Self {
            operation,
            seconds,
            control,
            control_seconds,
        } = self;
        let ratio = seconds / control_seconds;
        format!("| {operation} | {seconds:.1} | {control} | {control_seconds:.1} | {ratio:.2} |")
    }
}
