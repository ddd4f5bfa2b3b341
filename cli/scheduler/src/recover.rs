//! `trilby scheduler recover`.

mod report;

use std::time::Duration;

use anyhow::{Context, Result, bail};
use jiff::Timestamp;
use tokio::time::timeout;
use tonic::{Code, Status, transport::Channel};
use trilby_cli_support::Output;
use trilby_proto::backup::v1::{RecoverRequest, RecoveryPlan, recoveries_client::RecoveriesClient};
use trilby_scheduler_backup::rpc::{CallError, response};

use crate::{
    archive,
    flags::RecoverFlags,
    progress,
    report::{Report, show_plan},
    target::Target,
};

const FAILURE: &str = "failed to recover the scheduler";
/// The timeout for a plan. It is longer than the time that each replica gets to read its database.
const PLAN_TIMEOUT: Duration = Duration::from_mins(11);

pub(crate) async fn run(target: &Target, flags: &RecoverFlags, output: Output) -> Result<Report> {
    let mut replica = target.scheduler().await?;
    let backup = archive::newest(target).await;
    let request = RecoverRequest {
        survivor: flags.from.clone().unwrap_or_default(),
        lost: flags.lost.clone(),
        accepted_time: flags.accept_data_as_of.map(Timestamp::as_second),
        backup_time: backup.as_ref().ok().map(|backup| backup.time),
    };
    let plan = plan(replica.clone(), &request).await.context(FAILURE)?;
    show_plan(output, &report::situation(&plan, &backup))?;
    if !plan.refusal.is_empty() {
        bail!("refusing to rebuild the scheduler: {}", plan.refusal);
    }
    let report = report::outcome(&plan, &backup, flags.dry_run);
    if plan.survivor.is_empty() {
        return Ok(report);
    }
    if !plan.is_survivor {
        replica = target.other_replica(&plan.survivor).await?;
    }
    if !flags.dry_run {
        recover(replica, request).await.context(FAILURE)?;
    }
    Ok(report)
}

async fn plan(replica: Channel, request: &RecoverRequest) -> Result<RecoveryPlan> {
    match planned(RecoveriesClient::new(replica).plan(request.clone())).await {
        Err(CallError(status)) if status.code() == Code::Unimplemented => {
            bail!(
                "this scheduler does not run an etcd cluster of its own, so it has no replica to \
                 recover from; if its jobs are lost, restore a backup. If it uses PostgreSQL, \
                 recover the database instead; see docs/guides/postgresql-operations.md"
            )
        }
        plan => Ok(plan?.into_inner()),
    }
}

async fn recover(survivor: Channel, request: RecoverRequest) -> Result<()> {
    let mut client = RecoveriesClient::new(survivor);
    let mut reports = planned(client.recover(request)).await?.into_inner();
    let bar = progress::bar("", 0);
    while let Some(report) = response(reports.message()).await? {
        bar.set_message(report.step);
        progress::advance(&bar, report.done, report.total);
    }
    Ok(())
}

/// Waits for the response to a call for which the scheduler inspects all replicas.
async fn planned<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, CallError> {
    let timed_out =
        |_| Status::deadline_exceeded("the replicas did not report their state in time");
    let result = timeout(PLAN_TIMEOUT, call).await.map_err(timed_out);
    result.flatten().map_err(CallError)
}
