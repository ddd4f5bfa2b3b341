//! `cargo xtask fuzz`: coverage-guided fuzzing of the targets in `e2e/fuzz`
//! (docs/testing/method.md).

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use clap::Args;
use trilby_test_process::{stream_stderr, summary};
use trilby_test_tools::{Progress, debian};

use crate::build::{self, Profile};

const CORPUS: &str = "e2e/fuzz/corpus";

/// The crates that are instrumented so that their coverage guides the fuzzer. All other crates are
/// reused from the release build. Generic code from libraries such as serde and prost is
/// instrumented as part of the crate that calls it.
const INSTRUMENTED: [&str; 16] = [
    "trilby-fuzz",
    "trilby-config",
    "trilby-crds",
    "trilby-diagnostics",
    "trilby-identity-core",
    "trilby-injector-core",
    "trilby-model",
    "trilby-operator-core",
    "trilby-proxy-core",
    "trilby-scheduler-core",
    "trilby-scheduler-file-store",
    "trilby-sentry-core",
    "trilby-sidecar",
    "asn1-rs",
    "x509-parser",
    "jsonwebtoken",
];
/// Cargo profile settings for the instrumented crates. `e2e/fuzz/rustc-with-coverage` uses the
/// first setting to recognize these crates.
const SETTINGS: [&str; 4] = [
    "debug-assertions=true",
    "overflow-checks=true",
    "opt-level=1",
    "strip=false",
];

/// libFuzzer flags that limit the time per input (seconds), the input size (bytes) and the process
/// memory (MiB). `e2e/fuzz/examples/fuzzer.rs` limits the heap for each input.
const LIMITS: [&str; 3] = ["-timeout=5", "-max_len=16384", "-rss_limit_mb=1024"];

/// Arguments of `cargo xtask fuzz`.
#[derive(Debug, Args)]
pub(crate) struct Fuzz {
    /// Run only this target. Targets are named after the directories in e2e/fuzz/corpus
    target: Option<String>,
    /// Run each target for this many seconds
    #[arg(long, value_name = "N", default_value_t = 120, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
}

/// The result of fuzzing one target, taken from libFuzzer's log.
#[derive(Debug, Default, PartialEq, Eq)]
struct Report {
    executions: u64,
    /// Number of control flow edges that were covered before the fuzzer mutated any input.
    initial_edges: u64,
    /// Number of control flow edges that were covered at the end of the run.
    edges: u64,
    /// Path of the input that failed. libFuzzer stops at the first failure.
    finding: Option<String>,
}

/// Fuzzes the targets one after the other and prints a table of results. Returns an error if the
/// fuzzer finds a failing input.
pub(crate) fn run(workspace: &Path, args: &Fuzz) -> Result<()> {
    // libFuzzer is written in C++.
    debian::ensure(&[("/usr/bin/c++", "g++")], Progress)?;
    let targets = targets(workspace, args.target.as_deref())?;
    let fuzzer = compile(workspace)?;
    let mut reports = Vec::new();
    for target in &targets {
        let step = format!("fuzz {target} for {} s", args.seconds);
        reports.push(Progress.step(&step, || fuzz(workspace, &fuzzer, target, args.seconds))?);
    }
    summary::table(
        "targets",
        "| Target | Executions | Edges at the start | Edges at the end | Finding |\n\
         |---|--:|--:|--:|---|",
    );
    for (target, report) in targets.iter().zip(&reports) {
        summary::table("targets", report.row(target));
    }
    let executions: u64 = reports.iter().map(|report| report.executions).sum();
    summary::outcome(format!(
        "{} targets ran {executions} inputs.",
        targets.len()
    ));
    ensure!(
        reports.iter().all(|report| report.finding.is_none()),
        "fuzzing found failing inputs; see target/fuzz/TARGET/log and e2e/README.md"
    );
    Ok(())
}

fn targets(workspace: &Path, only: Option<&str>) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(workspace.join(CORPUS)).context("failed to list fuzz targets")? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    let known = names.join(", ");
    names.retain(|name| only.is_none_or(|only| only == name));
    ensure!(
        !names.is_empty(),
        "unknown fuzz target; choose one of: {known}"
    );
    Ok(names)
}

/// Compiles the instrumented program, and returns its path.
fn compile(workspace: &Path) -> Result<PathBuf> {
    let mut cargo = Command::new("cargo");
    cargo.current_dir(workspace);
    // An example of the workspace gets the same features as the release build (docs/adr/0004).
    cargo.args(["build", "--release", "--locked", "--workspace"]);
    cargo.args(["--example=fuzzer", "--features=trilby-fuzz/libfuzzer"]);
    cargo.env(
        "RUSTC_WRAPPER",
        workspace.join("e2e/fuzz/rustc-with-coverage"),
    );
    for package in INSTRUMENTED {
        cargo.args(
            SETTINGS.map(|setting| format!("--config=profile.release.package.{package}.{setting}")),
        );
    }
    build::compile(&mut cargo, "the fuzz targets", Progress)?;
    Ok(Profile::Release.folder(workspace).join("examples/fuzzer"))
}

/// Runs libFuzzer on one target. libFuzzer adds new inputs to the first corpus directory, and
/// treats the second directory as read-only.
fn fuzz(workspace: &Path, fuzzer: &Path, target: &str, seconds: u32) -> Result<Report> {
    let output = format!("target/fuzz/{target}");
    let directory = workspace.join(&output);
    fs::create_dir_all(directory.join("corpus"))?;
    let mut command = Command::new(fuzzer);
    command
        .current_dir(workspace)
        .env("TRILBY_FUZZ_TARGET", target);
    command.args(LIMITS).arg("-print_final_stats=1");
    command.arg(format!("-max_total_time={seconds}"));
    command.arg(format!("-artifact_prefix={output}/"));
    command.args([format!("{output}/corpus"), format!("{CORPUS}/{target}")]);
    let mut log = String::new();
    let exited = stream_stderr(&mut command, |line| log.extend([line, "\n"]));
    fs::write(directory.join("log"), &log)?;
    let report = Report::parse(&log);
    if report.finding.is_none() {
        exited.with_context(|| format!("failed to fuzz {target}"))?;
    }
    Ok(report)
}

// === impl Report ===

impl Report {
    fn row(&self, target: &str) -> String {
        let finding = self.finding.as_deref().unwrap_or("None");
        format!(
            "| `{target}` | {} | {} | {} | {finding} |",
            self.executions, self.initial_edges, self.edges
        )
    }

    fn parse(log: &str) -> Self {
        let mut report = Self::default();
        for line in log.lines() {
            let after = |label| line.split_once(label)?.1.split_whitespace().next();
            let number = |label| after(label)?.parse().ok();
            report.executions = number("number_of_executed_units:").unwrap_or(report.executions);
            report.initial_edges = number("INITED cov:").unwrap_or(report.initial_edges);
            report.edges = number(" cov:").unwrap_or(report.edges);
            report.finding = after("Test unit written to")
                .map(str::to_owned)
                .or(report.finding);
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_statistics_and_the_finding_from_the_log() {
        let log = "#8\tINITED cov: 100 ft: 120 corp: 7/90b exec/s: 0 rss: 31Mb\n\
            #90\tNEW    cov: 140 ft: 200 corp: 8/99b lim: 20 exec/s: 0 rss: 31Mb L: 9/20\n\
            artifact_prefix='out/'; Test unit written to out/timeout-da39\n\
            stat::number_of_executed_units: 95\n";
        let expected = Report {
            executions: 95,
            initial_edges: 100,
            edges: 140,
            finding: Some("out/timeout-da39".to_owned()),
        };
        assert_eq!(Report::parse(log), expected);
    }
}
