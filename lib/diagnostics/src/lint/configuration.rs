//! Lints for Configurations. A sidecar exits if it cannot load its Configuration.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_config::GoDuration;

use super::component_types::{Support, support};
use super::problem::Problems;
use super::values::{list, map, nearest, text, url_problem};
use super::{api_rules, workflow};

/// The feature flags of daprd 1.18.
const FEATURES: [&str; 5] = [
    "ActorStateTTL",
    "HotReload",
    "WorkflowHistorySigning",
    "WorkflowsClusteredDeployment",
    "WorkflowsRemoteActivityReminder",
];

/// The name resolution components of daprd 1.18.
const RESOLVERS: &str =
    "aws.cloudmap, consul, hashicorp.consul, kubernetes, mdns, nameformat, sqlite";

/// Name of the secret store that daprd loads on Kubernetes without a Component.
pub const BUILT_IN_STORE: &str = "kubernetes";

/// The values of `httpVerb` that can match a request.
const VERBS: &str = "CONNECT, DELETE, GET, HEAD, OPTIONS, PATCH, POST, PUT, TRACE, *";

/// Effect of an invalid field in `spec.mtls`, which only the control plane evaluates.
const SENTRY_FAILS: &str = "sentry fails to start if this is the control plane's Configuration";

const TRUST_DOMAIN_SYNTAX: &str =
    "use only lowercase letters, digits, dots, dashes and underscores";

pub(super) fn check(spec: &Value, found: &mut Problems) {
    check_secret_scopes(&spec["secrets"]["scopes"], found);
    check_access(&spec["accessControl"], found);
    check_callers(&spec["accessControl"], found);
    api_rules::check(&spec["api"], found);
    check_tracing(&spec["tracing"], found);
    check_mtls(&spec["mtls"], found);
    workflow::check(&spec["workflow"], found);
    check_names(spec, found);
    check_selectors(spec, found);
    for name in ["metric", "metrics"] {
        let mut bounds = list(&spec[name]["latencyDistributionBuckets"]);
        if bounds.any(|(_, bound)| bound.as_i64().is_some_and(i64::is_negative)) {
            let text = "has a negative bound, so daprd exports few or no metrics";
            found.ignored(format!("spec.{name}.latencyDistributionBuckets"), text);
        }
    }
}

fn check_mtls(mtls: &Value, found: &mut Problems) {
    for name in ["workloadCertTTL", "allowedClockSkew"] {
        found.duration(format!("spec.mtls.{name}"), &mtls[name], SENTRY_FAILS);
    }
    let ttl = text(&mtls["workloadCertTTL"]).and_then(|ttl| ttl.parse::<GoDuration>().ok());
    if ttl.is_some_and(|ttl| ttl.as_std().is_none_or(|ttl| ttl.is_zero())) {
        let text = "must be positive, or certificates expire when they are issued";
        found.ignored("spec.mtls.workloadCertTTL", text);
    }
    for (index, validator) in list(&mtls["tokenValidators"]) {
        let mut options = map(&validator["options"]);
        if !options.any(|(name, value)| name.eq_ignore_ascii_case("source") && *value != "") {
            let field = format!("spec.mtls.tokenValidators[{index}].options.source");
            found.ignored(field, format!("is missing, so {SENTRY_FAILS}"));
        }
    }
}

/// Checks the fields that name something which is built into daprd.
fn check_names(spec: &Value, found: &mut Problems) {
    // Other releases have other features, so only a misspelling is reported.
    for (index, feature) in list(&spec["features"]) {
        if let Some(name) = text(&feature["name"])
            && let Some(meant) = nearest(name, FEATURES.into_iter())
            && meant != name
        {
            let text = format!("{name:?} is not a feature of daprd (did you mean {meant}?)");
            found.ignored(format!("spec.features[{index}].name"), text);
        }
    }
    if let Some(name) = text(&spec["nameResolution"]["component"])
        && !is_listed(RESOLVERS, &name.to_lowercase())
    {
        let text = format!(
            "daprd 1.18 has no resolver {name:?}, so service invocation fails; use one of {RESOLVERS}"
        );
        found.ignored("spec.nameResolution.component", text);
    }
    for (index, entry) in list(&spec["components"]["deny"]) {
        if let Some(entry) = text(entry)
            && let Some(remedy) = denial_remedy(entry)
        {
            let text = format!("{entry:?} denies nothing; {remedy}");
            found.ineffective(format!("spec.components.deny[{index}]"), text, true);
        }
    }
}

/// Returns the remedy if an entry of `components.deny` matches no type. A type that resembles no
/// built-in one may be that of a pluggable component.
fn denial_remedy(entry: &str) -> Option<String> {
    if !entry.contains('.') || entry.contains('*') || entry.matches('/').count() > 1 {
        return Some("use a full type such as state.redis or state.redis/v1".to_owned());
    }
    match support(entry.split('/').next()?, "") {
        Support::Unknown(meant) => meant.map(|meant| format!("did you mean {meant}?")),
        _ => None,
    }
}

fn check_selectors(spec: &Value, found: &mut Problems) {
    for pipeline in ["httpPipeline", "appHttpPipeline"] {
        for (index, handler) in list(&spec[pipeline]["handlers"]) {
            if handler["selector"]["fields"][0].is_object() {
                let text = "is ignored, so the middleware applies to every request";
                found.ignored(format!("spec.{pipeline}.handlers[{index}].selector"), text);
            }
        }
    }
}

/// Checks that each access policy can match a caller and its requests.
fn check_callers(access: &Value, found: &mut Problems) {
    let is_open = allows(&access["defaultAction"]) == Some(true);
    let mut callers = BTreeMap::new();
    for (index, policy) in list(&access["policies"]) {
        let allows_caller = allows(&policy["defaultAction"]).unwrap_or(is_open);
        let restricts =
            !allows_caller || list(&policy["operations"]).any(|(_, operation)| denies(operation));
        let field = format!("spec.accessControl.policies[{index}]");
        if let Some(caller) = text(&policy["appId"]).zip(text(&policy["namespace"]))
            && let Some(earlier) = callers.insert(caller, policy)
        {
            let text = "replaces an earlier policy with the same appId and namespace; merge them";
            found.ineffective(&field, text, lifts_denial(earlier, policy, is_open));
        }
        if let Some(domain) = text(&policy["trustDomain"])
            && !is_trust_domain(domain)
        {
            let text = format!("{domain:?} matches no caller; {TRUST_DOMAIN_SYNTAX}");
            found.ineffective(format!("{field}.trustDomain"), text, is_open && restricts);
        }
        for (index, operation) in list(&policy["operations"]) {
            let mut verbs = list(&operation["httpVerb"]).filter_map(|(_, verb)| verb.as_str());
            if let Some(verb) = verbs.find(|verb| !is_listed(VERBS, verb)) {
                let text = format!("{verb:?} matches no request; use one of {VERBS}");
                let field = format!("{field}.operations[{index}].httpVerb");
                found.ineffective(field, text, allows_caller && denies(operation));
            }
        }
    }
}

/// Returns true if the default action admits calls that `earlier` denies, because daprd replaces that
/// policy with `later`. `is_open` is true if the global default action allows calls.
fn lifts_denial(earlier: &Value, later: &Value, is_open: bool) -> bool {
    let allows_caller = |policy: &Value| allows(&policy["defaultAction"]).unwrap_or(is_open);
    let is_same_caller = earlier["trustDomain"] == later["trustDomain"];
    let is_admitted = if is_same_caller {
        allows_caller(later)
    } else {
        is_open
    };
    let kept = list(&later["operations"]).map(|(_, operation)| operation.to_string());
    let kept: BTreeSet<_> = kept.collect();
    let is_lost = |(_, operation): (usize, &Value)| {
        denies(operation) && !(is_same_caller && kept.contains(&operation.to_string()))
    };
    is_admitted && (!allows_caller(earlier) || list(&earlier["operations"]).any(is_lost))
}

/// Returns whether an action allows calls, or `None` if it is not set.
fn allows(action: &Value) -> Option<bool> {
    text(action).map(|action| action.eq_ignore_ascii_case("allow"))
}

fn denies(operation: &Value) -> bool {
    allows(&operation["action"]) != Some(true)
}

/// Checks the app's own trust domain. Sentry also accepts a SPIFFE ID in this field.
fn check_trust_domain(domain: &str, found: &mut Problems) {
    let authority = domain.strip_prefix("spiffe://");
    let name = authority.and_then(|rest| rest.split('/').next());
    if !is_trust_domain(name.unwrap_or(domain)) {
        let text = format!("sentry issues no certificate for {domain:?}; {TRUST_DOMAIN_SYNTAX}");
        found.fails("spec.accessControl.trustDomain", text);
    }
}

fn is_trust_domain(name: &str) -> bool {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-' | b'_');
    !name.is_empty() && name.bytes().all(is_allowed)
}

/// Returns true if the comma-separated `names` include `name`.
fn is_listed(names: &str, name: &str) -> bool {
    names.split(", ").any(|listed| listed == name)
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
        let names = |group: &str| list(&scope[group]).filter_map(|(_, name)| name.as_str());
        let allowed: BTreeSet<_> = names("allowedSecrets").collect();
        if let Some(name) = names("deniedSecrets").find(|name| allowed.contains(name)) {
            let text = format!("{name:?} stays readable, because allowedSecrets also lists it");
            found.ineffective(format!("{field}.deniedSecrets"), text, true);
        }
    }
    if !stores.contains(BUILT_IN_STORE) {
        check_built_in_scope(scopes, found);
    }
}

/// Reports a scope that misspells the built-in store, which then gives the app every Secret that it can
/// read.
fn check_built_in_scope(scopes: &Value, found: &mut Problems) {
    for (index, store) in restricted_stores(scopes) {
        if nearest(store, [BUILT_IN_STORE].into_iter()).is_some() {
            let text = format!(
                "{store:?} leaves the built-in store unrestricted; write {BUILT_IN_STORE}, or add \
                 another scope for that store"
            );
            found.ineffective(
                format!("spec.secrets.scopes[{index}].storeName"),
                text,
                true,
            );
        }
    }
}

/// Returns the index and the store of each entry in `secrets.scopes` that denies a secret.
pub fn restricted_stores(scopes: &Value) -> impl Iterator<Item = (usize, &str)> {
    list(scopes).filter_map(|(index, scope)| {
        let lists = ["allowedSecrets", "deniedSecrets"];
        let restricts = allows(&scope["defaultAccess"]) == Some(false)
            || lists.iter().any(|name| scope[name][0].is_string());
        text(&scope["storeName"])
            .filter(|_| restricts)
            .map(|store| (index, store))
    })
}

fn check_access(access: &Value, found: &mut Problems) {
    if let Some(domain) = text(&access["trustDomain"]) {
        check_trust_domain(domain, found);
    }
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
    check_otel(&tracing["otel"], found);
}

fn check_otel(otel: &Value, found: &mut Problems) {
    found.typed_duration("spec.tracing.otel.timeout", &otel["timeout"]);
    if let Some(address) = text(&otel["endpointAddress"])
        && url_problem(address).is_none()
    {
        let text = format!("{address:?} is a URL, so daprd exports no traces; use host:port");
        found.ignored("spec.tracing.otel.endpointAddress", text);
    }
    if let Some(protocol) = text(&otel["protocol"])
        && text(&otel["endpointAddress"]).is_some()
        && !["http", "grpc"].contains(&protocol)
    {
        let text = format!("{protocol:?} must be http or grpc");
        found.fails("spec.tracing.otel.protocol", text);
    }
    for (index, header) in list(&otel["headers"]) {
        if text(&header["envRef"]).is_some() {
            let text = "is ignored in tracing headers; use value or secretKeyRef";
            found.ignored(format!("spec.tracing.otel.headers[{index}].envRef"), text);
        }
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
