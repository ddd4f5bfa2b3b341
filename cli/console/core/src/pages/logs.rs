//! What do the pods of this app say?

use super::runtime::{pod_errors, truncate};
use crate::app::Name;
use crate::content::{Cell, Choice, Content, Part, Table, Tone};
use crate::{Permission, PodEndpoint, PodResponse, Query, View};

/// More lines than this nobody reads, and browsers get slow.
const LINES: usize = 500;
/// Maximum number of characters that are shown of a line.
const MAX_LINE: usize = 4096;

/// The last lines of all containers, the newest first: so they are in sight.
pub(crate) fn logs(
    view: View<'_>,
    (namespace, _): Name<'_>,
    query: &Query,
    answers: &[PodResponse],
) -> Vec<Part> {
    if !view.allows(Permission::Logs, namespace) {
        let text =
            format!("You may not read logs in {namespace}: that takes the right to get pods/log.");
        return vec![Part::Note(Tone::Warning, text)];
    }
    let mut errors = answers.iter().filter_map(|it| it.text.as_ref().err());
    if errors.any(|it| it.contains(r#"cannot get resource "pods/log""#)) {
        let text = format!(
            "The console itself may not get pods/log. Set logs.enabled=true of the chart dapr-dashboard, or \
             run: kubectl -n {namespace} logs --all-containers POD"
        );
        return vec![Part::Note(Tone::Warning, text)];
    }
    let (wanted, container) = (query.get("q").to_lowercase(), query.get("container"));
    let mut lines = Vec::new();
    for answer in answers {
        let PodEndpoint::Log(name) = &answer.request.endpoint else {
            continue;
        };
        let text = answer.text.as_deref().unwrap_or_default();
        // Each begins with its time, in a form that sorts.
        let split = text.lines().filter_map(|line| line.split_once(' '));
        let found = split.filter(|(_, text)| text.to_lowercase().contains(&wanted));
        let found = found.filter(|_| container.is_empty() || container == name);
        lines.extend(found.map(|(time, text)| (time, &*answer.request.pod, name, text)));
    }
    lines.sort_unstable_by(|a, b| b.cmp(a));
    let rows = lines
        .iter()
        .take(LINES)
        .map(|(time, pod, container, text)| {
            // Without fractions, and as the log has it: UTC.
            let time = time.get(11..19).unwrap_or(time);
            vec![
                Cell::code(time),
                Cell::of(pod),
                Cell::of(container),
                Cell::code(truncate(text, MAX_LINE)),
            ]
        });
    let table = Table::new(
        "Newest lines",
        &["Time (UTC)", "Pod", "Container", "Line"],
        "No line was found.",
        rows,
    );
    let mut parts = pod_errors(view, answers);
    parts.push(Part::Table(table));
    parts
}

/// Fields by which lines are found.
pub(crate) fn with_filter(mut content: Content, answers: &[PodResponse]) -> Content {
    let names = answers.iter().filter_map(|it| match &it.request.endpoint {
        PodEndpoint::Log(name) => Some(name.clone()),
        _ => None,
    });
    let names: std::collections::BTreeSet<String> = names.collect();
    let choice = |name: &str, label: &str, options| Choice {
        name: name.to_owned(),
        label: label.to_owned(),
        options,
    };
    content.filter = vec![
        choice("q", "Search", None),
        choice("container", "Container", Some(names.into_iter().collect())),
    ];
    content
}
