//! Moves apps to another sidecar image with the rollout controller.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use trilby_test_process::until;

use crate::{Apps, Images, Install, modes::describe_namespace};

const TIMEOUT: Duration = Duration::from_mins(10);

/// The chart value with which a restart fails no calls. It applies only to pods that are created
/// after it is set.
pub const SHUTDOWN_DELAY: &str = "dapr_sidecar_injector.shutdownDelaySeconds=25";

/// Upgrades the release, so that it rolls out `image`. `values` are further chart values.
///
/// # Errors
/// Fails if Helm fails.
pub fn start(install: &Install<'_>, image: &str, values: &[&str]) -> Result<()> {
    let images = &Images {
        daprd: image.to_owned(),
        ..install.images.clone()
    };
    let previous = format!(
        "global.sidecarRollouts.previousImage={}",
        install.images.daprd
    );
    let enable = [
        "global.sidecarRollouts.enabled=true",
        "global.sidecarRollouts.soakTime=5s",
        SHUTDOWN_DELAY,
        &previous,
    ];
    Install { images, ..*install }.up_with(&[&enable, values].concat())
}

/// Waits until the status of the `SidecarRollout` meets a condition, and returns that status.
///
/// # Errors
/// Fails after ten minutes, or if the rollout halts without meeting the condition.
pub fn wait_until(apps: &Apps<'_>, what: &str, is_met: impl Fn(&Value) -> bool) -> Result<Value> {
    let mut last = Value::Null;
    let result = until(what, TIMEOUT, || {
        let kube = apps.kube.control_plane();
        let namespace = kube.namespace();
        let path = format!("/apis/trilby.dev/v1alpha1/namespaces/{namespace}/sidecarrollouts/dapr");
        last = serde_json::from_str::<Value>(&kube.request(&path, None)?)?["status"].take();
        let is_stuck = last["phase"] == "Halted" && last["restarts"][0].is_null();
        ensure!(is_met(&last) || !is_stuck, "the rollout has halted");
        Ok(is_met(&last).then_some(()))
    });
    result.with_context(|| format!("{last:#}\n{}", describe_namespace(apps)))?;
    Ok(last)
}

/// Returns the daprd image of each matching pod that is not terminating.
///
/// # Errors
/// Fails if the pods cannot be listed.
pub fn images(apps: &Apps<'_>, selector: &str) -> Result<Vec<String>> {
    let mut pods = apps.kube.pods(selector)?;
    pods.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null());
    let containers = pods
        .iter()
        .filter_map(|pod| pod["spec"]["containers"].as_array());
    let sidecars = containers
        .flatten()
        .filter(|container| container["name"] == "daprd");
    Ok(sidecars
        .filter_map(|sidecar| Some(sidecar["image"].as_str()?.to_owned()))
        .collect())
}

/// The demo's step: rolls out `image`, and returns a line of evidence.
///
/// # Errors
/// Fails if the rollout does not complete, or if a sidecar keeps its old image.
pub fn demonstrate(install: &Install<'_>, apps: &Apps<'_>, image: &str) -> Result<String> {
    let started = Instant::now();
    start(install, image, &[])?;
    let status = wait_until(apps, "the rollout is complete", |status| {
        status["phase"] == "Complete"
    })?;
    let running = images(apps, "app=back")?;
    ensure!(running == [image], "app back runs {running:?}");
    Ok(format!(
        "helm upgrade moved each workload to {image} in {} s (verified workloads: {})",
        started.elapsed().as_secs(),
        status["verified"]
    ))
}
