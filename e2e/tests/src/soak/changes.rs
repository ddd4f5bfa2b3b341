//! Routine cluster operations that the soak test repeats.

use anyhow::{Context, Result};
use serde_json::Value;

use super::CALLEE;
use crate::{
    Apps, Install, Kube, SERVICES,
    apps::LATE_COMPONENT,
    edits::{EDITED, edit},
};

/// A function that changes the cluster. The soak test repeats all changes in a loop, and the last
/// argument is the iteration number.
type Change = fn(&Install<'_>, &Apps<'_>, u32) -> Result<()>;

/// The cluster changes that the soak test repeats in this order, each with a description.
pub(super) const CHANGES: [(&str, Change); 6] = [
    ("create and delete a Component", component),
    ("edit resources that are in use", edits),
    ("restart an app", rollout),
    ("scale an app up and down", replicas),
    ("delete one replica of each service", service),
    ("rotate the root certificate", root),
];

/// How often the root certificate is rotated, in iterations of the loop over all changes. The
/// certificate from one rotation needs this long to propagate before the next rotation.
const ROUNDS_PER_ROTATION: u32 = 4;

fn component(_: &Install<'_>, apps: &Apps<'_>, _: u32) -> Result<()> {
    apps.kube.apply(LATE_COMPONENT)?;
    apps.kube
        .run_with_stdin(&["delete", "--filename=-"], LATE_COMPONENT)?;
    Ok(())
}

fn edits(_: &Install<'_>, apps: &Apps<'_>, round: u32) -> Result<()> {
    let mut manifests = EDITED.iter();
    manifests.try_for_each(|(_, manifest)| edit(apps, manifest, round, Some(CALLEE)))
}

fn rollout(_: &Install<'_>, apps: &Apps<'_>, _: u32) -> Result<()> {
    let callee = format!("deployment/{CALLEE}");
    apps.kube.run(&["rollout", "restart", &callee])?;
    apps.ready()
}

fn replicas(_: &Install<'_>, apps: &Apps<'_>, _: u32) -> Result<()> {
    scale(apps, 4)?;
    scale(apps, 2)
}

pub(super) fn scale(apps: &Apps<'_>, replicas: u8) -> Result<()> {
    let callee = format!("deployment/{CALLEE}");
    let replicas = format!("--replicas={replicas}");
    apps.kube.run(&["scale", &callee, &replicas])?;
    apps.ready()
}

/// Deletes the newest pod of each control plane service. The older pods keep running, so that their
/// metrics show long-term trends.
fn service(install: &Install<'_>, _: &Apps<'_>, _: u32) -> Result<()> {
    for (_, label) in SERVICES {
        let pod = youngest(install.kube, label)?;
        install.kube.control_plane().run(&["delete", "pod", &pod])?;
        install.ready()?;
    }
    Ok(())
}

fn youngest(kube: &Kube, label: &str) -> Result<String> {
    let pods = kube.service_pods(label)?;
    let created = |pod: &&Value| pod["metadata"]["creationTimestamp"].to_string();
    let youngest = pods.iter().max_by_key(created);
    let name = youngest.and_then(|pod| pod["metadata"]["name"].as_str());
    Ok(name
        .with_context(|| format!("{label} has no pods"))?
        .to_owned())
}

fn root(install: &Install<'_>, _: &Apps<'_>, round: u32) -> Result<()> {
    if !round.is_multiple_of(ROUNDS_PER_ROTATION) {
        return Ok(());
    }
    let secret = "dapr-trust-bundle";
    let annotation = format!("trilby.dev/rotate=soak-{round}");
    let args = ["annotate", "secret", secret, &annotation, "--overwrite"];
    install.kube.control_plane().run(&args)?;
    Ok(())
}
