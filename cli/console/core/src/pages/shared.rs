//! The Shared instances page. A shared instance is a daprd that serves several pods of an app.
//! These pods are called bound pods.

use serde_json::Value;
use trilby_check_core::Instance;

use crate::app::App;
use crate::content::{Cell, Content, Table, Tone};
use crate::listing::listing;
use crate::{Query, View, app};

const COLUMNS: &[&str] = &[
    "App",
    "Namespace",
    "State",
    "Ready",
    "Bound pods",
    "Workloads",
    "Strategy",
    "Cause",
];

pub(crate) fn shared(view: View<'_>, query: &Query) -> Content {
    let apps = view.all_app_details();
    let rows = view.shared_instances().map(|(key, object)| {
        let spec = &object["spec"];
        let status = &object["status"];
        let instance = Instance::new(key, object);
        let (namespace, id) = instance.app();
        let app = apps.get(&(namespace, id));
        let (state, tone, cause) = state(status, app);
        let workloads = instance.workloads().map(|name| name.replace('/', " "));
        let number = |field: &str| status[field].as_i64().unwrap_or_default();
        let ready = [number("readyInstances"), number("desiredInstances")];
        vec![
            Cell::of(id).link(app.map(|_| app::path(namespace, id))),
            Cell::of(&key.namespace),
            Cell::of(state).tone(tone),
            Cell::of(ready.map(|count| count.to_string()).join("/")),
            Cell::number(number("boundPods")),
            Cell::of(workloads.collect::<Vec<_>>().join(", ")),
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
fn state<'a>(status: &'a Value, app: Option<&App<'_>>) -> (&'static str, Tone, &'a str) {
    let conditions = || status["conditions"].as_array().into_iter().flatten();
    let find = |name: &str, value: &str| {
        let condition = conditions()
            .find(|condition| condition["type"] == name && condition["status"] == value);
        condition.map(|condition| condition["message"].as_str().unwrap_or_default())
    };
    let problems = [
        ("Conflict", "True", "Conflict", Tone::Critical),
        ("Ready", "False", "Not ready", Tone::Critical),
    ];
    let found = problems
        .into_iter()
        .find_map(|(name, value, state, tone)| Some((state, tone, find(name, value)?)));
    // The condition `AppReady` would advise to start an app that is running.
    let is_unused = |app: &App<'_>| app.bound_pods() == 0 && !app.workloads_to_restart().is_empty();
    let cause = "the app's pods still have sidecars; restart its workloads to move them";
    let unused = app
        .is_some_and(is_unused)
        .then_some(("Unused", Tone::Muted, cause));
    let is_at_zero =
        |app: &App<'_>| !app.workloads.is_empty() && app.pods.is_empty() && app.desired_pods == 0;
    let at_zero = app.is_some_and(is_at_zero).then_some((
        "No pods",
        Tone::Muted,
        "the app is scaled to zero",
    ));
    let unready = || Some(("App not ready", Tone::Warning, find("AppReady", "False")?));
    let fallback = match conditions().next() {
        Some(_) => ("OK", Tone::Good, ""),
        None => ("Unknown", Tone::Muted, "not reconciled yet"),
    };
    found
        .or(unused)
        .or(at_zero)
        .or_else(unready)
        .unwrap_or(fallback)
}
