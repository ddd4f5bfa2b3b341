//! What people do to a cluster all day.

use anyhow::{Context, Result};
use serde_json::Value;

use super::CALLED;
use crate::{
    Apps, Install, Kube, SERVICES,
    apps::LATE_COMPONENT,
    edits::{EDITED, edit},
};

/// A change, by the number of the round.
type Change = fn(&Install<'_>, &Apps<'_>, u32) -> Result<()>;

/// One after the other, again and again.
pub(super) const CHANGES: [(&str, Change); 6] = [
    ("a Component comes and goes", component),
    ("resources in use are edited", edits),
    ("an application is rolled out", rollout),
    ("more replicas, then fewer", replicas),
    ("a replica of each service goes", service),
    ("another root", root),
];

/// So many rounds until another rotation: the root before has to spread first.
const ROTATION: u32 = 4;

fn component(_: &Install<'_>, apps: &Apps<'_>, _: u32) -> Result<()> {
    apps.kube.apply(LATE_COMPONENT)?;
    apps.kube
        .feed(&["delete", "--filename=-"], LATE_COMPONENT)?;
    Ok(())
}

fn edits(_: &Install<'_>, apps: &Apps<'_>, round: u32) -> Result<()> {
    let mut manifests = EDITED.iter();
    manifests.try_for_each(|(_, manifest)| edit(apps, manifest, round, Some(CALLED)))
}

fn rollout(_: &Install<'_>, apps: &Apps<'_>, _: u32) -> Result<()> {
    let called = format!("deployment/{CALLED}");
    apps.kube.run(&["rollout", "restart", &called])?;
    apps.ready()
}

fn replicas(_: &Install<'_>, apps: &Apps<'_>, _: u32) -> Result<()> {
    scale(apps, 4)?;
    scale(apps, 2)
}

pub(super) fn scale(apps: &Apps<'_>, replicas: u8) -> Result<()> {
    let (called, replicas) = (
        format!("deployment/{CALLED}"),
        format!("--replicas={replicas}"),
    );
    apps.kube.run(&["scale", &called, &replicas])?;
    apps.ready()
}

/// The youngest, so that the others grow old.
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
        .with_context(|| format!("no pod of {label}"))?
        .to_owned())
}

fn root(install: &Install<'_>, _: &Apps<'_>, round: u32) -> Result<()> {
    if !round.is_multiple_of(ROTATION) {
        return Ok(());
    }
    let (secret, wish) = (
        "dapr-trust-bundle",
        format!("trilby.dev/rotate=soak-{round}"),
    );
    let words = ["annotate", "secret", secret, &wish, "--overwrite"];
    install.kube.control_plane().run(&words)?;
    Ok(())
}
