//! Renders the parts of a page.

use maud::{Markup, html};
use trilby_check_core::Finding;

use super::table::{table, value};
use crate::Query;
use crate::content::chart::{Charts, MEASURES};
use crate::content::{Content, Part, key};

/// Maximum number of objects that are listed per finding reason. The details page of a reason lists
/// all objects.
const MAX_OBJECTS_PER_REASON: usize = 5;

pub(super) fn parts(root: &str, content: &Content, query: &Query) -> Markup {
    let limit = if content.lists_all_objects {
        usize::MAX
    } else {
        MAX_OBJECTS_PER_REASON
    };
    html! { @for one in &content.parts { (part(root, one, query, limit)) } }
}

fn part(root: &str, one: &Part, query: &Query, limit: usize) -> Markup {
    html! {
        @match one {
            Part::Findings(findings) => {
                @for group in findings.chunk_by(|a, b| kind(&a.0) == kind(&b.0)) {
                    (finding(root, group, limit))
                }
            }
            Part::Summary(values) => {
                dl .summary { @for (name, cell) in values { div { dt { (name) } dd { (value(root, cell)) } } } }
            }
            Part::Table(data) => { (table(root, data, query)) }
            Part::Note(tone, text) => { p .note .(tone.class()) { (text) } }
            Part::Verdict(tone, text) => { p .verdict .(tone.class()) { (text) } }
            Part::Text(name, text) => { h2 { (name) } pre tabindex="0" { (text) } }
            Part::Charts(data) => { (charts(root, data, query)) }
            Part::Graph(data) => {
                trilby-graph #graph data-picture=(data) hx-morph-skip-children role="group" aria-label="Call graph" tabindex="0" {}
            }
            Part::Buttons(links) => { p .buttons { @for link in links { (value(root, link)) } } }
            Part::Fold(name, parts) => {
                details .fold #{ "fold-" (key(name)) } {
                    summary { (name) }
                    @for inner in parts { (part(root, inner, query, limit)) }
                }
            }
        }
    }
}

fn charts(root: &str, charts: &Charts, query: &Query) -> Markup {
    html! {
        div #charts {
            div .cards {
                @for measure in MEASURES {
                    @let (latest, remark) = charts.latest(measure);
                    figure {
                        figcaption { (measure.name) strong { (latest) @if let Some(remark) = remark { " " small { (remark) } } } }
                        trilby-chart .(key(measure.name)) data-picture=(charts.series(measure)) hx-morph-skip-children
                            role="img" aria-label={ (measure.name) " over time. The History table has the values." } {}
                    }
                }
            }
            details .fold { summary { "Show the charts as a table" } (table(root, &charts.table(), query)) }
        }
    }
}

fn kind(finding: &Finding) -> impl PartialEq + use<> {
    (finding.severity, finding.reason)
}

/// Renders the findings that share one reason. If they all have the same remedy, the remedy is
/// shown only once.
fn finding(root: &str, group: &[(Finding, Option<String>)], limit: usize) -> Markup {
    let first = &group[0].0;
    let is_shared = group
        .iter()
        .all(|(finding, _)| finding.remedy == first.remedy);
    let severity = first.severity.name();
    let name = first.reason.name();
    let page = format!("{root}findings/{name}");
    html! {
        section .finding .(severity) {
            h2 { span .severity { (severity) } " " a href=(page) { (name) } }
            p .meaning {
                (prose(first.reason.meaning())) ". "
                a href=(first.reason.documentation_url()) rel="external noreferrer" { "Documentation" }
            }
            ul {
                @for (finding, link) in group.iter().take(limit) {
                    li {
                        @if let Some(link) = link { a href={ (root) (link) } { (finding.object) } }
                        @else { strong { (finding.object) } }
                        ": " (finding.message)
                        @if !is_shared { p .remedy { (prose(&finding.remedy)) } }
                    }
                }
            }
            @if group.len() > limit { p { a href=(page) { "Show " (group.len() - limit) " more" } } }
            @if is_shared { p .remedy { (prose(&first.remedy)) } }
        }
    }
}

/// Renders text and formats its commands as code. Two things count as a command: text in backticks,
/// and a `kubectl` command at the start of the text.
fn prose(text: &str) -> Markup {
    if let Some(command) = text.strip_prefix("kubectl ") {
        let (command, rest) = command.split_once(", ").unwrap_or((command, ""));
        return html! { code { "kubectl " (command) } @if !rest.is_empty() { ", " (rest) } };
    }
    html! {
        @for (number, part) in text.split('`').enumerate() {
            @if number % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}
