//! `trilby check`: reads clusters and manifests, runs the checks, and prints the report.
//!
//! ```text
//! clusters of a kubeconfig --> cluster --+
//!                                        +--> Facts --> trilby-check-core --> Report --> output
//! files ----------------> manifests -----+
//! ```

mod cluster;
mod flags;
mod manifests;
mod output;
mod pods;

use std::fs;
use std::io::{self, ErrorKind};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, stream};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use trilby_check_core::{Facts, Report, check};

use crate::manifests::Manifests;

pub use crate::cluster::{Cluster, clusters, objects};
pub use crate::flags::Flags;
pub use crate::pods::{LARGEST_SUM, PodAccess, Pods, max_bytes};

/// Clusters that are read at once.
const AT_ONCE: usize = 8;

/// Between two looks of `--wait`.
const PAUSE: Duration = Duration::from_secs(2);

/// Something was found that counts.
const FOUND: u8 = 1;

/// Exit code of a command that could not run.
pub const FAILED: u8 = 2;

/// Checks what the flags name, and prints a report. Returns the exit code.
///
/// # Errors
/// A file or the kubeconfig cannot be read, or the report cannot be written.
///
/// # Panics
/// The async runtime cannot be created.
#[tokio::main(flavor = "current_thread")]
pub async fn run(wanted: &Flags) -> Result<u8> {
    let files = files(wanted)?;
    let until = Instant::now() + wanted.wait();
    let mut reports = reports(wanted, &files).await?;
    while code(&reports, wanted) > 0 && Instant::now() < until {
        sleep(PAUSE).await;
        reports = self::reports(wanted, &files).await?;
    }
    ignore_closed_pipe(output::write(&reports, wanted))?;
    let is_read = files.broken.is_empty();
    Ok(if is_read {
        code(&reports, wanted)
    } else {
        FAILED
    })
}

fn code(reports: &[Report], wanted: &Flags) -> u8 {
    let mut findings = reports.iter().flat_map(|report| &report.findings);
    if reports.iter().any(Report::is_unreachable) {
        FAILED
    } else if findings.any(|it| it.severity >= wanted.fail_on) {
        FOUND
    } else {
        0
    }
}

/// A file without an object is most often not the one that was meant.
fn files(wanted: &Flags) -> Result<Manifests> {
    let mut files = Manifests::default();
    for path in &wanted.filename {
        let before = (files.objects.len(), files.broken.len());
        files.read(path)?;
        let is_empty = before == (files.objects.len(), files.broken.len());
        ensure!(!is_empty, "there is no object in {}", path.display());
    }
    Ok(files)
}

/// That of the files, or those of all clusters in the order in which they were named.
async fn reports(wanted: &Flags, files: &Manifests) -> Result<Vec<Report>> {
    if !wanted.filename.is_empty() && wanted.context.is_empty() {
        let facts = Facts::new(trilby_runtime::now());
        return Ok(vec![report("files", facts, files, wanted)?]);
    }
    let clusters = cluster::clusters(wanted.kubeconfig.as_deref(), &wanted.context).await?;
    let progress = cluster::progress();
    let reads = clusters.iter().map(async |cluster: &Cluster| {
        match cluster.read(wanted, &progress).await {
            Ok(facts) => report(&cluster.name, facts, files, wanted),
            Err(cause) => Ok(Report::unreachable(&cluster.name, &cause)),
        }
    });
    let reports: Vec<_> = stream::iter(reads).buffered(AT_ONCE).collect().await;
    progress.finish_and_clear();
    reports.into_iter().collect()
}

/// Adds files and the upgrade that is planned to what is known of a cluster.
fn report(name: &str, mut facts: Facts, files: &Manifests, wanted: &Flags) -> Result<Report> {
    for (place, object) in &files.objects {
        let namespace = wanted.namespace.as_deref().unwrap_or("default");
        facts.declare(object.clone(), namespace, place.clone());
    }
    if let Some(version) = &wanted.to {
        facts.set_target(version.clone(), values(wanted)?);
    }
    let mut report = check(name, &facts, &wanted.ignore);
    if !wanted.filename.is_empty() {
        report.keep_files();
        report.not_read.extend(files.broken.iter().cloned());
    }
    Ok(report)
}

/// The later file wins, as with Helm.
fn values(wanted: &Flags) -> Result<Value> {
    let mut values = json!({});
    for path in &wanted.values {
        let named = || format!("read the values in {}", path.display());
        let text = fs::read_to_string(path).with_context(named)?;
        let more = trilby_config::yaml::from_str(&text).with_context(named)?;
        json_patch::merge(&mut values, &more);
    }
    Ok(values)
}

/// Who reads the output may have seen enough.
///
/// # Errors
/// Writing failed for another reason.
pub fn ignore_closed_pipe(written: io::Result<()>) -> Result<u8> {
    match written {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(0),
    }
}
