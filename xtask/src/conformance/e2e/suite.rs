//! Runs one of Dapr's end-to-end suites, and evaluates its output.

use std::{
    fmt,
    fs::{self, File},
    path::PathBuf,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use trilby_packaging::files::fresh;

use super::Environment;

/// Timeout of a suite. Go's own timeout does not cover the deployment of the apps.
const TIMEOUT: &str = "15m";

/// Tests that do not run. The first deletes a scheduler pod that the other suites use. The others
/// need gRPC proxy apps, which are not part of Dapr's Go module.
const SKIPPED: &str =
    "^(TestSchedulerQuorumRecovery|TestGRPCProxy|TestServiceInvocationWithAllowListsForGrpcProxy)$";

/// A test binary.
pub(super) struct Suite {
    pub(super) name: &'static str,
    /// Tests that do not run in addition to [`SKIPPED`], each with its subtests.
    pub(super) skipped: Vec<&'static str>,
    pub(super) program: PathBuf,
    /// Folder for the suite's log and the logs of its pods.
    pub(super) folder: PathBuf,
}

/// The result of a suite.
pub(super) struct Outcome {
    pub(super) name: &'static str,
    /// Number of tests and subtests that passed.
    pub(super) cases: usize,
    pub(super) failure: Option<anyhow::Error>,
    duration: Duration,
}

impl Suite {
    pub(super) fn run(&self, environment: &Environment) -> Outcome {
        let start = Instant::now();
        let has_succeeded = self.execute(environment);
        let log = fs::read(self.log()).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let verdict = has_succeeded.and_then(|has_succeeded| verdict(has_succeeded, &log));
        Outcome {
            name: self.name,
            cases: cases(&log, "PASS").count(),
            failure: verdict.err(),
            duration: start.elapsed(),
        }
    }

    /// Returns true if the binary exits with status 0.
    fn execute(&self, environment: &Environment) -> Result<bool> {
        fresh(&self.folder)?;
        let log = File::create(self.log())?;
        let mut command = Command::new("timeout");
        command.args(["--foreground", TIMEOUT]).arg(&self.program);
        command.args(["-test.v", "-test.skip", &self.skip_pattern()]);
        command
            .envs(environment.variables())
            .current_dir(&self.folder);
        Ok(command
            .stdout(log.try_clone()?)
            .stderr(log)
            .status()?
            .success())
    }

    /// Go splits the pattern at each `|` and `/` that is not in parentheses.
    fn skip_pattern(&self) -> String {
        let exact = |case: &&str| format!("|^{}$", case.replace('/', "$/^"));
        SKIPPED.to_owned() + &self.skipped.iter().map(exact).collect::<String>()
    }

    fn log(&self) -> PathBuf {
        self.folder.join("log.txt")
    }
}

/// Decides whether a suite passed. The exit status counts, because a suite deploys its apps before
/// the first test case and may check more after the last one.
fn verdict(has_succeeded: bool, log: &str) -> Result<()> {
    let failed: Vec<&str> = cases(log, "FAIL").collect();
    ensure!(failed.is_empty(), "{}", failed.join(", "));
    ensure!(
        has_succeeded,
        "{}",
        log.lines().last().unwrap_or("no output")
    );
    ensure!(cases(log, "PASS").next().is_some(), "no test case ran");
    Ok(())
}

/// Returns the names of the test cases with this result.
fn cases<'a>(log: &'a str, result: &'a str) -> impl Iterator<Item = &'a str> {
    log.lines().filter_map(move |line| {
        let rest = line
            .trim_start()
            .strip_prefix("--- ")?
            .strip_prefix(result)?;
        rest.strip_prefix(": ")?.split(' ').next()
    })
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name;
        let cases = self.cases;
        let seconds = self.duration.as_secs();
        write!(f, "{name:<20} {cases:>4} cases {seconds:>4} s  ")?;
        match &self.failure {
            None => write!(f, "passed"),
            Some(failure) => write!(f, "FAILED: {failure:#}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suite_passes_only_with_a_case_and_a_zero_exit_status() {
        let passing = "--- PASS: TestA (1s)\n    --- PASS: TestA/b (1s)\nPASS\nlate error";
        let failure = |has_succeeded, log| {
            verdict(has_succeeded, log)
                .err()
                .map(|error| error.to_string())
        };
        assert_eq!(failure(true, passing), None);
        assert_eq!(failure(false, passing).unwrap(), "late error");
        assert_eq!(failure(true, "PASS").unwrap(), "no test case ran");
        assert_eq!(
            failure(false, "  --- FAIL: TestA/b (1s)").unwrap(),
            "TestA/b"
        );
    }
}
