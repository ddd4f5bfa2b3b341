//! Command lines as Go programs take them.
//!
//! Dapr's binaries, its chart and its test harness write `-port=1`, `--port=1` and `--port 1`
//! for the same thing. Clap knows the last two; [`normalise`] turns the first into the second.
//! A flag of type `bool` may have a value, as in `--enable-metrics=false`. Of a flag that is given
//! twice the last value counts.

use std::ffi::OsString;

use clap::{Arg, ArgAction, Command, Parser};

/// Parses the command line of this process.
///
/// A wrong flag prints the usage on stderr and ends the process with exit code 2, `--help` with
/// 0, both before anything was opened, as Go programs do.
pub fn parse<T: Parser>() -> T {
    parse_from(std::env::args_os()).unwrap_or_else(|error| error.exit())
}

/// Parses `args`, the program's name first.
///
/// # Errors
/// The usage error, or the help text, as clap gives it.
pub fn parse_from<T: Parser>(args: impl IntoIterator<Item = OsString>) -> Result<T, clap::Error> {
    let mut command = with_switches(T::command()).args_override_self(true);
    let matches = command.try_get_matches_from_mut(normalise(args))?;
    T::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

fn with_switches(command: Command) -> Command {
    command.mut_args(switch).mut_subcommands(with_switches)
}

/// Lets a flag that clap takes for "true" when it is there have a value.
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

/// Gives every long flag with one dash its second one; a lone `-x` and a value such as `-10` stay
/// as they are.
pub fn normalise(args: impl IntoIterator<Item = OsString>) -> impl Iterator<Item = OsString> {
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

/// Reads a boolean flag's value in Go's spellings: `1`, `t`, `T`, `true`, `True`, `TRUE`, and
/// their opposites.
///
/// # Errors
/// Any other text.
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
    #[case::apart(&["--port", "1"])]
    #[case::one_dash_apart(&["-port", "1"])]
    fn takes_every_spelling(#[case] args: &[&str]) {
        assert_eq!(flags(args).unwrap().port, 1);
    }

    #[rstest]
    #[case::bare(&["-enable-metrics"], true)]
    #[case::off(&["-enable-metrics=false"], false)]
    #[case::letter(&["--enable-metrics=F"], false)]
    fn takes_booleans(#[case] args: &[&str], #[case] expected: bool) {
        assert_eq!(flags(args).unwrap().enable_metrics, expected);
    }

    #[rstest]
    #[case(&[], false)]
    #[case(&["--log-as-json"], true)]
    #[case(&["-log-as-json=1"], true)]
    fn booleans_are_off_unless_the_flag_says_otherwise(#[case] args: &[&str], #[case] on: bool) {
        assert_eq!(flags(args).unwrap().log_as_json, on);
    }

    #[rstest]
    #[case::apart(&["-rate", "-10"])]
    #[case::in_one(&["-rate=-10"])]
    fn takes_a_negative_number_for_a_value(#[case] args: &[&str]) {
        assert_eq!(flags(args).unwrap().rate, -10);
    }

    #[test]
    fn takes_durations() {
        assert_eq!(
            flags(&["-timeout=2m30s"]).unwrap().timeout,
            GoDuration::from_secs(150)
        );
    }

    #[test]
    fn refuses_unknown_flags_with_exit_code_2() {
        assert_eq!(flags(&["-nonsense"]).unwrap_err().exit_code(), 2);
    }

    #[test]
    fn the_last_value_of_a_flag_counts() {
        let args = ["program", "--port=1", "-port=2"].map(OsString::from);
        assert_eq!(parse_from::<Flags>(args).unwrap().port, 2);
    }
}
