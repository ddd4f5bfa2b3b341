//! Writes reports as text, JSON, SARIF or `JUnit` XML.

mod junit;
mod moves;
mod sarif;
mod text;

use std::io::{self, Write};

use serde_json::json;
use trilby_check_core::{Finding, Report};

use crate::flags::{Flags, Format};

/// Writes all reports to standard output. Colors are used only on a terminal.
pub(crate) fn write(reports: &[Report], flags: &Flags) -> io::Result<()> {
    // Standard output would make a system call for each line.
    let mut output = Vec::new();
    match flags.output {
        Format::Text => text::write(&mut output, reports, flags),
        Format::Json => writeln!(output, "{:#}", json!({"reports": reports})),
        Format::Sarif => writeln!(output, "{:#}", sarif::render(reports, flags.shown())),
        Format::Junit => writeln!(output, "{}", junit::render(reports, flags).into_string()),
    }?;
    anstream::stdout().write_all(&output)
}

/// Formats a finding as one line with its object, message and remedy.
fn format_finding(finding: &Finding) -> String {
    let Finding {
        object,
        message,
        remedy,
        ..
    } = finding;
    format!("{object}: {message}; {remedy}")
}
