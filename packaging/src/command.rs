//! Runs external commands and includes their output in errors.

use anyhow::{Context, Result, bail};
use std::io::{self, BufRead, BufReader, Read};
use std::process::{Command, ExitStatus, Stdio};

/// Number of output lines to include in the error when a command fails.
const TAIL_LINES: usize = 15;

/// Runs a command to completion and returns its standard output.
///
/// # Errors
/// Fails if the command cannot be started or exits unsuccessfully. The error includes the last
/// lines of the command's output.
pub fn output(command: &mut Command) -> Result<String> {
    Ok(String::from_utf8_lossy(&output_bytes(command)?).into_owned())
}

/// Runs a command like [`output`], but returns the standard output as raw bytes.
pub(crate) fn output_bytes(command: &mut Command) -> Result<Vec<u8>> {
    let finished = command
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("failed to start {}", command_line(command)))?;
    let printed = [&*finished.stdout, &*finished.stderr].concat();
    succeeded(command, finished.status, &String::from_utf8_lossy(&printed))?;
    Ok(finished.stdout)
}

/// Runs a long command and calls `on_line` for each line of its standard error as it arrives.
///
/// # Errors
/// Fails if the command cannot be started or exits unsuccessfully. The error includes the last
/// lines that the command wrote to standard error.
pub fn stream_stderr(command: &mut Command, mut on_line: impl FnMut(&str)) -> Result<()> {
    command.stdin(Stdio::null()).stdout(Stdio::null());
    let child = command.stderr(Stdio::piped()).spawn();
    let mut child = child.with_context(|| format!("failed to start {}", command_line(command)))?;
    let mut printed = String::new();
    for line in child.stderr.take().into_iter().flat_map(lines) {
        let line = line?;
        on_line(&line);
        // A carriage return overwrites the text before it, so keep only the last part.
        printed.extend([line.rsplit('\r').next().unwrap_or_default(), "\n"]);
    }
    succeeded(command, child.wait()?, &printed)
}

fn lines(from: impl Read) -> impl Iterator<Item = io::Result<String>> {
    let lines = BufReader::new(from).split(b'\n');
    lines.map(|line| Ok(String::from_utf8_lossy(&line?).into_owned()))
}

fn succeeded(command: &Command, status: ExitStatus, printed: &str) -> Result<()> {
    if status.success() {
        return Ok(());
    }
    bail!(
        "{} ({status}):\n{}",
        command_line(command),
        tail(printed, TAIL_LINES)
    )
}

/// Returns the last `count` lines of `text`.
pub fn tail(text: &str, count: usize) -> String {
    let lines: Vec<&str> = text.trim_end().lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}

/// Formats a command line for error messages, truncated to 200 characters.
fn command_line(command: &Command) -> String {
    let mut text = command.get_program().to_string_lossy().into_owned();
    for argument in command.get_args() {
        text = format!("{text} {}", argument.to_string_lossy());
    }
    let cut = |(at, _)| format!("{} ...", &text[..at]);
    text.char_indices().nth(200).map(cut).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_includes_last_output_lines() {
        let error = output(Command::new("sh").args(["-c", "echo why >&2; exit 3"])).unwrap_err();
        assert!(
            error.to_string().ends_with("(exit status: 3):\nwhy"),
            "{error}"
        );
    }

    #[test]
    fn streamed_command_reports_each_line_and_includes_them_in_error() {
        let mut sh = Command::new("sh");
        let mut seen = Vec::new();
        let script = "echo 1/2 >&2; printf '2/2\\rwhy' >&2; exit 3";
        let error = stream_stderr(sh.args(["-c", script]), |line| seen.push(line.to_owned()));
        assert_eq!(seen, ["1/2", "2/2\rwhy"]);
        assert!(error.unwrap_err().to_string().ends_with(":\n1/2\nwhy"));
    }

    #[test]
    fn tail_returns_last_lines() {
        assert_eq!(tail("a\nb\nc\n", 2), "b\nc");
        assert_eq!(tail("a", 2), "a");
    }
}
