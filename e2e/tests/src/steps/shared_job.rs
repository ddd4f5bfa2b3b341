//! The demo step that runs a Job on a shared instance.

use anyhow::{Context, Result};

use crate::{Apps, modes::rolled_out};

const CRON_JOB: &str = include_str!("../../../manifests/bound-cron.yaml");

/// Runs a Job that calls another app through a shared instance.
pub(super) fn job(apps: &Apps<'_>) -> Result<String> {
    apps.kube
        .apply(&CRON_JOB.replace("${IMAGE}", &apps.image))?;
    rolled_out(apps, "deployment/nightly-shared")?;
    let kube = apps.kube;
    let name = format!("nightly-{}", std::process::id());
    kube.run(&["create", "job", &name, "--from=cronjob/nightly"])?;
    let condition = "--for=condition=Complete";
    let completed = kube.run(&["wait", "job", &name, condition, "--timeout=2m"]);
    completed.with_context(|| kube.pod_table())?;
    kube.run(&["delete", "cronjob,sharedinstance", "nightly"])?;
    Ok(format!("Job {name} completed without a daprd in its pod"))
}
