//! Lints for `spec.workflow` of a Configuration.

use std::collections::BTreeSet;

use serde_json::Value;

use super::problem::Problems;
use super::values::{list, map, text};

/// Maximum number of concurrency limits that the scheduler accepts from one sidecar
/// (`scheduler/core/src/streams/subscription.rs`).
const MAX_LIMITS: usize = 1_000;

const GLOBAL_LIMITS: [&str; 2] = [
    "globalMaxConcurrentWorkflowInvocations",
    "globalMaxConcurrentActivityInvocations",
];
const NAMED_LIMITS: [&str; 2] = ["workflowConcurrencyLimits", "activityConcurrencyLimits"];

pub(super) fn check(workflow: &Value, found: &mut Problems) {
    for (name, value) in map(&workflow["stateRetentionPolicy"]) {
        found.typed_duration(format!("spec.workflow.stateRetentionPolicy.{name}"), value);
    }
    let count = scheduler_limits(workflow).count();
    if count > MAX_LIMITS {
        let text = format!(
            "has {count} concurrency limits, so the scheduler sends no jobs, reminders or workflows \
             to the app; use at most {MAX_LIMITS}"
        );
        found.ignored("spec.workflow", text);
    }
    for group in NAMED_LIMITS {
        check_named_limits(group, &workflow[group], found);
    }
}

/// Returns the field path and the value of each concurrency limit that daprd passes to the
/// scheduler. `workflow` is `spec.workflow` of a Configuration.
pub fn scheduler_limits(workflow: &Value) -> impl Iterator<Item = (String, u64)> {
    let global = GLOBAL_LIMITS.map(|name| (format!("spec.workflow.{name}"), &workflow[name]));
    let named = NAMED_LIMITS.into_iter().flat_map(move |group| {
        let limits = list(&workflow[group]).filter(|(_, limit)| limit["name"].is_string());
        limits.map(move |(index, limit)| {
            let field = format!("spec.workflow.{group}[{index}].maxConcurrent");
            (field, &limit["maxConcurrent"])
        })
    });
    let limits = global.into_iter().chain(named);
    limits.filter_map(|(field, value)| Some((field, value.as_u64().filter(|value| *value > 0)?)))
}

fn check_named_limits(group: &str, limits: &Value, found: &mut Problems) {
    let mut names = BTreeSet::new();
    for (index, limit) in list(limits) {
        let field = format!("spec.workflow.{group}[{index}]");
        match text(&limit["name"]) {
            None => found.ignored(
                format!("{field}.name"),
                "is missing, so the limit is ignored",
            ),
            Some(name) if !names.insert(name) => {
                let text = format!("{name:?} is listed twice and only one limit applies");
                found.ignored(format!("{field}.name"), text);
            }
            Some(_) => {}
        }
        if limit["maxConcurrent"].as_i64().is_none_or(|max| max < 1) {
            let text = "must be at least 1; daprd ignores this limit";
            found.ignored(format!("{field}.maxConcurrent"), text);
        }
    }
}
