//! Prints results as text or JSON.

use std::io::{self, Write};

use anyhow::Result;
use serde::Serialize;
use trilby_cli_support::ignore_closed_pipe;

use crate::flags::{Flags, Output};

/// Prints `value` or `text`, depending on the output format. Returns exit code 0.
pub(crate) fn print(flags: &Flags, value: &impl Serialize, text: &str) -> Result<u8> {
    let printed = match flags.output {
        Output::Text => text.to_owned(),
        Output::Json => serde_json::to_string_pretty(value)? + "\n",
    };
    ignore_closed_pipe(io::stdout().write_all(printed.as_bytes()))
}
