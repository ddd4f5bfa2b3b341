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
    let count = count_limits(workflow);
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

/// Returns the number of concurrency limits that daprd passes to the scheduler.
fn count_limits(workflow: &Value) -> usize {
    let global = GLOBAL_LIMITS.map(|name| &workflow[name]);
    let named = NAMED_LIMITS.into_iter().flat_map(|group| {
        let limits = list(&workflow[group]).filter(|(_, limit)| limit["name"].is_string());
        limits.map(|(_, limit)| &limit["maxConcurrent"])
    });
    let limits = global.into_iter().chain(named).filter_map(Value::as_u64);
    limits.filter(|limit| *limit > 0).count()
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
