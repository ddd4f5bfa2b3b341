//! `trilby rollout status`: shows the rollout, and follows it while it is in progress.

use std::{
    io::{self, IsTerminal, Write},
    time::Duration,
};

use anyhow::Result;
use indicatif::{ProgressBar, ProgressStyle};
use kube::{Api, Client};
use tokio::time::sleep;
use trilby_cli_support::Output;
use trilby_crds::sidecar_rollout::{Phase, SidecarRollout, SidecarRolloutStatus};

use crate::{
    controller::{NOT_RUNNING, is_running, wait_until_running},
    flags::Flags,
    read::get,
    text,
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of restarts that are listed below the progress bar.
const MAX_LISTED: usize = 10;
const TEMPLATE: &str = "{prefix} {bar:30} {pos}/{len} workloads, {elapsed}\n{msg}";

pub(crate) async fn show(
    client: &Client,
    api: &Api<SidecarRollout>,
    flags: &Flags,
    wait: Option<bool>,
) -> Result<u8> {
    let waits = wait.unwrap_or(flags.output == Output::Text && io::stdout().is_terminal());
    let style = ProgressStyle::with_template(TEMPLATE)?;
    let progress = ProgressBar::new(0).with_style(style);
    let read = async || {
        if waits {
            wait_until_running(client, &flags.namespace).await?;
        } else if !is_running(client, &flags.namespace).await? {
            writeln!(io::stderr(), "Warning: {NOT_RUNNING}")?;
        }
        get(api, flags).await
    };
    let mut rollout = read().await?;
    while waits && is_active(&rollout) {
        draw(&progress, &rollout.status.unwrap_or_default());
        sleep(POLL_INTERVAL).await;
        rollout = read().await?;
    }
    progress.finish_and_clear();
    let status = rollout.status.unwrap_or_default();
    flags.output.print(&status, &text::status(&status))?;
    Ok(needs_user(&status).into())
}

/// Returns true if the rollout cannot complete without a user's action.
fn needs_user(status: &SidecarRolloutStatus) -> bool {
    match status.phase {
        Phase::Halted | Phase::Aborted | Phase::Paused => true,
        // All outdated workloads are skipped, so none can be the canary.
        Phase::Waiting => status.workloads.remaining == 0 && status.workloads.skipped > 0,
        Phase::Progressing | Phase::Complete => false,
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_is_a_failure_only_if_all_workloads_are_skipped() {
        let mut status = SidecarRolloutStatus::default();
        status.workloads.skipped = 1;
        assert!(needs_user(&status));
        status.workloads.remaining = 1;
        assert!(!needs_user(&status));
    }
}
