//! Runs nextest, and reads its `JUnit` reports (see `.config/nextest.toml`).

use std::{fs, path::Path, process::Command, time::SystemTime};

use anyhow::{Context, Result};
use trilby_test_process::{PROGRAMS_VARIABLE, summary};

use crate::{
    build::Profile,
    helpers::{NEXTEST, run_command},
};

/// Has a directory with the latest report of each tier.
const REPORTS: &str = "target/nextest";
const MAX_SLOWEST: usize = 10;

/// The result of one test.
#[derive(Debug, PartialEq)]
struct Case {
    name: String,
    seconds: f32,
    has_failed: bool,
}

/// Returns the command for `tier`, which is a profile in `.config/nextest.toml`. The tests are
/// always compiled with the dev profile. They start the binaries of `profile`.
pub(crate) fn command(workspace: &Path, tier: &str, profile: Profile) -> Result<Command> {
    let mut nextest = NEXTEST.command(workspace)?;
    nextest.args(["nextest", "run", "--workspace", "--locked"]);
    nextest.args(["--profile", tier]);
    // The tests that need other programs are ignored, so that `cargo test` passes without them.
    nextest.arg("--run-ignored=all");
    nextest.env(PROGRAMS_VARIABLE, profile.folder(workspace));
    Ok(nextest)
}

/// Runs a [`command`], and reports its counts and its failed tests.
pub(crate) fn run(workspace: &Path, nextest: &mut Command, remedy: &'static str) -> Result<()> {
    let start = SystemTime::now();
    let result = run_command(nextest, remedy);
    // Another tier may have run at the same time.
    let tier = nextest
        .get_args()
        .skip_while(|argument| *argument != "--profile")
        .nth(1);
    let tier = tier.context("the command names no tier")?;
    let cases = cases_since(&workspace.join(REPORTS).join(tier), start);
    let failed: Vec<_> = cases.iter().filter(|case| case.has_failed).collect();
    for case in &failed {
        summary::problem(format!("`{}` failed", case.name));
    }
    let total = cases.len();
    let tests = if total == 1 { "test" } else { "tests" };
    summary::outcome(format!(
        "{} of {total} {tests} passed.",
        total - failed.len()
    ));
    result
}

/// Prints the slowest tests across all tiers that ran after `since`.
pub(crate) fn print_slowest(workspace: &Path, since: SystemTime) {
    let tiers = fs::read_dir(workspace.join(REPORTS))
        .into_iter()
        .flatten()
        .flatten();
    let mut cases: Vec<_> = tiers
        .flat_map(|tier| cases_since(&tier.path(), since))
        .collect();
    cases.sort_by(|a, b| b.seconds.total_cmp(&a.seconds));
    if !cases.is_empty() {
        println!("\nseconds  slowest tests");
    }
    for Case { name, seconds, .. } in cases.iter().take(MAX_SLOWEST) {
        println!("{seconds:>7.1}  {name}");
    }
}

/// Returns the cases of the report in the directory `tier`, unless it is older than `since`.
fn cases_since(tier: &Path, since: SystemTime) -> Vec<Case> {
    let file = tier.join("junit.xml");
    let modified = file.metadata().and_then(|metadata| metadata.modified());
    if !modified.is_ok_and(|modified| modified >= since) {
        return Vec::new();
    }
    parse(&fs::read_to_string(file).unwrap_or_default())
}

fn parse(junit: &str) -> Vec<Case> {
    let cases = junit.split("<testcase").skip(1).filter_map(|case| {
        let attribute = |name| case.split_once(&format!(" {name}=\""))?.1.split('"').next();
        Some(Case {
            name: format!("{} {}", attribute("classname")?, attribute("name")?),
            seconds: attribute("time")?.parse().ok()?,
            has_failed: case.contains("<failure") || case.contains("<error"),
        })
    });
    cases.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_passed_and_failed_tests() {
        let junit = r#"<testsuite name="s" time="99"><testcase name="a" classname="x" time="2.5"/>
            <testcase name="b" classname="y" timestamp="t" time="10.0"><failure/></testcase>"#;
        let case = |name: &str, seconds, has_failed| Case {
            name: name.to_owned(),
            seconds,
            has_failed,
        };
        assert_eq!(
            parse(junit),
            [case("x a", 2.5, false), case("y b", 10.0, true)]
        );
    }
}
