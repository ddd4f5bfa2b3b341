//! `trilby scheduler recover`.

use anyhow::{Context, Result, bail};
use serde_json::json;
use tonic::{Code, transport::Channel};
use trilby_proto::backup::v1::{RecoverRequest, RecoveryPlan, recoveries_client::RecoveriesClient};
use trilby_scheduler_backup::rpc::{CallError, response};

use crate::{flags::RecoverFlags, progress, report::Report, target::Target};

const FAILURE: &str = "failed to recover the scheduler";

pub(crate) async fn run(target: &Target, flags: &RecoverFlags) -> Result<Report> {
    let request = RecoverRequest {
        survivor: flags.from.clone().unwrap_or_default(),
        lost: flags.lost.clone(),
    };
    let mut replica = target.scheduler().await?;
    let plan = plan(replica.clone(), &request).await.context(FAILURE)?;
    let survivor = Some(&plan.survivor).filter(|survivor| !survivor.is_empty());
    if let Some(survivor) = survivor.filter(|_| !flags.dry_run) {
        if !plan.is_survivor {
            replica = target.other_replica(survivor).await?;
        }
        recover(replica, request).await.context(FAILURE)?;
    }
    Ok(Report {
        text: describe(&plan, flags.dry_run),
        json: json!({
            "hadQuorum": survivor.is_none(),
            "survivor": survivor,
            "joining": plan.joining,
            "dryRun": flags.dry_run,
        }),
    })
}

async fn plan(replica: Channel, request: &RecoverRequest) -> Result<RecoveryPlan> {
    match response(RecoveriesClient::new(replica).plan(request.clone())).await {
        Err(CallError(status)) if status.code() == Code::Unimplemented => {
            bail!(
                "this scheduler does not run an etcd cluster of its own, so it has no replica to \
                 recover from; if its jobs are lost, restore a backup. If it uses PostgreSQL, \
                 recover the database instead; see docs/guides/scheduler-postgresql.md"
            )
        }
        plan => Ok(plan?.into_inner()),
    }
}

async fn recover(survivor: Channel, request: RecoverRequest) -> Result<()> {
    let mut client = RecoveriesClient::new(survivor);
    let mut reports = response(client.recover(request)).await?.into_inner();
    let bar = progress::bar("", 0);
    while let Some(report) = response(reports.message()).await? {
        bar.set_message(report.step);
        progress::advance(&bar, report.done, report.total);
    }
    Ok(())
}

fn describe(plan: &RecoveryPlan, dry_run: bool) -> String {
    let RecoveryPlan {
        survivor, joining, ..
    } = plan;
    if survivor.is_empty() {
        return "The scheduler has a quorum and needs no recovery.\n".to_owned();
    }
    let verb = if dry_run { "Would rebuild" } else { "Rebuilt" };
    let members = [std::slice::from_ref(survivor), joining]
        .concat()
        .join(", ");
    format!("{verb} the scheduler from the data of {survivor}.\nReplicas: {members}\n")
}
