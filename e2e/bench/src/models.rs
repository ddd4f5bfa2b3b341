//! Compares the deployment models on the local cluster.
//!
//! Each model runs alone, because two daprd processes would share pages and lower each other's PSS.
//! The app grows, which gives the start times and the memory. It then shrinks
//! again while a second app in the same model measures calls.
//!
//! `state_call` compares two models side by side. `hop` measures the proxy alone, and needs no cluster.

pub(crate) mod hop;
mod measure;
mod model;
mod plot;
mod report;
mod state_call;

use std::{fs, path::Path};

use anyhow::Result;
use trilby_cluster::Cluster;
use trilby_e2e::{Apps, Images, Install, Kube};
use trilby_test_process::summary;

pub(crate) use measure::seconds_until_listening;
use model::Model;

const NAMESPACE: &str = "models";
const OUTPUT: &str = "target/models";

/// Measures all models, and reports the figures and the goals. The cluster must be running.
pub(crate) fn run(workspace: &Path) -> Result<()> {
    with_control_plane(workspace, |apps| measure_models(workspace, apps))
}

/// Reports a state call on an instance next to one with a sidecar. The cluster must be running.
pub(crate) fn run_state_call(workspace: &Path) -> Result<()> {
    with_control_plane(workspace, |apps| {
        apps.resources()?;
        summary::table("state call", state_call::table(apps)?);
        Ok(())
    })
}

fn with_control_plane(workspace: &Path, run: impl FnOnce(&Apps<'_>) -> Result<()>) -> Result<()> {
    let kube = &Kube::local(&Cluster::new(workspace)?).in_namespace(NAMESPACE);
    let images = &Images::from_environment()?;
    Install {
        kube,
        workspace,
        images,
    }
    .up()?;
    let image = format!("{}/testapp:{}", images.registry, images.tag);
    run(&Apps { kube, image })
}

fn measure_models(workspace: &Path, apps: &Apps<'_>) -> Result<()> {
    let mut results = Vec::new();
    for model in Model::ALL {
        eprintln!("measuring: {}", model.name());
        apps.resources()?;
        results.push(measure::all(apps, model)?);
        apps.down()?;
    }
    summary::table("figures", report::figures(&results));
    summary::table("goals", report::goals(&results)?);
    let output = workspace.join(OUTPUT);
    fs::create_dir_all(&output)?;
    Ok(fs::write(
        output.join("plots.svg"),
        plot::render(&results)?,
    )?)
}
