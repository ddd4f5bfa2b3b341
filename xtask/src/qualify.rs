//! `cargo xtask qualify`: runs every suite on one release build, and writes the results into the
//! documentation (docs/testing/qualification.md).
//!
//! ```text
//! suites.yaml --> for each suite without a result for this Build: cargo xtask ... --> Record
//! Build and all Records (docs/testing/results) --> the generated parts of the pages
//! ```

mod checksums;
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
use trilby_test_tools::{DaprRelease, Group, Progress, Tools};

use self::{
    record::{Record, Status},
    results::Results,
    suite::Suite,
};
use crate::cluster::while_running;

/// The directory for the output of each suite.
const LOGS: &str = "target/qualify";

/// Arguments of `cargo xtask qualify`.
#[derive(Debug, Args)]
pub(crate) struct Qualify {
    /// Run these suites, even if they have a result [default: all suites that have no result for
    /// this build]
    #[arg(value_name = "SUITE")]
    suites: Vec<String>,
    /// Show the result of each suite for the current build, and run nothing
    #[arg(long, conflicts_with = "suites")]
    list: bool,
}

/// Runs the selected suites. Fails unless each of them has passed on the current build.
pub(crate) fn run(workspace: &Path, args: &Qualify) -> Result<()> {
    let suites = suite::all()?;
    let selected = suite::select(&suites, &args.suites)?;
    let mut results = Results::read(workspace)?;
    env!("CARGO_PKG_VERSION").clone_into(&mut results.version);
    results.build = checksums::build(workspace)?;
    if !args.list {
        // The cluster of an interrupted run would disturb the measurements.
        while_running(workspace, false, || Ok(()))?;
    }
    for suite in &selected {
        let tests = checksums::of_files(workspace, &suite.tests)?;
        if !args.list && (!args.suites.is_empty() || results.is_due(suite, &tests)) {
            let name = format!("{} (log in {LOGS}/{}.log)", suite.name, suite.name);
            let record = Progress.step(&name, || execute(workspace, suite, &results, tests))?;
            results.store(workspace, suite, record)?;
            for (file, text) in page::outdated(workspace, &results, &suites)? {
                files::write(&file, text)?;
            }
        }
        print_result(&results, suite);
    }
    let has_passed = |suite: &&Suite| results.status(suite) == Status::Passed;
    ensure!(
        args.list || selected.iter().all(has_passed),
        "not every suite has passed; see docs/testing/qualification.md"
    );
    Ok(())
}

fn print_result(results: &Results, suite: &Suite) {
    println!("{:<24}{}", suite.name, results.status(suite));
    for cause in results.current(suite).into_iter().flat_map(Record::causes) {
        println!("  {cause}");
    }
}

/// Runs the command of a suite. `tests` is the checksum of the suite's own code.
fn execute(workspace: &Path, suite: &Suite, results: &Results, tests: String) -> Result<Record> {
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

    let checksums = suite.checksums(&results.build);
    ensure!(
        checksums == suite.checksums(&checksums::build(workspace)?),
        "the build changed while {} ran, so its result was discarded",
        suite.name
    );
    copy_images(workspace, suite, started)?;
    Ok(Record {
        date: output(Command::new("date").args(["--utc", "+%F"]))?
            .trim()
            .to_owned(),
        minutes,
        host: describe_host(workspace)?,
        daprd: suite
            .has_sidecars
            .then(|| DaprRelease::Baseline.version().to_owned()),
        has_passed,
        explanation: None,
        earlier_failures: Vec::new(),
        summary: read_summary(workspace, &folder, has_passed)?,
        checksums,
        tests,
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

fn describe_host(workspace: &Path) -> Result<String> {
    let tools = Tools::ensure(workspace, &[Group::Kubernetes], Progress)?;
    let version = output(Command::new(tools.path("kube-apiserver")).arg("--version"))?;
    Ok(format!(
        "Linux on {} with {} cores and {}",
        architecture(),
        thread::available_parallelism()?,
        version.trim()
    ))
}
