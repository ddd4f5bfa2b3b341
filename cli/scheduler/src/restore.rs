//! `trilby scheduler restore` and `trilby scheduler abort-restore`.

use anyhow::{Context, Result, anyhow, ensure};
use indicatif::{ProgressBar, ProgressFinish};
use serde_json::json;
use tonic::{Code, transport::Channel};
use trilby_proto::backup::v1::{
    AbortRequest, AbortResponse, BeginRequest, BeginResponse, ImportRequest, Restore,
    restores_client::RestoresClient,
};
use trilby_runtime::chain;
use trilby_scheduler_backup::{
    batches,
    rpc::{CallError, response},
};

use crate::{
    contents::{Contents, Selection},
    flags::{RestoreFlags, WorkflowSteps},
    progress,
    report::{Report, jobs},
    target::Target,
};

/// The remedy for a restore that has begun but not finished.
pub(crate) const HOW_TO_CONTINUE: &str = "no restored job fires until the restore has finished; \
    run the same command again to resume, or `trilby scheduler abort-restore` to undo it";

pub(crate) async fn run(target: &Target, flags: &RestoreFlags) -> Result<Report> {
    let contents = read(flags)?;
    let mut client = RestoresClient::new(target.scheduler().await?);
    let begun = begin(&mut client, &contents, flags).await?;
    let skipped = if flags.dry_run {
        0
    } else {
        let restore = begun.restore.unwrap_or_default();
        let imported = import(&mut client, &contents, &restore).await;
        let skipped =
            imported.map_err(|error| anyhow!("{}\nNote: {HOW_TO_CONTINUE}.", chain(&*error)))?;
        response(client.finish(restore)).await.context(
            "failed to confirm the end of the restore; run it again only if `trilby scheduler \
             abort-restore --dry-run` finds it unfinished",
        )?;
        skipped
    };
    let restored = contents.jobs().saturating_sub(skipped);
    let resumed = if begun.is_resumed {
        "This continues an earlier, unfinished restore.\n"
    } else {
        ""
    };
    Ok(Report {
        text: describe(&contents, flags, restored, skipped) + resumed,
        json: json!({
            "backupTime": contents.time.to_string(),
            "namespaces": contents.namespaces,
            "restored": restored,
            "skipped": skipped,
            "workflowSteps": contents.workflow_steps,
            "resumed": begun.is_resumed,
            "dryRun": flags.dry_run,
        }),
    })
}

/// Verifies the file. Neither choice for workflow steps is safe in all cases, so there is no default.
fn read(flags: &RestoreFlags) -> Result<Contents> {
    let selection = Selection {
        namespaces: flags.namespaces.iter().cloned().collect(),
        skips_workflow_steps: flags.workflow_steps == Some(WorkflowSteps::Skip),
    };
    let contents = Contents::verify(&flags.file, selection)?;
    ensure!(
        contents.workflow_steps == 0 || flags.workflow_steps.is_some() || flags.dry_run,
        "the backup has {} for workflow steps, such as activities, that were in progress at {}. \
         Choose one:\n  \
         --workflow-steps=skip     if apps kept running after that time. Restoring the steps \
         could run them twice.\n  \
         --workflow-steps=restore  if the workflows have not advanced since. Without the steps, \
         they would never continue.",
        jobs(contents.workflow_steps),
        contents.time
    );
    Ok(contents)
}

async fn begin(
    client: &mut RestoresClient<Channel>,
    contents: &Contents,
    flags: &RestoreFlags,
) -> Result<BeginResponse> {
    let must_be_empty = contents.namespaces.keys().filter(|_| !flags.merge);
    let request = BeginRequest {
        source: contents.source(),
        empty_namespaces: must_be_empty.cloned().collect(),
        // A merge may skip most jobs, so their total size says nothing.
        bytes: if flags.merge { 0 } else { contents.bytes },
        dry_run: flags.dry_run,
    };
    let begun = match response(client.begin(request)).await {
        Ok(begun) => Ok(begun.into_inner()),
        Err(CallError(status)) if status.code() == Code::AlreadyExists => Err(anyhow!(
            "{}; to keep them and add the missing jobs of the backup, use --merge",
            status.message()
        )),
        Err(error) => Err(error.into()),
    };
    begun.context("failed to begin the restore")
}

/// Stores the jobs, and returns the number of jobs that were skipped.
async fn import(
    client: &mut RestoresClient<Channel>,
    contents: &Contents,
    restore: &Restore,
) -> Result<u64> {
    let bar = progress::bar("Storing jobs", contents.jobs());
    let mut decoder = contents.reopen()?;
    let mut skipped = 0;
    let selected = decoder
        .by_ref()
        .filter(|job| contents.selection.includes(job));
    for jobs in batches(selected) {
        let count = jobs.len() as u64;
        let restore = Some(restore.clone());
        let imported = response(client.import(ImportRequest { restore, jobs })).await;
        skipped += imported.context("failed to store jobs")?.get_ref().skipped;
        bar.inc(count);
    }
    contents.check_unchanged(decoder)?;
    Ok(skipped)
}

fn describe(contents: &Contents, flags: &RestoreFlags, restored: u64, skipped: u64) -> String {
    let verb = match (flags.dry_run, flags.merge) {
        (false, _) => "Restored",
        (true, false) => "Would restore",
        (true, true) => "Would restore up to",
    };
    let time = contents.time;
    let mut lines = vec![format!(
        "{verb} {} from the backup of {time}.",
        jobs(restored)
    )];
    if skipped > 0 {
        lines.push(format!("Skipped {} whose name was in use.", jobs(skipped)));
    }
    if contents.workflow_steps > 0 {
        let steps = jobs(contents.workflow_steps);
        lines.push(match flags.workflow_steps {
            Some(WorkflowSteps::Skip) => format!("This leaves out {steps} for workflow steps."),
            Some(WorkflowSteps::Restore) => format!("This includes {steps} for workflow steps."),
            None => format!("This includes {steps} for workflow steps; see --workflow-steps."),
        });
    }
    if flags.dry_run {
        let namespaces = contents.namespaces.iter();
        lines.extend(namespaces.map(|(name, count)| format!("  {name}: {}", jobs(*count))));
    }
    lines.join("\n") + "\n"
}

pub(crate) async fn abort(target: &Target, dry_run: bool) -> Result<Report> {
    const FAILURE: &str = "failed to abort the restore";
    let mut client = RestoresClient::new(target.scheduler().await?);
    let reports = response(client.abort(AbortRequest { dry_run })).await;
    let mut reports = reports.context(FAILURE)?.into_inner();
    let spinner = ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear);
    let mut last = AbortResponse::default();
    while let Some(report) = response(reports.message()).await.context(FAILURE)? {
        spinner.set_message(format!("Found {}", jobs(report.jobs)));
        last = report;
    }
    let verb = if dry_run { "Would delete" } else { "Deleted" };
    Ok(Report {
        text: format!(
            "{verb} {} restored from {}.\n",
            jobs(last.jobs),
            last.source
        ),
        json: json!({"source": last.source, "deleted": last.jobs, "dryRun": dry_run}),
    })
}
