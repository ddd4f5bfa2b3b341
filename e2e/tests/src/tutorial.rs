//! Runs the commands of a tutorial or of a section of a guide, and compares their output with the
//! output shown on the page.
//!
//! Each `shell` code block is a step. If a `text` block follows before the next step, that block
//! holds the expected output. The expected lines must appear in the step's output in the same
//! order. Consecutive spaces count as one space, and `...` matches any text within a line.
//!
//! The comment `<!-- test: skip -->` skips the next step. The test code must then perform the work
//! of the skipped step.

use std::{
    fs::{self, File},
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};

const SKIP: &str = "<!-- test: skip -->";
/// A line that the script prints before each step, to separate the outputs of the steps.
const SEPARATOR: &str = "--- next step of the tutorial ---";
/// Maximum duration of a whole tutorial, in the syntax of `timeout`.
const TIMEOUT: &str = "8m";

/// The steps of a tutorial.
#[derive(Debug)]
pub struct Tutorial {
    steps: Vec<Step>,
}

#[derive(Debug, PartialEq, Eq)]
struct Step {
    commands: String,
    expected: String,
}

// === impl Tutorial ===

impl Tutorial {
    /// Reads `docs/tutorials/NAME.md`.
    ///
    /// # Errors
    /// Fails if the page cannot be read.
    pub fn read(workspace: &Path, name: &str) -> Result<Self> {
        let page = read_page(workspace, &format!("tutorials/{name}"))?;
        Ok(Self::parse(&page))
    }

    /// Reads the steps between a heading of `docs/guides/NAME.md` and the next heading.
    ///
    /// # Errors
    /// Fails if the page cannot be read, or has no steps under that heading.
    pub fn read_section(workspace: &Path, name: &str, heading: &str) -> Result<Self> {
        let page = read_page(workspace, &format!("guides/{name}"))?;
        let start = page.split_once(&format!("## {heading}\n"));
        let section = start.and_then(|(_, rest)| rest.split("\n##").next());
        let section = Self::parse(section.unwrap_or_default());
        ensure!(
            !section.steps.is_empty(),
            "the guide {name} has no commands under the heading {heading:?}"
        );
        Ok(section)
    }

    fn parse(page: &str) -> Self {
        let mut steps: Vec<Step> = Vec::new();
        let mut is_skipped = false;
        let parts: Vec<&str> = page.split("\n```").collect();
        for pair in parts.as_chunks::<2>().0 {
            let prose = pair[0];
            let block = pair[1];
            if let Some(commands) = block.strip_prefix("shell\n") {
                is_skipped = prose.contains(SKIP);
                steps.extend((!is_skipped).then(|| Step {
                    commands: commands.to_owned(),
                    expected: String::new(),
                }));
            } else if let (Some(text), Some(step)) =
                (block.strip_prefix("text\n"), steps.last_mut())
                && !is_skipped
            {
                step.expected.extend([text, "\n"]);
            }
        }
        Self { steps }
    }

    /// Replaces `from` with `to` in the tutorial's commands. For example, a test can replace the
    /// name of an image that it cannot pull.
    ///
    /// # Errors
    /// Fails if no command contains `from`.
    pub fn replace(mut self, from: &str, to: &str) -> Result<Self> {
        let is_found = self.steps.iter().any(|step| step.commands.contains(from));
        ensure!(is_found, "no command of the tutorial contains {from:?}");
        for step in &mut self.steps {
            step.commands = step.commands.replace(from, to);
        }
        Ok(self)
    }

    /// Runs all steps in one Bash process. `prepare` sets the working directory and environment of
    /// that process.
    ///
    /// # Errors
    /// Fails if a command fails, the tutorial times out, or an expected line is missing. The error
    /// contains the whole output.
    pub fn run(&self, prepare: impl FnOnce(&mut Command)) -> Result<()> {
        // With a pipe, reading would wait for the tutorial's background processes.
        let log = tempfile::NamedTempFile::new()?;
        let file = File::options().append(true).open(&log)?;
        let mut bash = Command::new("timeout");
        bash.args([TIMEOUT, "bash", "-c", &self.script()]);
        bash.stdin(Stdio::null())
            .stdout(file.try_clone()?)
            .stderr(file);
        prepare(&mut bash);
        let status = bash.status().context("failed to start bash")?;
        let output = fs::read_to_string(&log)?;
        ensure!(
            status.success(),
            "the last step below failed ({status}):\n{output}"
        );
        let missing = self.missing_lines(&output);
        ensure!(missing.is_empty(), "missing lines: {missing:#?}\n{output}");
        Ok(())
    }

    fn script(&self) -> String {
        let mut script =
            "set -eu -o pipefail\ntrap 'jobs -p | xargs -r kill || true' EXIT\n".to_owned();
        for step in &self.steps {
            script.extend(["echo; echo '", SEPARATOR, "'\n", &step.commands, "\n"]);
        }
        script
    }

    /// For each step, returns the first expected line that is missing from the step's output.
    fn missing_lines(&self, output: &str) -> Vec<&str> {
        let mut outputs = output.split(SEPARATOR).skip(1);
        let missing = self.steps.iter().filter_map(|step| {
            let mut printed = outputs.next().unwrap_or_default().lines();
            let mut expected = step
                .expected
                .lines()
                .filter(|line| !matches!(line.trim(), "" | "..."));
            expected.find(|pattern| !printed.any(|line| matches(pattern, line)))
        });
        missing.collect()
    }
}

fn read_page(workspace: &Path, name: &str) -> Result<String> {
    let file = workspace.join(format!("docs/{name}.md"));
    fs::read_to_string(&file).with_context(|| format!("failed to read {}", file.display()))
}

/// Returns true if `pattern` matches the whole `line`.
fn matches(pattern: &str, line: &str) -> bool {
    let normalize = |text: &str| {
        // Go's protojson adds a space after each comma in some builds of daprd, but not in others.
        let text = text.replace(", \"", ",\"");
        format!(
            "^{}$",
            text.split_whitespace().collect::<Vec<_>>().join(" ")
        )
    };
    let pattern = normalize(pattern);
    let line = normalize(line);
    let mut parts = pattern.split("...");
    parts
        .try_fold(line.as_str(), |rest, part| Some(rest.split_once(part)?.1))
        .is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(commands: &str, expected: &str) -> Result<()> {
        let page = format!(
            "# Title\n\n```shell\n{commands}\n```\n\nOutput:\n\n```text\n{expected}\n```\n"
        );
        Tutorial::parse(&page).run(|_| ())
    }

    #[test]
    fn accepts_expected_lines_in_order() {
        run(
            "echo 'cart-x7   2/2'; echo other; echo done",
            "cart-... 2/2\n...\ndone",
        )
        .unwrap();
    }

    #[test]
    fn ignores_spaces_between_json_fields() {
        assert!(matches(r#"{"a":1,"b":2}"#, r#"{"a":1, "b":2}"#));
        assert!(!matches(r#"{"a":1,"b":2}"#, r#"{"a":1, "b":3}"#));
    }

    #[test]
    fn rejects_other_output() {
        assert!(run("echo cart 1/2", "... 2/2").is_err());
        assert!(run("echo not ready", "ready").is_err());
        assert!(run("echo b; echo a", "a\nb").is_err());
    }

    #[test]
    fn rejects_a_failing_command() {
        assert!(run("false | cat; echo done", "done").is_err());
    }

    #[test]
    fn skips_a_marked_step_and_its_output() {
        let page = format!("\n```shell\na\n```\n{SKIP}\n\n```shell\nb\n```\n\n```text\nc\n```\n");
        let only = Step {
            commands: "a".to_owned(),
            expected: String::new(),
        };
        assert_eq!(Tutorial::parse(&page).steps, [only]);
    }
}
