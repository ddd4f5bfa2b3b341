//! `trilby scheduler backup`.

use anyhow::Result;
use indicatif::HumanBytes;
use serde_json::json;
use trilby_proto::backup::v1::ExportRequest;
use trilby_runtime::now;
use trilby_scheduler_backup::{Counts, NewFile, count, save};

use crate::{
    flags::BackupFlags,
    progress,
    report::{Report, as_of, jobs},
    target::Target,
};

pub(crate) async fn run(target: &Target, flags: &BackupFlags) -> Result<Report> {
    let file = NewFile::create(&flags.file)?;
    let scheduler = match &flags.from {
        Some(id) => target.replica(id).await?,
        None => target.scheduler().await?,
    };
    let request = ExportRequest {
        replica: flags.from.clone(),
    };
    let bar = progress::bar("Reading jobs", 0);
    let report = |counts: Counts| progress::advance(&bar, counts.jobs, counts.expected_jobs);
    let counts = if flags.dry_run {
        count(scheduler, request, report).await?
    } else {
        let pause = target.pause().await?;
        // A replica without a quorum may have data from before the pause.
        let pause = if flags.from.is_none() { pause } else { None };
        save(scheduler, request, now(), pause, file, report).await?
    };
    let path = flags.file.display().to_string();
    let verb = if flags.dry_run {
        "Would write"
    } else {
        "Wrote"
    };
    let age = counts.time.map(as_of);
    let age = age.map(|age| format!("The backup has the data {age}.\n"));
    Ok(Report {
        text: format!(
            "{verb} {} ({}) to {path}.\n{}",
            jobs(counts.jobs),
            HumanBytes(counts.bytes),
            age.unwrap_or_default()
        ),
        json: json!({
            "file": path,
            "jobs": counts.jobs,
            "bytes": counts.bytes,
            "lastQuorum": counts.time.map(|time| time.to_string()),
            "dryRun": flags.dry_run,
        }),
    })
}
