//! Prints each figure as soon as it is known.

use std::{fmt::Display, time::Duration};

use trilby_test_process::summary;

use super::figures::Figures;

const TABLE: &str = "figures";

/// Starts the Markdown table that has all figures of a run.
pub(super) fn header() {
    summary::table(TABLE, "| Measure | Result |\n|---|---|");
}

/// Starts a group of figures.
pub(super) fn heading(title: impl Display) {
    summary::table(TABLE, format!("| **{title}** | |"));
}

pub(super) fn figure(name: &str, value: impl Display) {
    summary::table(TABLE, format!("| {name} | {value} |"));
}

/// Prints a duration. `None` means that the event did not happen.
pub(super) fn time(name: &str, time: impl Into<Option<Duration>>) {
    figure(name, seconds(time.into()));
}

/// Prints the median, the 99th percentile and the maximum of the delays.
pub(super) fn percentiles(name: &str, figures: &Figures) {
    let [median, p99, max] = [50, 99, 100].map(|percentile| seconds(figures.delay(percentile)));
    figure(name, format!("p50 {median}, p99 {p99}, max {max}"));
}

/// Prints the delays and the longest gap.
pub(super) fn delays(period: &str, figures: &Figures) {
    percentiles(&format!("delay of jobs {period}"), figures);
    let name = format!("longest gap of a one-second job {period}");
    if figures.open_gap > figures.longest_gap {
        figure(
            &name,
            format!("more than {}", seconds(Some(figures.open_gap))),
        );
    } else {
        time(&name, figures.longest_gap);
    }
}

/// Prints the delays, the losses and the repeats during a failure.
pub(super) fn losses(figures: &Figures) {
    delays("meanwhile", figures);
    let lost = format!("{} of {}", figures.lost_jobs, figures.acknowledged);
    figure("acknowledged jobs lost", lost);
    figure("ticks of one-second jobs lost", figures.lost_ticks);
    figure("repeated deliveries", figures.repeats);
}

/// Reports the main figures of a step as a part of the run's result.
pub(super) fn outcome(step: &str, figures: &Figures) {
    let gap = figures.longest_gap.as_secs_f64();
    let lost = figures.lost_jobs + figures.lost_ticks;
    summary::outcome(format!("{step}: longest gap {gap:.1} s, {lost} lost."));
}

/// Prints how long after the start of the period, `since`, jobs fired again.
pub(super) fn resumption(event: &str, since: Duration, figures: &Figures) {
    let elapsed = |time: Option<Duration>| time.map(|time| time.saturating_sub(since));
    let name = format!("from {event} until a new job fired");
    time(&name, elapsed(figures.first_new_job));
    let name = format!("from {event} until all one-second jobs fired");
    time(&name, elapsed(figures.all_fired));
}

fn seconds(time: Option<Duration>) -> String {
    time.map_or_else(
        || "never".to_owned(),
        |time| format!("{:.3} s", time.as_secs_f64()),
    )
}
