//! Runs the named checks of a command, and prints their outcomes.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Result, bail, ensure};
use clap::Args;

/// One row of a command's summary. It installs what it needs, so it can also run alone.
pub(crate) struct Check<A> {
    pub(crate) name: &'static str,
    /// Runs the check in a workspace, with the arguments of the command.
    pub(crate) run: fn(&Path, &A) -> Result<()>,
}

/// The flag that selects some of a command's checks.
#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// Run only the checks whose name starts with NAME. Accepts a comma-separated list
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    only: Vec<String>,
}

/// The name, the duration and the result of a check.
pub(crate) type Outcome = (&'static str, Duration, Result<()>);

// === impl Selection ===

impl Selection {
    /// Returns the selected checks. Fails if a value of `--only` matches no check.
    pub(crate) fn apply<A>(&self, mut checks: Vec<Check<A>>) -> Result<Vec<Check<A>>> {
        let names: Vec<_> = checks.iter().map(|check| check.name).collect();
        for prefix in &self.only {
            ensure!(
                names.iter().any(|name| name.starts_with(prefix)),
                "--only {prefix} matches no check; available checks: {}",
                names.join("; ")
            );
        }
        if !self.only.is_empty() {
            checks.retain(|check| self.only.iter().any(|name| check.name.starts_with(name)));
        }
        Ok(checks)
    }
}

/// Runs all checks, even if some fail.
pub(crate) fn run_all<A>(workspace: &Path, args: &A, checks: &[Check<A>]) -> Vec<Outcome> {
    let run = |check: &Check<A>| timed(check.name, || (check.run)(workspace, args));
    checks.iter().map(run).collect()
}

pub(crate) fn timed(name: &'static str, check: impl FnOnce() -> Result<()>) -> Outcome {
    eprintln!("\n== {name}");
    let start = Instant::now();
    let result = check();
    if let Err(error) = &result {
        eprintln!("Error: {name}: {error:#}");
    }
    (name, start.elapsed(), result)
}

/// Prints a table of the outcomes. Fails if a check has failed.
pub(crate) fn summary(results: &[Outcome]) -> Result<()> {
    let total: Duration = results.iter().map(|(_, duration, _)| duration).sum();
    println!("\n{:<36} {:>7}  result", "check", "seconds");
    for (name, duration, result) in results {
        let verdict = match result {
            Ok(()) => "passed".to_owned(),
            Err(error) => format!("FAILED: {}", first_line(&format!("{error:#}"))),
        };
        println!("{name:<36} {:>7.1}  {verdict}", duration.as_secs_f32());
    }
    let failed = results
        .iter()
        .filter(|(_, _, result)| result.is_err())
        .count();
    let passed = results.len() - failed;
    println!("{passed} passed, {failed} failed in {} s", total.as_secs());
    if failed == 0 {
        Ok(())
    } else {
        bail!("{failed} checks failed; see the output above")
    }
}

fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default()
}
