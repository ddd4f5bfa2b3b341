//! Progress bars. They are drawn on standard error, and only if it is a terminal.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// Returns a bar that disappears when it is dropped.
pub(crate) fn bar(step: &str, total: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("{msg} {bar:30} {percent}%, {elapsed}");
    ProgressBar::new(total)
        .with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        .with_message(step.to_owned())
        .with_finish(ProgressFinish::AndClear)
}

/// Moves a bar whose total may be an estimate, or 0 if it is unknown.
pub(crate) fn advance(bar: &ProgressBar, done: u64, total: u64) {
    match total {
        0 => bar.unset_length(),
        _ => bar.set_length(total.max(done)),
    }
    bar.set_position(done);
}
