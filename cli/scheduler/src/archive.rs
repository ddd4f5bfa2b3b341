//! `trilby scheduler list-backups` and `trilby scheduler download`.

use std::{collections::BTreeSet, path::Path};

use anyhow::{Context, Result};
use indicatif::{HumanBytes, HumanCount};
use serde_json::{Value, json};
use tonic::transport::Channel;
use trilby_proto::backup::v1::{
    ArchivedBackup, DownloadRequest, ListRequest, archive_client::ArchiveClient,
};
use trilby_scheduler_backup::{NewFile, rpc::response};

use crate::{
    contents::Contents,
    progress,
    report::{Report, jobs, time},
    target::Target,
};

pub(crate) async fn list(target: &Target) -> Result<Report> {
    let backups = backups(&mut ArchiveClient::new(target.backups().await?)).await?;
    let row = |name: &str, jobs: &str, size: &str| format!("{name:<28}  {jobs:>10}  {size:>10}\n");
    let rows = backups.iter().map(|backup| {
        let size = HumanBytes(backup.bytes).to_string();
        row(&backup.name, &HumanCount(backup.jobs).to_string(), &size)
    });
    Ok(Report {
        text: row("NAME", "JOBS", "SIZE") + &rows.collect::<String>(),
        json: backups.iter().map(to_json).collect(),
    })
}

pub(crate) async fn download(target: &Target, name: &str, path: Option<&Path>) -> Result<Report> {
    let mut client = ArchiveClient::new(target.backups().await?);
    let mut backups = backups(&mut client).await?.into_iter();
    let backup = backups
        .find(|backup| backup.name == name)
        .with_context(|| {
            format!("there is no backup {name}; `trilby scheduler list-backups` shows the names")
        })?;
    let path = path.unwrap_or(Path::new(name));
    let mut file = NewFile::create(path)?;
    let failure = || format!("failed to download {name}");
    copy(&mut client, &backup, &mut file)
        .await
        .with_context(failure)?;
    Contents::verify(file.partial_path(), BTreeSet::new()).with_context(failure)?;
    file.commit().await?;

    let path = path.display().to_string();
    let size = HumanBytes(backup.bytes);
    Ok(Report {
        text: format!("Wrote {} ({size}) to {path}.\n", jobs(backup.jobs)),
        json: json!({"file": path, "jobs": backup.jobs, "bytes": backup.bytes}),
    })
}

/// Returns the newest scheduled backup. Fails if there is none, or if the backups cannot be listed.
pub(crate) async fn newest(target: &Target) -> Result<ArchivedBackup> {
    let backups = backups(&mut ArchiveClient::new(target.backups().await?)).await?;
    let newest = backups.into_iter().next();
    newest.context("no backup has been taken yet")
}

async fn copy(
    client: &mut ArchiveClient<Channel>,
    backup: &ArchivedBackup,
    file: &mut NewFile,
) -> Result<()> {
    let name = backup.name.clone();
    let chunks = response(client.download(DownloadRequest { name })).await?;
    let mut chunks = chunks.into_inner();
    let bar = progress::bar("Downloading", backup.bytes);
    while let Some(chunk) = response(chunks.message()).await? {
        file.write(&chunk.data).await?;
        bar.inc(chunk.data.len() as u64);
    }
    Ok(())
}

async fn backups(client: &mut ArchiveClient<Channel>) -> Result<Vec<ArchivedBackup>> {
    let listed = response(client.list(ListRequest {})).await;
    Ok(listed
        .context("failed to list the backups")?
        .into_inner()
        .backups)
}

pub(crate) fn to_json(backup: &ArchivedBackup) -> Value {
    json!({
        "name": backup.name,
        "time": time(backup.time).to_string(),
        "jobs": backup.jobs,
        "bytes": backup.bytes,
    })
}
