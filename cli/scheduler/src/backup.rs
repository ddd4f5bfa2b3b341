//! `trilby scheduler backup`.

use anyhow::Result;
use indicatif::HumanBytes;
use serde_json::json;
use trilby_runtime::now;
use trilby_scheduler_backup::{Counts, NewFile, count, save};

use crate::{
    flags::BackupFlags,
    progress,
    report::{Report, jobs},
    target::Target,
};

pub(crate) async fn run(target: &Target, flags: &BackupFlags) -> Result<Report> {
    let file = NewFile::create(&flags.file)?;
    let scheduler = target.scheduler().await?;
    let bar = progress::bar("Reading jobs", 0);
    let report = |counts: Counts| progress::advance(&bar, counts.jobs, counts.expected_jobs);
    let counts = if flags.dry_run {
        count(scheduler, report).await?
    } else {
        let pause = target.pause().await?;
        save(scheduler, now(), pause, file, report).await?
    };
    let path = flags.file.display().to_string();
    let verb = if flags.dry_run {
        "Would write"
    } else {
        "Wrote"
    };
    Ok(Report {
        text: format!(
            "{verb} {} ({}) to {path}.\n",
            jobs(counts.jobs),
            HumanBytes(counts.bytes)
        ),
        json: json!({
            "file": path,
            "jobs": counts.jobs,
            "bytes": counts.bytes,
            "dryRun": flags.dry_run,
        }),
    })
}
