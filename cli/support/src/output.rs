//! Prints results as text or JSON.

use std::io::{self, Write};

use anyhow::Result;
use serde::Serialize;

use crate::exit::ignore_closed_pipe;

/// The values of the flag `--output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[expect(missing_docs, reason = "doc comments would appear in the help")]
pub enum Output {
    Text,
    Json,
}

// === impl Output ===

impl Output {
    /// Prints `value` as JSON, or prints `text`. Returns exit code 0.
    ///
    /// # Errors
    /// Fails if standard output cannot be written.
    pub fn print(self, value: &impl Serialize, text: &str) -> Result<u8> {
        let printed = match self {
            Self::Text => text.to_owned(),
            Self::Json => serde_json::to_string_pretty(value)? + "\n",
        };
        ignore_closed_pipe(io::stdout().write_all(printed.as_bytes()))
    }
}
