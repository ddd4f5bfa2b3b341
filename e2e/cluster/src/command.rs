use anyhow::{Context, Result, bail};
use std::io::{self, BufRead, BufReader, Read};
use std::process::{Command, ExitStatus, Stdio};

/// How much of a failed command's words are repeated.
const TAIL: usize = 15;

/// Runs a command to its end and returns what it wrote to standard output.
///
/// # Errors
/// When it can't be started or fails; the message has the last lines it wrote.
pub fn output(command: &mut Command) -> Result<String> {
    let ended = command
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("start {}", shown(command)))?;
    let text = String::from_utf8_lossy(&ended.stdout).into_owned();
    let said = [&text, String::from_utf8_lossy(&ended.stderr).as_ref()].concat();
    succeeded(command, ended.status, &said)?;
    Ok(text)
}

/// Runs a command that takes minutes, and shows `see` each line of its standard error at once.
///
/// # Errors
/// As [`output`].
pub fn followed(command: &mut Command, mut see: impl FnMut(&str)) -> Result<()> {
    command.stdin(Stdio::null()).stdout(Stdio::null());
    let child = command.stderr(Stdio::piped()).spawn();
    let mut child = child.with_context(|| format!("start {}", shown(command)))?;
    let mut said = String::new();
    for line in child.stderr.take().into_iter().flat_map(lines) {
        let line = line?;
        see(&line);
        // What stands before a carriage return was overwritten.
        said.extend([line.rsplit('\r').next().unwrap_or_default(), "\n"]);
    }
    succeeded(command, child.wait()?, &said)
}

fn lines(from: impl Read) -> impl Iterator<Item = io::Result<String>> {
    let lines = BufReader::new(from).split(b'\n');
    lines.map(|line| Ok(String::from_utf8_lossy(&line?).into_owned()))
}

fn succeeded(command: &Command, status: ExitStatus, said: &str) -> Result<()> {
    if status.success() {
        return Ok(());
    }
    bail!("{} ({status}):\n{}", shown(command), tail(said, TAIL))
}

/// Like [`output`], for a command line without spaces in its words.
pub(crate) fn words(line: &str) -> Result<String> {
    let mut words = line.split_whitespace();
    let program = words.next().context("an empty command line")?;
    output(Command::new(program).args(words))
}

/// The last `count` lines of a text.
pub(crate) fn tail(text: &str, count: usize) -> String {
    let lines: Vec<&str> = text.trim_end().lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}

/// Program and arguments; long ones are cut, for they are no help in a message.
fn shown(command: &Command) -> String {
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
    fn a_failure_repeats_the_last_words() {
        let error = output(Command::new("sh").args(["-c", "echo why >&2; exit 3"])).unwrap_err();
        assert!(
            error.to_string().ends_with("(exit status: 3):\nwhy"),
            "{error}"
        );
    }

    #[test]
    fn a_followed_command_shows_its_lines_and_repeats_the_last_of_them() {
        let (mut sh, mut seen) = (Command::new("sh"), Vec::new());
        let script = "echo 1/2 >&2; printf '2/2\\rwhy' >&2; exit 3";
        let error = followed(sh.args(["-c", script]), |line| seen.push(line.to_owned()));
        assert_eq!(seen, ["1/2", "2/2\rwhy"]);
        assert!(error.unwrap_err().to_string().ends_with(":\n1/2\nwhy"));
    }

    #[test]
    fn the_tail_is_the_end() {
        assert_eq!(tail("a\nb\nc\n", 2), "b\nc");
        assert_eq!(tail("a", 2), "a");
    }
}
