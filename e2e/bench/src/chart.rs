//! Renders benchmark results as an SVG bar chart. The chart shows only the report rows that have a
//! label in `limits.yaml`.

use maud::{Markup, html};

use crate::{
    figures::{Row, format_value},
    limits::Limit,
};

// All lengths are in pixels.
const WIDTH: usize = 800;
const MARGIN: usize = 16;
const LEGEND_HEIGHT: usize = 44;
const ROW_HEIGHT: usize = 46;
const BAR_HEIGHT: usize = 16;
const BAR_START: f64 = 350.0;
const MAX_BAR_LENGTH: f64 = 340.0;
/// The name and the color of each series.
const SERIES: [(&str, &str); 2] = [("Trilby", "#0b7285"), ("Dapr", "#adb5bd")];

/// Renders one pair of bars per row. Each pair has its own scale, which starts at zero.
pub(crate) fn render(limits: &[Limit], rows: &[Row]) -> String {
    let labeled = limits
        .iter()
        .filter_map(|limit| limit.label.as_deref().zip(limit.row(rows)));
    let labeled: Vec<_> = labeled.collect();
    let height = LEGEND_HEIGHT + labeled.len() * ROW_HEIGHT;
    let chart = html! {
        svg xmlns="http://www.w3.org/2000/svg" viewBox={"0 0 " (WIDTH) " " (height)} width=(WIDTH)
            role="img" font-family="sans-serif" font-size="13" fill="#212529" {
            title { "Trilby and Dapr, measured in the same run" }
            rect width="100%" height="100%" fill="#ffffff" {}
            (legend())
            @for (index, (label, row)) in labeled.into_iter().enumerate() {
                (pair(label, row, LEGEND_HEIGHT + index * ROW_HEIGHT))
            }
        }
    };
    chart.into_string() + "\n"
}

fn legend() -> Markup {
    html! {
        @for (x, (name, color)) in [BAR_START, BAR_START + 90.0].into_iter().zip(SERIES) {
            rect x=(x) y=(MARGIN) width="12" height="12" fill=(color) {}
            text x=(x + 18.0) y=(MARGIN + 11) { (name) }
        }
    }
}

fn pair(label: &str, row: &Row, top: usize) -> Markup {
    let scale = MAX_BAR_LENGTH / row.trilby.max(row.dapr);
    let bars = [(top, row.trilby), (top + BAR_HEIGHT + 1, row.dapr)];
    html! {
        text x=(MARGIN) y=(top + 13) font-weight="bold" { (label) }
        text x=(MARGIN) y=(top + 29) fill="#495057" font-size="12" {
            @if row.is_rate() { "higher is better" } @else { "lower is better" }
        }
        @for ((y, value), (_, color)) in bars.into_iter().zip(SERIES) {
            @let length = (value * scale).round();
            rect x=(BAR_START) y=(y) width=(length) height=(BAR_HEIGHT) fill=(color) {}
            text x=(BAR_START + length + 6.0) y=(y + 13) { (format_value(value)) " " (row.unit) }
        }
    }
}
