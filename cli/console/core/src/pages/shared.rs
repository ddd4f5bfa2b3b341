//! The Shared instances page. A shared instance is a daprd that serves several pods of an app.
//! These pods are called bound pods.

use serde_json::Value;

use crate::content::{Cell, Content, Table, Tone};
use crate::listing::listing;
use crate::{Query, View, app};

const COLUMNS: &[&str] = &[
    "App",
    "Namespace",
    "State",
    "Ready",
    "Bound pods",
    "Strategy",
    "Cause",
];

pub(crate) fn shared(view: View<'_>, query: &Query) -> Content {
    let rows = view.shared_instances().map(|(key, instance)| {
        let spec = &instance["spec"];
        let status = &instance["status"];
        let id = spec["appId"].as_str().unwrap_or(&key.name);
        let (state, tone, cause) = state(status);
        let number = |field: &str| status[field].as_i64().unwrap_or_default();
        let ready = [number("readyInstances"), number("desiredInstances")];
        vec![
            Cell::of(id).link(app::path(&key.namespace, id)),
            Cell::of(&key.namespace),
            Cell::of(state).tone(tone),
            Cell::of(ready.map(|count| count.to_string()).join("/")),
            Cell::number(number("boundPods")),
            Cell::of(spec["strategy"].as_str().unwrap_or("Deployment")),
            Cell::of(cause),
        ]
    });
    let table = Table::new(
        "Shared instances",
        COLUMNS,
        "No shared instances found. To share a daprd between an app's pods, set the \
         trilby.dev/mode annotation.",
        rows,
    );
    listing("Shared instances", table, &["Namespace", "State"], query)
}

/// Derives the state label, tone and cause of a shared instance from its status conditions.
fn state(status: &Value) -> (&'static str, Tone, &str) {
    let conditions = || status["conditions"].as_array().into_iter().flatten();
    let find = |name: &str, value: &str| {
        let condition = conditions()
            .find(|condition| condition["type"] == name && condition["status"] == value);
        condition.map(|condition| condition["message"].as_str().unwrap_or_default())
    };
    let problems = [
        ("Conflict", "True", "Conflict", Tone::Critical),
        ("Ready", "False", "Not ready", Tone::Critical),
        ("AppReady", "False", "App not ready", Tone::Warning),
    ];
    let found = problems
        .into_iter()
        .find_map(|(name, value, state, tone)| Some((state, tone, find(name, value)?)));
    let fallback = match conditions().next() {
        Some(_) => ("OK", Tone::Good, ""),
        None => ("Unknown", Tone::Muted, "not reconciled yet"),
    };
    found.unwrap_or(fallback)
}
