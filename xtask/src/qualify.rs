//! `cargo xtask qualify`: runs suites on the release build, and writes the results into the
//! documentation (docs/testing/results.md).
//!
//! ```text
//! suites.yaml --> for each selected suite: cargo xtask ... --> Record (docs/testing/results)
//! all Records --> the generated parts of the pages
//! ```

mod highlights;
mod page;
mod record;
mod regions;
mod results;
mod suite;

use std::{
    fs::{self, File},
    path::Path,
    process::Command,
    thread,
    time::{Instant, SystemTime},
};

use anyhow::{Context, Result, ensure};
use clap::Args;
use trilby_packaging::{architecture, files};
use trilby_test_process::{
    output,
    summary::{self, Summary},
};

use trilby_test_tools::Progress;

use self::{
    record::{MODIFIED, Record},
    results::Results,
    suite::{Suite, Tier},
};
use crate::cluster::while_running;

/// The directory for the output of each suite.
const LOGS: &str = "target/qualify";

/// Arguments of `cargo xtask qualify`.
#[derive(Debug, Args)]
pub(crate) struct Qualify {
    /// Run these suites [default: the blocking suites that have not passed on this commit]
    #[arg(value_name = "SUITE")]
    suites: Vec<String>,
    /// Run the informing suites instead of the blocking suites
    #[arg(long, conflicts_with = "suites")]
    informing: bool,
}

// === impl Qualify ===

impl Qualify {
    const fn tier(&self) -> Tier {
        if self.informing {
            Tier::Informing
        } else {
            Tier::Blocking
        }
    }
}

/// Runs the selected suites. Fails if one of them fails.
pub(crate) fn run(workspace: &Path, args: &Qualify) -> Result<()> {
    let suites = suite::all()?;
    let selected = suite::select(&suites, &args.suites, args.tier())?;
    let commit = describe_commit(workspace)?;
    // The cluster of an interrupted run would disturb the measurements.
    while_running(workspace, false, || Ok(()))?;
    let mut failed = Vec::new();
    for suite in selected {
        let results = Results::read(workspace)?;
        if args.suites.is_empty() && results.has_passed_on(suite, &commit) {
            continue;
        }
        let name = format!("{} (log in {LOGS}/{}.log)", suite.name, suite.name);
        let record = Progress.step(&name, || execute(workspace, suite, &commit))?;
        let record = results::store(workspace, suite, record)?;
        for (file, text) in page::outdated(workspace, &Results::read(workspace)?, &suites)? {
            files::write(&file, text)?;
        }
        println!("{:<24}{}", suite.name, record.status());
        record.causes().for_each(|cause| println!("  {cause}"));
        if !record.has_passed {
            failed.push(suite.name.as_str());
        }
    }
    ensure!(failed.is_empty(), "failed suites: {}", failed.join(", "));
    Ok(())
}

/// Returns the abbreviated commit. It has the suffix [`MODIFIED`] if a file has uncommitted changes,
/// other than the pages that show results.
fn describe_commit(workspace: &Path) -> Result<String> {
    let git = |args: &[&str]| output(Command::new("git").current_dir(workspace).args(args));
    let commit = git(&["rev-parse", "--short=8", "HEAD"])?;
    let changes = git(&[
        "status",
        "--short",
        "--untracked-files=no",
        ":!docs",
        ":!README.md",
    ])?;
    let suffix = if changes.is_empty() { "" } else { MODIFIED };
    Ok(format!("{}{suffix}", commit.trim()))
}

/// Runs the command of a suite.
fn execute(workspace: &Path, suite: &Suite, commit: &str) -> Result<Record> {
    let folder = workspace.join(LOGS).join(&suite.name);
    files::fresh(&folder)?;
    let file = File::create(folder.with_extension("log"))?;
    let mut xtask = Command::new("cargo");
    xtask.current_dir(workspace).env(summary::VARIABLE, &folder);
    xtask.arg("xtask").args(suite.command.split(' '));
    xtask.stdout(file.try_clone()?).stderr(file);

    let started = SystemTime::now();
    let clock = Instant::now();
    let has_passed = xtask.status().context("failed to start cargo")?.success();
    let minutes = clock.elapsed().as_secs().div_ceil(60);

    copy_images(workspace, suite, started)?;
    Ok(Record {
        commit: commit.to_owned(),
        date: output(Command::new("date").args(["--utc", "+%F"]))?
            .trim()
            .to_owned(),
        minutes,
        host: format!(
            "Linux on {} with {} cores",
            architecture(),
            thread::available_parallelism()?
        ),
        has_passed,
        earlier_failures: Vec::new(),
        summary: read_summary(workspace, &folder, has_passed)?,
    })
}

/// Reads what a suite has reported. If it has failed without a reason, takes the errors from its log.
fn read_summary(workspace: &Path, folder: &Path, has_passed: bool) -> Result<Summary> {
    let mut summary = Summary::read(folder)?;
    if !has_passed && summary.problems.is_empty() {
        let log = files::read(&folder.with_extension("log"))?;
        let log = String::from_utf8_lossy(&log);
        let error = log.lines().find_map(|line| line.strip_prefix("Error: "));
        summary.problems = vec![error.unwrap_or("the command failed").to_owned()];
    }
    // The results are committed, so they must not name a directory of this host.
    let json = serde_json::to_string(&summary)?;
    let prefix = format!("{}/", workspace.display());
    Ok(serde_json::from_str(&json.replace(&prefix, ""))?)
}

/// Copies the charts that the suite has written since `started` into the documentation.
fn copy_images(workspace: &Path, suite: &Suite, started: SystemTime) -> Result<()> {
    for (from, to) in &suite.images {
        let from = workspace.join(from);
        let modified = from.metadata().and_then(|metadata| metadata.modified());
        if modified.is_ok_and(|modified| modified > started) {
            fs::copy(from, workspace.join(to)).with_context(|| format!("failed to write {to}"))?;
        }
    }
    Ok(())
}
