//! Lints for Resiliency resources.
//!
//! daprd stops loading a Resiliency at the first error. It loads the targets last and in no
//! particular order, so an error can leave any target without a policy.

use std::ops::RangeInclusive;

use serde_json::Value;
use trilby_config::GoDuration;

use super::expression::{self, ExpressionError};
use super::problem::Problems;
use super::values::{map, text};

const EFFECT: &str =
    "daprd stops loading the Resiliency at this error, so some or all of its targets get no policy";

/// Counters that a circuit breaker's `trip` expression can use (Dapr: `pkg/resiliency/breaker`).
const COUNTERS: [&str; 5] = [
    "requests",
    "totalSuccesses",
    "totalFailures",
    "consecutiveSuccesses",
    "consecutiveFailures",
];

pub(super) fn check(spec: &Value, found: &mut Problems) {
    let policies = &spec["policies"];
    for (name, value) in map(&policies["timeouts"]) {
        duration(format!("spec.policies.timeouts.{name}"), value, found);
    }
    for (name, retry) in map(&policies["retries"]) {
        let field = format!("spec.policies.retries.{name}");
        check_retry(&field, retry, found);
        check_built_in(&field, name, retry, found);
    }
    for (name, breaker) in map(&policies["circuitBreakers"]) {
        for part in ["interval", "timeout"] {
            let field = format!("spec.policies.circuitBreakers.{name}.{part}");
            duration(field, &breaker[part], found);
        }
        if let Some(trip) = text(&breaker["trip"]) {
            let field = format!("spec.policies.circuitBreakers.{name}.trip");
            check_trip(field, trip, found);
        }
    }
    for (name, target) in map(&spec["targets"]["apps"]) {
        check_cache(&format!("spec.targets.apps.{name}"), target, found);
    }
    for (name, target) in map(&spec["targets"]["actors"]) {
        let field = format!("spec.targets.actors.{name}");
        check_cache(&field, target, found);
        check_scope(&field, target, found);
    }
}

fn check_trip(field: String, trip: &str, found: &mut Problems) {
    match expression::check(trip, &COUNTERS) {
        Some(ExpressionError::Syntax(text)) => found.ignored(field, format!("{text}; {EFFECT}")),
        Some(ExpressionError::Function(text)) => found.fails(field, text),
        Some(ExpressionError::Variable(text)) => {
            found.ignored(field, format!("{text}; the circuit breaker never opens"));
        }
        None => {}
    }
}

fn check_retry(field: &str, retry: &Value, found: &mut Problems) {
    if let Some(policy) = text(&retry["policy"])
        && !["constant", "exponential"].contains(&policy.to_lowercase().as_str())
    {
        let text = format!("{policy:?} must be constant or exponential; {EFFECT}");
        found.ignored(format!("{field}.policy"), text);
    }
    for part in ["duration", "maxInterval"] {
        duration(format!("{field}.{part}"), &retry[part], found);
    }
    for (part, codes) in [("httpStatusCodes", 100..=599), ("gRPCStatusCodes", 0..=16)] {
        if let Some(text) = text(&retry["matching"][part])
            && !are_codes(text, &codes)
        {
            let (first, last) = codes.into_inner();
            let text = format!(
                "{text:?} must be status codes from {first} to {last}, such as {first},{}-{last}; \
                 {EFFECT}",
                first + 1
            );
            found.ignored(format!("{field}.matching.{part}"), text);
        }
    }
}

/// Checks a retry policy that overrides one of daprd's own policies.
fn check_built_in(field: &str, name: &str, retry: &Value, found: &mut Problems) {
    let is_below_minimum = retry["maxRetries"].as_i64().is_some_and(|max| max < 3);
    match name.strip_prefix("DaprBuiltIn") {
        Some("ActorNotFoundRetries") => {
            found.ignored(field, "cannot be overridden; remove the policy");
        }
        Some(
            "ServiceRetries" | "ActorRetries" | "ActorReminderRetries" | "InitializationRetries",
        ) if is_below_minimum => {
            let text = "must be at least 3 in a built-in policy; daprd retries 3 times";
            found.ignored(format!("{field}.maxRetries"), text);
        }
        _ => {}
    }
}

/// Returns true if `text` is a comma-separated list of status codes and code ranges. All codes must
/// be within `valid`, and the list must not contain spaces.
fn are_codes(text: &str, valid: &RangeInclusive<u16>) -> bool {
    let code = |text: &str| text.parse().ok().filter(|code| valid.contains(code));
    text.split(',').filter(|part| !part.is_empty()).all(|part| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        code(first).is_some_and(|first| code(last).is_some_and(|last| first <= last))
    })
}

fn check_cache(field: &str, target: &Value, found: &mut Problems) {
    let size = target["circuitBreakerCacheSize"].as_i64();
    if size.is_some_and(|size| size < 0) {
        let text = format!("must not be negative; {EFFECT}");
        found.ignored(format!("{field}.circuitBreakerCacheSize"), text);
    }
}

fn check_scope(field: &str, target: &Value, found: &mut Problems) {
    let scope = target["circuitBreakerScope"].as_str().unwrap_or_default();
    let has_breaker = text(&target["circuitBreaker"]).is_some();
    if has_breaker && !["type", "id", "both"].contains(&scope) {
        let text = format!("{scope:?} must be type, id or both; {EFFECT}");
        found.ignored(format!("{field}.circuitBreakerScope"), text);
    }
}

/// Reports a problem if `value` is neither a Go duration nor an integer. daprd reads an integer as
/// milliseconds.
fn duration(field: String, value: &Value, found: &mut Problems) {
    if let Some(text) = text(value)
        && text.parse::<i64>().is_err()
        && text.parse::<GoDuration>().is_err()
    {
        let text = format!(
            "{text:?} is not a valid duration (use a value such as 30s or 500ms); {EFFECT}"
        );
        found.ignored(field, text);
    }
}
