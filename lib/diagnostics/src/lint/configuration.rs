//! Lints for Configurations. A sidecar exits if it cannot load its Configuration.

use std::collections::BTreeSet;

use serde_json::Value;
use trilby_config::GoDuration;

use super::problem::Problems;
use super::values::{list, map, text, url_problem};

pub(super) fn check(spec: &Value, found: &mut Problems) {
    check_secret_scopes(&spec["secrets"]["scopes"], found);
    check_access(&spec["accessControl"], found);
    check_tracing(&spec["tracing"], found);
    for name in ["workloadCertTTL", "allowedClockSkew"] {
        let field = format!("spec.mtls.{name}");
        found.duration(field, &spec["mtls"][name], "daprd uses the default");
    }
    for (name, value) in map(&spec["workflow"]["stateRetentionPolicy"]) {
        if let Some(value) = text(value)
            && value.parse::<GoDuration>().is_err()
        {
            let text = format!("{value:?} is not a valid duration; use a value such as 1h30m");
            found.fails(format!("spec.workflow.stateRetentionPolicy.{name}"), text);
        }
    }
}

fn check_secret_scopes(scopes: &Value, found: &mut Problems) {
    let mut stores = BTreeSet::new();
    for (index, scope) in list(scopes) {
        let field = format!("spec.secrets.scopes[{index}]");
        let store = scope["storeName"].as_str().unwrap_or_default();
        if !stores.insert(store) {
            let text = format!("{store:?} is listed twice; merge the entries");
            found.fails(format!("{field}.storeName"), text);
        }
        if let Some(access) = text(&scope["defaultAccess"])
            && !is_action(access)
        {
            let text = format!("{access:?} must be allow or deny");
            found.fails(format!("{field}.defaultAccess"), text);
        }
    }
}

fn check_access(access: &Value, found: &mut Problems) {
    check_action(
        "spec.accessControl.defaultAction",
        &access["defaultAction"],
        found,
    );
    for (index, policy) in list(&access["policies"]) {
        let field = format!("spec.accessControl.policies[{index}]");
        check_action(
            &format!("{field}.defaultAction"),
            &policy["defaultAction"],
            found,
        );
        for (index, operation) in list(&policy["operations"]) {
            let field = format!("{field}.operations[{index}].action");
            check_action(&field, &operation["action"], found);
        }
        for name in ["appId", "trustDomain", "namespace"] {
            if text(&policy[name]).is_none() {
                let text = "is missing; set it to identify the callers that the policy applies to";
                found.fails(format!("{field}.{name}"), text);
            }
        }
    }
}

fn check_tracing(tracing: &Value, found: &mut Problems) {
    if let Some(rate) = text(&tracing["samplingRate"]) {
        let number = rate.parse::<f64>();
        if !number.is_ok_and(|number| (0.0..=1.0).contains(&number)) {
            let text = format!("{rate:?} must be a number from 0 to 1");
            found.ignored("spec.tracing.samplingRate", text);
        }
    }
    if let Some(text) = text(&tracing["zipkin"]["endpointAddress"]).and_then(url_problem) {
        found.fails("spec.tracing.zipkin.endpointAddress", text);
    }
    let otel = &tracing["otel"];
    if let Some(protocol) = text(&otel["protocol"])
        && text(&otel["endpointAddress"]).is_some()
        && !["http", "grpc"].contains(&protocol)
    {
        let text = format!("{protocol:?} must be http or grpc");
        found.fails("spec.tracing.otel.protocol", text);
    }
    for (index, header) in list(&otel["headers"]) {
        let reference = &header["secretKeyRef"];
        if text(&reference["name"]).is_some() && text(&reference["key"]).is_none() {
            let field = format!("spec.tracing.otel.headers[{index}].secretKeyRef.key");
            found.fails(
                field,
                "is missing; for tracing headers, the key does not default to the Secret's name",
            );
        }
    }
}

fn is_action(text: &str) -> bool {
    ["allow", "deny"]
        .iter()
        .any(|action| text.eq_ignore_ascii_case(action))
}

/// Checks an access control action. daprd treats every value other than `allow` as `deny` (Dapr:
/// `pkg/acl`).
fn check_action(field: &str, value: &Value, found: &mut Problems) {
    if let Some(text) = text(value)
        && !is_action(text)
    {
        found.ignored(
            field,
            format!("{text:?} must be allow or deny; daprd treats it as deny"),
        );
    }
}
