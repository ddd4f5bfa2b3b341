//! `trilby check`: reads clusters and manifests, runs the checks, and prints the report.
//!
//! ```text
//! clusters of a kubeconfig --> cluster --+
//!                                        +--> Facts --> trilby-check-core --> Report --> output
//! files ----------------> manifests -----+
//! ```

mod cluster;
mod flags;
mod history;
mod logs;
mod loopback;
mod manifests;
mod output;
mod pods;
mod stalled;
mod workflows;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, stream};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use trilby_check_core::{Facts, Report, check, moves};
use trilby_cli_support::{Cluster, EXIT_ERROR, clusters, ignore_closed_pipe};

use crate::manifests::Manifests;

pub use crate::cluster::objects;
pub use crate::flags::Flags;
pub use crate::loopback::Loopback;
pub use crate::pods::{MAX_TOTAL_RESPONSE_BYTES, PodAccess, Pods, max_bytes};
pub use crate::workflows::{NO_WORKER, Workflows};

/// Maximum number of clusters that are read concurrently.
const CONCURRENCY: usize = 8;

/// Delay between two attempts with `--wait`.
const WAIT_INTERVAL: Duration = Duration::from_secs(2);

/// Exit code for a report with a finding at or above the `--fail-on` severity.
const EXIT_FINDINGS: u8 = 1;

/// Checks the clusters or files that `flags` selects and prints the report. Returns the exit code.
///
/// # Errors
/// Fails if a file or the kubeconfig cannot be read, or if the report cannot be written.
///
/// # Panics
/// Panics if the async runtime cannot be created.
#[tokio::main(flavor = "current_thread")]
pub async fn run(flags: &Flags) -> Result<u8> {
    let files = files(flags)?;
    let deadline = Instant::now() + flags.wait();
    let mut reports = reports(flags, &files).await?;
    while exit_code(&reports, flags) > 0 && Instant::now() < deadline {
        sleep(WAIT_INTERVAL).await;
        reports = self::reports(flags, &files).await?;
    }
    ignore_closed_pipe(output::write(&reports, flags))?;
    let is_read = files.broken.is_empty();
    Ok(if is_read {
        exit_code(&reports, flags)
    } else {
        EXIT_ERROR
    })
}

fn exit_code(reports: &[Report], flags: &Flags) -> u8 {
    let mut findings = reports.iter().flat_map(|report| &report.findings);
    if reports.iter().any(Report::is_unreachable) {
        EXIT_ERROR
    } else if findings.any(|finding| finding.severity >= flags.fail_on) {
        EXIT_FINDINGS
    } else {
        0
    }
}

/// Reads the manifests given with `-f`. A path that contains no objects is an error, because the
/// user probably gave the wrong path.
fn files(flags: &Flags) -> Result<Manifests> {
    let mut files = Manifests::default();
    for path in &flags.filename {
        let before = (files.objects.len(), files.broken.len());
        files.read(path)?;
        let is_empty = before == (files.objects.len(), files.broken.len());
        ensure!(!is_empty, "no objects found in {}", path.display());
    }
    Ok(files)
}

/// Returns one report per cluster, in the order in which `--context` lists the clusters. Returns a
/// single report if only files are checked.
async fn reports(flags: &Flags, files: &Manifests) -> Result<Vec<Report>> {
    if !flags.filename.is_empty() && flags.context.is_empty() {
        let facts = Facts::new(trilby_runtime::now());
        return Ok(vec![report("files", facts, files, flags)?]);
    }
    let clusters = clusters(flags.kubeconfig.as_deref(), &flags.context).await?;
    let progress = cluster::progress();
    let reads = clusters.iter().map(async |cluster: &Cluster| {
        match cluster::facts(cluster, flags, &progress).await {
            Ok(facts) => report(&cluster.name, facts, files, flags),
            Err(cause) => Ok(Report::unreachable(&cluster.name, &cause)),
        }
    });
    let reports: Vec<_> = stream::iter(reads).buffered(CONCURRENCY).collect().await;
    progress.finish_and_clear();
    reports.into_iter().collect()
}

/// Adds the manifests and the planned upgrade to the facts of a cluster, then runs the checks.
fn report(name: &str, mut facts: Facts, files: &Manifests, flags: &Flags) -> Result<Report> {
    for (place, object) in &files.objects {
        let namespace = flags.namespace.as_deref().unwrap_or("default");
        facts.declare(object.clone(), namespace, place.clone());
    }
    if let Some(version) = &flags.to {
        facts.set_target(version.clone(), values(flags)?);
    }
    let mut report = check(name, &facts, &flags.ignore);
    report.moves = moves(&facts);
    if !flags.filename.is_empty() {
        report.keep_files(&facts);
        report.not_read.extend(files.broken.iter().cloned());
    }
    Ok(report)
}

/// Merges the `--values` files. Later files take precedence, as in Helm.
fn values(flags: &Flags) -> Result<Value> {
    let mut values = json!({});
    for path in &flags.values {
        let context = || format!("failed to read values file {}", path.display());
        let text = trilby_files::read(path).with_context(context)?;
        for document in trilby_files::yaml::manifests(&text) {
            json_patch::merge(&mut values, &document.with_context(context)?.value);
        }
    }
    Ok(values)
}
