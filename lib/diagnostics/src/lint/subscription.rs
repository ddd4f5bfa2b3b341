//! Lints for Subscriptions.

use serde_json::Value;

use super::expression::{self, ExpressionError};
use super::problem::Problems;
use super::values::{list, text};

pub(super) fn check(spec: &Value, found: &mut Problems) {
    for name in ["pubsubname", "topic"] {
        if text(&spec[name]).is_none() {
            found.ignored(format!("spec.{name}"), "is empty, so nothing is delivered");
        }
    }
    let routes = &spec["routes"];
    let rules: Vec<_> = list(&routes["rules"]).collect();
    // `v1alpha1` has a single `route` instead of `routes`.
    if rules.is_empty() && text(&routes["default"]).or(text(&spec["route"])).is_none() {
        let text = "has neither a default nor rules, so nothing is delivered; set routes.default";
        found.ignored("spec.routes", text);
    }
    for (index, rule) in &rules {
        if text(&rule["path"]).is_none() {
            let field = format!("spec.routes.rules[{index}].path");
            found.ignored(
                field,
                "is empty; set it to the path of the app that should receive the events",
            );
        }
        let field = format!("spec.routes.rules[{index}].match");
        let rest = rules.len() - index - 1;
        let condition = rule["match"].as_str().unwrap_or_default().trim();
        if !condition.is_empty() {
            check_condition(field, condition, found);
        } else if rest > 0 {
            let text = format!("matches every event, so the {rest} rules after it are never used");
            found.ignored(field, text);
        }
    }
}

fn check_condition(field: String, condition: &str, found: &mut Problems) {
    match expression::check(condition, &["event"]) {
        Some(ExpressionError::Syntax(text) | ExpressionError::Function(text)) => {
            found.fails(field, text);
        }
        Some(ExpressionError::Variable(text)) => {
            let text = format!("{text}; events that reach this rule are not delivered");
            found.ignored(field, text);
        }
        None => {}
    }
}
