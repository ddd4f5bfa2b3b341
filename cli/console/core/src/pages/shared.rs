//! Do shared instances work, and who uses them?

use serde_json::Value;

use crate::content::{Cell, Content, Table, Tone};
use crate::listing::listing;
use crate::{Query, View, app};

const COLUMNS: &[&str] = &[
    "App",
    "Namespace",
    "State",
    "Ready",
    "Pods that use it",
    "Strategy",
    "Cause",
];

pub(crate) fn shared(view: View<'_>, query: &Query) -> Content {
    let rows = view.shared_instances().map(|(key, instance)| {
        let (spec, status) = (&instance["spec"], &instance["status"]);
        let id = spec["appId"].as_str().unwrap_or(&key.name);
        let (state, tone, cause) = state(status);
        let number = |field: &str| status[field].as_i64().unwrap_or_default();
        let ready = [number("readyInstances"), number("desiredInstances")];
        vec![
            Cell::of(id).link(app::path(&key.namespace, id)),
            Cell::of(&key.namespace),
            Cell::of(state).tone(tone),
            Cell::of(ready.map(|it| it.to_string()).join("/")),
            Cell::number(number("boundPods")),
            Cell::of(spec["strategy"].as_str().unwrap_or("Deployment")),
            Cell::of(cause),
        ]
    });
    let table = Table::new(
        "Shared instances",
        COLUMNS,
        "No app shares a daprd. The annotation trilby.dev/mode does that.",
        rows,
    );
    listing("Shared instances", table, &["Namespace", "State"], query)
}

/// What its conditions come to, and what they say of it.
fn state(status: &Value) -> (&'static str, Tone, &str) {
    let conditions = || status["conditions"].as_array().into_iter().flatten();
    let find = |name: &str, value: &str| {
        let condition = conditions().find(|it| it["type"] == name && it["status"] == value);
        condition.map(|it| it["message"].as_str().unwrap_or_default())
    };
    let bad = [
        ("Conflict", "True", "Conflict", Tone::Critical),
        ("Ready", "False", "Not ready", Tone::Critical),
        ("AppReady", "False", "App not ready", Tone::Warning),
    ];
    let found = bad
        .into_iter()
        .find_map(|(name, value, state, tone)| Some((state, tone, find(name, value)?)));
    let usual = match conditions().next() {
        Some(_) => ("OK", Tone::Good, ""),
        None => ("Unknown", Tone::Muted, "not reconciled yet"),
    };
    found.unwrap_or(usual)
}
