//! Reports as people and programs want them.

mod junit;
mod sarif;
mod text;

use std::io::{self, Write};

use serde_json::json;
use trilby_check_core::{Finding, Report};

use crate::flags::{Flags, Format};

/// Writes all reports to standard output; colours only to a terminal.
pub(crate) fn write(reports: &[Report], wanted: &Flags) -> io::Result<()> {
    let mut output = anstream::stdout().lock();
    match wanted.output {
        Format::Text => text::write(&mut output, reports, wanted),
        Format::Json => writeln!(output, "{:#}", json!({"reports": reports})),
        Format::Sarif => writeln!(output, "{:#}", sarif::render(reports, wanted.shown())),
        Format::Junit => writeln!(output, "{}", junit::render(reports, wanted).into_string()),
    }
}

/// What is wrong, and what to do.
fn sentence(finding: &Finding) -> String {
    let Finding {
        object,
        message,
        remedy,
        ..
    } = finding;
    format!("{object}: {message}; {remedy}")
}
