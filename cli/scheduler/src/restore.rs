//! `trilby scheduler restore`.
//!
//! The command compares the backup with the store twice: to show and check the plan, and then to
//! carry it out.

mod choices;
mod comparison;
mod refusals;
mod report;
mod reused_list;
mod situation;
mod workflow_list;

use std::mem;

use anyhow::{Context, Result, anyhow};
use tonic::transport::Channel;
use trilby_cli_support::Output;
use trilby_proto::backup::v1::{
    BeginRequest, ImportRequest, Job, Restore, restores_client::RestoresClient,
};
use trilby_runtime::chain;
use trilby_scheduler_backup::rpc::{is_full_batch, response};
use trilby_scheduler_core::{restore::plan::Plan, usage::size};

use self::{
    comparison::Comparison, reused_list::ReusedList, situation::Situation,
    workflow_list::WorkflowList,
};
use crate::{
    flags::RestoreFlags,
    report::{Report, show_plan},
    target::Target,
};

/// The remedy for a restore that has begun but not finished.
pub(crate) const HOW_TO_CONTINUE: &str = "no restored job fires until the restore has finished; \
    run the same command again to resume, or `trilby scheduler abort-restore` to undo it";

type Client = RestoresClient<Channel>;

pub(crate) async fn run(target: &Target, flags: &RestoreFlags, output: Output) -> Result<Report> {
    let (situation, mut client) = Situation::read(target, flags).await?;
    // A plan is meaningless while another restore is unfinished.
    begin(&mut client, &situation, 0, true).await?;
    let (plan, unmatched) = plan(&mut client, &situation).await?;
    show_plan(output, &report::describe(&situation, &plan))?;
    refusals::check(&situation, &plan, unmatched.as_ref())?;
    let restore = begin(&mut client, &situation, plan.growth, flags.dry_run).await?;
    if flags.dry_run {
        return Ok(report::result(&situation, &plan, 0));
    }
    let applied = apply(&mut client, &situation, &restore).await;
    let (plan, taken) =
        applied.map_err(|error| anyhow!("{}\nNote: {HOW_TO_CONTINUE}.", chain(&*error)))?;
    let finished = response(client.finish(restore)).await;
    finished.context("failed to confirm the end of the restore; run the same command again")?;
    Ok(report::result(&situation, &plan, taken))
}

async fn begin(
    client: &mut Client,
    situation: &Situation<'_>,
    growth: i64,
    dry_run: bool,
) -> Result<Restore> {
    let request = BeginRequest {
        source: situation.source(),
        is_replacing: situation.flags.replace,
        bytes: growth.try_into().unwrap_or(0),
        dry_run,
    };
    let begun = response(client.begin(request)).await;
    let begun = begun.context("failed to begin the restore")?;
    Ok(begun.into_inner().restore.unwrap_or_default())
}

/// Returns the plan, and the entries of `--reused-workflow-ids` that match no job.
async fn plan(
    client: &mut Client,
    situation: &Situation<'_>,
) -> Result<(Plan, Option<ReusedList>)> {
    let mut list = WorkflowList::create(situation)?;
    let mut unmatched = situation.reused.clone();
    let mut comparison = Comparison::start(client, situation, "Comparing jobs").await?;
    while let Some(compared) = comparison.next().await? {
        list.add(&compared.decision)?;
        if let Some(unmatched) = &mut unmatched {
            unmatched.remove(&compared.decision);
        }
    }
    list.finish()?;
    Ok((comparison.into_plan(), unmatched))
}

/// Deletes and stores the jobs. Returns what was done, and the number of jobs that were not stored
/// because an app took their name at the last moment.
async fn apply(
    client: &mut Client,
    situation: &Situation<'_>,
    restore: &Restore,
) -> Result<(Plan, u64)> {
    let mut comparison = Comparison::start(client, situation, "Storing jobs").await?;
    let mut batch = ImportRequest::default();
    let mut bytes = 0;
    let mut taken = 0;
    while let Some(compared) = comparison.next().await? {
        let decision = compared.decision;
        if decision.deletes
            && let Some(obsolete) = compared.stored
        {
            batch.obsolete.push(obsolete);
        }
        if let Some((job, progress)) = compared.saved.zip(decision.stores) {
            bytes += size(&job.name, &job.record);
            batch.jobs.push(Job { progress, ..job });
        }
        if is_full_batch(batch.jobs.len().max(batch.obsolete.len()), bytes) {
            taken += import(client, restore, mem::take(&mut batch)).await?;
            bytes = 0;
        }
    }
    taken += import(client, restore, batch).await?;
    Ok((comparison.into_plan(), taken))
}

async fn import(client: &mut Client, restore: &Restore, mut batch: ImportRequest) -> Result<u64> {
    batch.restore = Some(restore.clone());
    let imported = response(client.import(batch)).await;
    Ok(imported.context("failed to store jobs")?.get_ref().skipped)
}
