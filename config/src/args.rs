//! Command-line parsing that follows the conventions of Go's `flag` package.
//!
//! Dapr's binaries, Helm chart and test harness use `-port=1`, `--port=1` and `--port 1`
//! interchangeably. Clap does not accept `-port=1`, so [`normalize`] converts that form to
//! `--port=1`. A `bool` flag may have a value, as in `--enable-metrics=false`. If a flag is
//! repeated, the last value wins.

use std::ffi::OsString;

use clap::{Arg, ArgAction, Command, Parser};

/// Parses the command line of this process.
///
/// If a flag is invalid, the process prints the usage to stderr and exits with code 2, as a Go
/// program does. On `--help`, the process exits with code 0. In both cases, no file or port has
/// been opened yet.
pub fn parse<T: Parser>() -> T {
    parse_from(std::env::args_os()).unwrap_or_else(|error| error.exit())
}

/// Parses `args`, whose first element is the program name.
///
/// # Errors
/// Returns clap's error if the arguments are invalid. If the user asked for help, the error
/// contains the help text.
pub fn parse_from<T: Parser>(args: impl IntoIterator<Item = OsString>) -> Result<T, clap::Error> {
    let mut command = with_switches(T::command()).args_override_self(true);
    let matches = command.try_get_matches_from_mut(normalize(args))?;
    T::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

fn with_switches(command: Command) -> Command {
    command.mut_args(switch).mut_subcommands(with_switches)
}

/// Lets a boolean flag take an optional value, as in `--flag=false`. Other flags are unchanged.
fn switch(arg: Arg) -> Arg {
    if !matches!(arg.get_action(), ArgAction::SetTrue) {
        return arg;
    }
    let default = arg.get_default_values().first().cloned();
    arg.action(ArgAction::Set)
        .num_args(0..=1)
        .require_equals(true)
        .default_value(default.unwrap_or_else(|| "false".into()))
        .default_missing_value("true")
        .value_parser(boolean)
}

/// Rewrites single-dash long flags (`-port`) to use two dashes. Short flags such as `-x` and values
/// such as `-10` are unchanged.
pub fn normalize(args: impl IntoIterator<Item = OsString>) -> impl Iterator<Item = OsString> {
    args.into_iter()
        .enumerate()
        .map(|(index, arg)| match arg.to_str() {
            Some(text) if index > 0 && has_one_dash(text) => format!("-{text}").into(),
            _ => arg,
        })
}

fn has_one_dash(text: &str) -> bool {
    let name = text.strip_prefix('-').unwrap_or_default();
    name.len() > 1 && name.starts_with(|first: char| first.is_ascii_alphabetic())
}

/// Parses the value of a boolean flag as Go does: `1`, `t`, `T`, `true`, `True`, `TRUE`, and the
/// corresponding spellings of false.
///
/// # Errors
/// Fails if `text` is not one of these spellings.
pub fn boolean(text: &str) -> Result<bool, String> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Ok(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
        _ => Err(format!("\"{text}\" is not true or false")),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::GoDuration;

    #[derive(Parser, Debug, PartialEq)]
    struct Flags {
        #[arg(long, default_value_t = 50001)]
        port: u16,
        #[arg(long, default_value_t = true)]
        enable_metrics: bool,
        #[arg(long)]
        log_as_json: bool,
        #[arg(long, default_value = "8s")]
        timeout: GoDuration,
        #[arg(long, default_value_t = 20, allow_negative_numbers = true)]
        rate: i64,
    }

    fn flags(args: &[&str]) -> Result<Flags, clap::Error> {
        parse_from(["program"].iter().chain(args).map(OsString::from))
    }

    #[rstest]
    #[case::one_dash(&["-port=1"])]
    #[case::two_dashes(&["--port=1"])]
    #[case::separate_value(&["--port", "1"])]
    #[case::one_dash_separate_value(&["-port", "1"])]
    fn accepts_all_flag_forms(#[case] args: &[&str]) {
        assert_eq!(flags(args).unwrap().port, 1);
    }

    #[rstest]
    #[case::bare(&["-enable-metrics"], true)]
    #[case::off(&["-enable-metrics=false"], false)]
    #[case::letter(&["--enable-metrics=F"], false)]
    fn parses_boolean_values(#[case] args: &[&str], #[case] expected: bool) {
        assert_eq!(flags(args).unwrap().enable_metrics, expected);
    }

    #[rstest]
    #[case(&[], false)]
    #[case(&["--log-as-json"], true)]
    #[case(&["-log-as-json=1"], true)]
    fn boolean_flags_default_to_false(#[case] args: &[&str], #[case] on: bool) {
        assert_eq!(flags(args).unwrap().log_as_json, on);
    }

    #[rstest]
    #[case::separate_value(&["-rate", "-10"])]
    #[case::inline_value(&["-rate=-10"])]
    fn accepts_negative_number_as_value(#[case] args: &[&str]) {
        assert_eq!(flags(args).unwrap().rate, -10);
    }

    #[test]
    fn parses_durations() {
        assert_eq!(
            flags(&["-timeout=2m30s"]).unwrap().timeout,
            GoDuration::from_secs(150)
        );
    }

    #[test]
    fn rejects_unknown_flags_with_exit_code_2() {
        assert_eq!(flags(&["-nonsense"]).unwrap_err().exit_code(), 2);
    }

    #[test]
    fn last_value_of_repeated_flag_wins() {
        let args = ["program", "--port=1", "-port=2"].map(OsString::from);
        assert_eq!(parse_from::<Flags>(args).unwrap().port, 2);
    }
}
