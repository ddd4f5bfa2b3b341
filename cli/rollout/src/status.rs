//! `trilby rollout status`: shows the rollout, and follows it while it is in progress.

use std::{
    io::{self, IsTerminal},
    time::Duration,
};

use anyhow::Result;
use indicatif::{ProgressBar, ProgressStyle};
use kube::Api;
use tokio::time::sleep;
use trilby_crds::sidecar_rollout::{Phase, SidecarRollout, SidecarRolloutStatus};

use crate::{
    flags::{Flags, Output},
    output::print,
    read::get,
    text,
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of restarts that are listed below the progress bar.
const MAX_LISTED: usize = 10;
const TEMPLATE: &str = "{prefix} {bar:30} {pos}/{len} workloads, {elapsed}\n{msg}";

pub(crate) async fn show(
    api: &Api<SidecarRollout>,
    flags: &Flags,
    wait: Option<bool>,
) -> Result<u8> {
    let waits = wait.unwrap_or(flags.output == Output::Text && io::stdout().is_terminal());
    let style = ProgressStyle::with_template(TEMPLATE)?;
    let progress = ProgressBar::new(0).with_style(style);
    let mut rollout = get(api, flags).await?;
    while waits && is_active(&rollout) {
        draw(&progress, &rollout.status.unwrap_or_default());
        sleep(POLL_INTERVAL).await;
        rollout = get(api, flags).await?;
    }
    progress.finish_and_clear();
    let status = rollout.status.unwrap_or_default();
    print(flags, &status, &text::status(&status))?;
    Ok(matches!(status.phase, Phase::Halted | Phase::Aborted | Phase::Paused).into())
}

/// Returns true if the rollout will change without a user's action or a maintenance window.
fn is_active(rollout: &SidecarRollout) -> bool {
    let Some(status) = &rollout.status else {
        return true;
    };
    let is_current = status.observed_generation == rollout.metadata.generation;
    !is_current || !status.restarts.is_empty() || status.phase == Phase::Progressing
}

fn draw(progress: &ProgressBar, status: &SidecarRolloutStatus) {
    let counts = status.workloads;
    progress.set_length((counts.updated + counts.remaining).unsigned_abs().into());
    progress.set_position(counts.updated.unsigned_abs().into());
    progress.set_prefix(status.phase.to_string());
    let is_listed = (1..=MAX_LISTED).contains(&status.restarts.len());
    progress.set_message(if is_listed {
        text::restarts(status)
    } else {
        status.message.clone()
    });
}
