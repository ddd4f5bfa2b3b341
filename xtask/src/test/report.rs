//! Times the checks, and prints their outcomes.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// The name, the duration and the result of a check.
pub(super) type Outcome = (&'static str, Duration, Result<()>);

pub(super) fn timed(name: &'static str, check: impl FnOnce() -> Result<()>) -> Outcome {
    eprintln!("\n== {name}");
    let start = Instant::now();
    let result = check();
    if let Err(error) = &result {
        eprintln!("Error: {name}: {error:#}");
    }
    (name, start.elapsed(), result)
}

pub(super) fn summary(results: &[Outcome], total: Duration) -> Result<()> {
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
