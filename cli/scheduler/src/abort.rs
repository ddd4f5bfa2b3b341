//! `trilby scheduler abort-restore`.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tonic::transport::Channel;
use trilby_cli_support::Output;
use trilby_proto::backup::v1::{InspectRequest, Restore, restores_client::RestoresClient};
use trilby_scheduler_backup::rpc::response;
use trilby_scheduler_core::{
    name::namespace_and_target,
    restore::{plan::Group, workflow::Reminder},
};

use crate::{
    flags::AbortFlags,
    progress,
    report::{Report, as_of, jobs, names, show_plan, time},
    scan::Scan,
    target::Target,
};

const FAILURE: &str = "failed to abort the restore";

/// The jobs that an abort would delete.
#[derive(Default)]
struct Deletions {
    /// The jobs and actor reminders, and their apps and actor types.
    jobs: Group,
    /// The reminders of workflows, and their instances.
    reminders: Group,
}

pub(crate) async fn run(target: &Target, flags: &AbortFlags, output: Output) -> Result<Report> {
    let mut client = RestoresClient::new(target.scheduler().await?);
    let inspected = response(client.inspect(InspectRequest {})).await;
    let restore = inspected.context(FAILURE)?.into_inner().restore;
    let restore = restore.context("there is no restore to abort")?;
    let deletions = Deletions::find(&mut client, &restore).await?;
    let planned = deletions.count();
    show_plan(output, &describe(&restore, &deletions))?;
    // Apps have never seen the jobs of an unfinished restore, and the backup still has them.
    let is_harmless = restore.finished_at.is_none() && !restore.is_replacing;
    ensure!(
        is_harmless || planned <= flags.max_deleted,
        "refusing to delete {} that apps may depend on; to delete them, pass --max-deleted={planned}",
        jobs(planned)
    );
    let source = restore.source.clone();
    let is_finished = restore.finished_at.is_some();
    let (verb, deleted) = if flags.dry_run {
        ("Would delete", planned)
    } else {
        let deleted = delete(&mut client, restore, planned).await;
        ("Deleted", deleted.context(FAILURE)?)
    };
    Ok(Report {
        text: format!("{verb} {} restored from {source}.\n", jobs(deleted)),
        json: json!({
            "source": source,
            "finished": is_finished,
            "deleted": deleted,
            "dryRun": flags.dry_run,
        }),
    })
}

fn describe(restore: &Restore, deletions: &Deletions) -> Vec<String> {
    let state = match restore.finished_at {
        Some(finished) => format!("finished {}", as_of(time(finished))),
        None => "unfinished".to_owned(),
    };
    let mut lines = vec![
        format!("Last restore: {}, {state}", restore.source),
        format!("To delete:    {}", jobs(deletions.count())),
    ];
    if restore.is_replacing {
        let warning = "The jobs that --replace has overwritten or deleted do not come back.";
        lines.push(warning.to_owned());
    }
    if restore.finished_at.is_some() && deletions.jobs.jobs > 0 {
        lines.push(format!(
            "An app that has found one of these jobs, or got \"already exists\" for it, does not \
             know that it must create the job again. These apps and actor types are affected:{}",
            names(&deletions.jobs)
        ));
    }
    if restore.finished_at.is_some() && deletions.reminders.jobs > 0 {
        let instances = names(&deletions.reminders);
        lines.push(format!("These workflows may never continue:{instances}"));
    }
    lines
}

async fn delete(
    client: &mut RestoresClient<Channel>,
    restore: Restore,
    planned: u64,
) -> Result<u64> {
    let mut reports = response(client.abort(restore)).await?.into_inner();
    let bar = progress::bar("Deleting jobs", planned);
    let mut deleted = 0;
    while let Some(report) = response(reports.message()).await? {
        deleted = report.jobs;
        progress::advance(&bar, deleted, planned);
    }
    Ok(deleted)
}

// === impl Deletions ===

impl Deletions {
    async fn find(client: &mut RestoresClient<Channel>, restore: &Restore) -> Result<Self> {
        let mut deletions = Self::default();
        let mut stored = Scan::start(client, Vec::new()).await?;
        while let Some(job) = stored.next_if(|_| true).await? {
            if job.restore_id == Some(restore.id) {
                deletions.add(&job.name);
            }
        }
        Ok(deletions)
    }

    fn add(&mut self, name: &str) {
        if let Some(reminder) = Reminder::parse(name) {
            self.reminders.add(&reminder.instance);
        } else {
            let (namespace, target) = namespace_and_target(name);
            self.jobs.add(&format!("{namespace}/{target}"));
        }
    }

    fn count(&self) -> u64 {
        self.jobs.jobs + self.reminders.jobs
    }
}
