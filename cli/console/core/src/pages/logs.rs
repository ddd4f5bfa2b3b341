//! The Logs tab of an app: the merged logs of all its containers.

use super::runtime::pod_errors;
use crate::app::Name;
use crate::content::{Cell, Content, FilterField, Part, Table, Tone};
use crate::format::truncate;
use crate::{LogRequest, Permission, PodEndpoint, PodResponse, Query, View};

/// Maximum number of log lines on the page. More lines make browsers slow.
const MAX_LINES: usize = 500;
/// Maximum number of characters shown per log line.
const MAX_LINE_LEN: usize = 4096;

/// Builds the table of recent log lines of all containers. The newest line comes first, so that it
/// is visible without scrolling.
pub(crate) fn logs(
    view: View<'_>,
    (namespace, _): Name<'_>,
    query: &Query,
    responses: &[PodResponse],
) -> Vec<Part> {
    if !view.allows(Permission::Logs, namespace) {
        let text = format!(
            "You do not have permission to view logs in namespace {namespace}. Viewing logs \
                 requires permission to get pods/log."
        );
        return vec![Part::Note(Tone::Warning, text)];
    }
    let mut errors = responses
        .iter()
        .filter_map(|response| response.text.as_ref().err());
    if errors.any(|error| error.contains(r#"cannot get resource "pods/log""#)) {
        let text = format!(
            "The console does not have permission to get pods/log. Set logs.enabled=true in the \
             dapr-dashboard Helm chart, or run: kubectl -n {namespace} logs --all-containers POD"
        );
        return vec![Part::Note(Tone::Warning, text)];
    }
    let container = query.get("container");
    let mut lines = Vec::new();
    for response in responses {
        let PodEndpoint::Log(log) = &response.request.endpoint else {
            continue;
        };
        let text = response.text.as_deref().unwrap_or_default();
        let name = &log.container;
        let found = text.lines().filter(|line| log.selects(line));
        // Each line starts with a timestamp that sorts lexicographically.
        let found = found.filter_map(|line| line.split_once(' '));
        if container.is_empty() || container == name {
            lines.extend(found.map(|(time, text)| (time, &*response.request.pod, name, text)));
        }
    }
    lines.sort_unstable_by(|a, b| b.cmp(a));
    let rows = lines
        .iter()
        .take(MAX_LINES)
        .map(|(time, pod, container, text)| {
            // Show the time of day in UTC, as logged, without fractional seconds.
            let time = time.get(11..19).unwrap_or(time);
            vec![
                Cell::code(time),
                Cell::of(pod),
                Cell::of(container),
                Cell::code(truncate(text, MAX_LINE_LEN)),
            ]
        });
    let table = Table::new(
        "Recent logs",
        &["Time (UTC)", "Pod", "Container", "Line"],
        "No log lines found.",
        rows,
    );
    let mut parts = pod_errors(view, responses);
    let text = format!(
        "This page shows up to {MAX_LINES} lines, from the last {} lines of each container. A \
         search covers the last {} lines of each container.",
        LogRequest::RECENT_LINES,
        LogRequest::SEARCHED_LINES
    );
    parts.extend([Part::Note(Tone::Muted, text), Part::Table(table)]);
    parts
}

/// Adds the search box and the container filter to the page.
pub(crate) fn with_filter(mut content: Content, responses: &[PodResponse]) -> Content {
    let names = responses
        .iter()
        .filter_map(|response| match &response.request.endpoint {
            PodEndpoint::Log(log) => Some(log.container.clone()),
            _ => None,
        });
    let names: std::collections::BTreeSet<String> = names.collect();
    content.filter = vec![
        FilterField::text("q", "Search"),
        FilterField::choice(
            "container",
            "Container",
            "All",
            names.iter().map(|name| &**name),
        ),
    ];
    content
}
