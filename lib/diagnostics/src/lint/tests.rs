use rstest::rstest;
use serde_json::json;

use super::Effect::{Fails, Ignored, MayFail, Unprotected};
use super::problem::MAX_PROBLEMS;
use super::*;

mod fields;

/// Returns the field and effect of each problem in `spec`.
fn found(kind: &str, spec: &Value) -> Vec<(String, Effect)> {
    problems(kind, &json!({ "spec": spec }))
        .into_iter()
        .map(|problem| (problem.field, problem.effect))
        .collect()
}

fn one(field: &str, effect: Effect) -> Vec<(String, Effect)> {
    vec![(field.to_owned(), effect)]
}

#[rstest]
#[case(json!({"type": "state.redis"}), None)]
#[case(json!({"type": "middleware.http.bearer", "initTimeout": "1m"}), None)]
#[case(json!({}), Some(("spec.type", Fails)))]
#[case(json!({"type": "state"}), Some(("spec.type", Fails)))]
#[case(json!({"type": "state."}), Some(("spec.type", Fails)))]
#[case(json!({"type": "stat.redis"}), Some(("spec.type", Fails)))]
#[case(json!({"type": "workflowbackend.actor"}), Some(("spec.type", Fails)))]
#[case(json!({"type": "stat.redis", "ignoreErrors": true}), Some(("spec.type", Ignored)))]
#[case(json!({"type": "state.rediss"}), Some(("spec.type", MayFail)))]
#[case(json!({"type": "state.rediss", "ignoreErrors": true}), Some(("spec.type", Ignored)))]
#[case(json!({"type": "state.redis", "version": "v2"}), Some(("spec.type", MayFail)))]
#[case(json!({"type": "vector.meilisearch"}), Some(("spec.type", MayFail)))]
#[case(json!({"type": "vector.meilisearch", "ignoreErrors": true}), None)]
#[case(json!({"type": "state.redis", "initTimeout": "soon"}), Some(("spec.initTimeout", Ignored)))]
#[case(json!({"type": "state.redis", "initTimeout": "0s"}), Some(("spec.initTimeout", Fails)))]
#[case(json!({"type": "state.redis", "metadata": [{"name": "a"}, {"name": "b", "value": 1}]}), None)]
#[case(json!({"type": "state.redis", "metadata": [{"name": "a"}, {"name": "A"}]}), Some(("spec.metadata[1].name", Ignored)))]
#[case(json!({"type": "state.redis", "metadata": [{"value": "x"}]}), Some(("spec.metadata[0].name", Ignored)))]
#[case(
    json!({"type": "state.redis", "metadata": [{"name": "a", "value": "x", "secretKeyRef": {"name": "s"}}]}),
    Some(("spec.metadata[0].value", Ignored))
)]
#[case(json!({"type": "state.redis", "metadata": [{"name": "a", "secretKeyRef": {"name": "s"}}]}), None)]
fn lints_components(#[case] spec: Value, #[case] expected: Option<(&str, Effect)>) {
    let expected = expected.map_or_else(Vec::new, |(field, effect)| one(field, effect));
    assert_eq!(found("Component", &spec), expected);
}

#[rstest]
#[case(json!({}), None)]
#[case(json!({"secrets": {"scopes": [{"storeName": "a"}, {"storeName": "a"}]}}), Some(("spec.secrets.scopes[1].storeName", Fails)))]
#[case(json!({"secrets": {"scopes": [{"storeName": "a", "defaultAccess": "Deny"}]}}), None)]
#[case(json!({"secrets": {"scopes": [{"storeName": "a", "defaultAccess": "no"}]}}), Some(("spec.secrets.scopes[0].defaultAccess", Fails)))]
#[case(json!({"accessControl": {"defaultAction": "block"}}), Some(("spec.accessControl.defaultAction", Ignored)))]
#[case(
    json!({"accessControl": {"policies": [{"appId": "a", "trustDomain": "public"}]}}),
    Some(("spec.accessControl.policies[0].namespace", Fails))
)]
#[case(json!({"tracing": {"samplingRate": "0.5"}}), None)]
#[case(json!({"tracing": {"samplingRate": "50%"}}), Some(("spec.tracing.samplingRate", Ignored)))]
#[case(json!({"accessControl": {"policies": [{"appId": "a", "trustDomain": "public", "namespace": "n",
    "operations": [{"name": "/x", "action": "denny"}]}]}}), Some(("spec.accessControl.policies[0].operations[0].action", Ignored)))]
#[case(json!({"tracing": {"zipkin": {"endpointAddress": "http://zipkin:9411/api/v2/spans"}}}), None)]
#[case(json!({"tracing": {"zipkin": {"endpointAddress": "zipkin:9411/api/v2/spans"}}}), Some(("spec.tracing.zipkin.endpointAddress", Fails)))]
#[case(json!({"tracing": {"otel": {"endpointAddress": "otel:4317", "protocol": "tcp"}}}), Some(("spec.tracing.otel.protocol", Fails)))]
#[case(json!({"tracing": {"samplingRate": "NaN"}}), Some(("spec.tracing.samplingRate", Ignored)))]
#[case(
    json!({"tracing": {"otel": {"headers": [{"name": "a", "secretKeyRef": {"name": "s"}}]}}}),
    Some(("spec.tracing.otel.headers[0].secretKeyRef.key", Fails))
)]
#[case(json!({"mtls": {"workloadCertTTL": "a day"}}), Some(("spec.mtls.workloadCertTTL", Ignored)))]
#[case(
    json!({"workflow": {"stateRetentionPolicy": {"failed": "7d"}}}),
    Some(("spec.workflow.stateRetentionPolicy.failed", Fails))
)]
fn lints_configurations(#[case] spec: Value, #[case] expected: Option<(&str, Effect)>) {
    let expected = expected.map_or_else(Vec::new, |(field, effect)| one(field, effect));
    assert_eq!(found("Configuration", &spec), expected);
}

#[rstest]
#[case(json!({"policies": {}, "targets": {}}), None)]
#[case(json!({"policies": {"timeouts": {"a": "5s", "b": "100"}}}), None)]
#[case(json!({"policies": {"timeouts": {"a": "5 s"}}}), Some("spec.policies.timeouts.a"))]
#[case(json!({"policies": {"retries": {"a": {"policy": "linear"}}}}), Some("spec.policies.retries.a.policy"))]
#[case(json!({"policies": {"retries": {"a": {"policy": "Constant", "duration": "x"}}}}), Some("spec.policies.retries.a.duration"))]
#[case(json!({"policies": {"circuitBreakers": {"a": {"interval": "x"}}}}), Some("spec.policies.circuitBreakers.a.interval"))]
#[case(json!({"policies": {"retries": {"a": {"matching": {"httpStatusCodes": "429,500-599"}}}}}), None)]
#[case(json!({"policies": {"retries": {"a": {"matching": {"httpStatusCodes": "5xx"}}}}}), Some("spec.policies.retries.a.matching.httpStatusCodes"))]
#[case(json!({"policies": {"retries": {"a": {"matching": {"gRPCStatusCodes": "1,14-17"}}}}}), Some("spec.policies.retries.a.matching.gRPCStatusCodes"))]
#[case(json!({"policies": {"circuitBreakers": {"a": {"trip": "consecutiveFailures >= 5"}}}}), None)]
#[case(json!({"policies": {"circuitBreakers": {"a": {"trip": "consecutiveFailures => 5"}}}}), Some("spec.policies.circuitBreakers.a.trip"))]
#[case(json!({"policies": {"circuitBreakers": {"a": {"trip": "failures > 5"}}}}), Some("spec.policies.circuitBreakers.a.trip"))]
#[case(json!({"targets": {"apps": {"a": {"circuitBreakerCacheSize": -1}}}}), Some("spec.targets.apps.a.circuitBreakerCacheSize"))]
#[case(json!({"targets": {"actors": {"a": {"circuitBreaker": "c"}}}}), Some("spec.targets.actors.a.circuitBreakerScope"))]
#[case(json!({"targets": {"actors": {"a": {"circuitBreaker": "c", "circuitBreakerScope": "both"}}}}), None)]
fn lints_resiliencies(#[case] spec: Value, #[case] expected: Option<&str>) {
    let expected = expected.map_or_else(Vec::new, |field| one(field, Ignored));
    assert_eq!(found("Resiliency", &spec), expected);
}

#[rstest]
#[case(json!({"default": "/a"}), None)]
#[case(json!({"rules": [{"match": "event.type == 'a'", "path": "/a"}]}), None)]
#[case(json!({}), Some(("spec.routes", Ignored)))]
#[case(json!({"rules": [{"match": "true", "path": ""}]}), Some(("spec.routes.rules[0].path", Ignored)))]
#[case(json!({"rules": [{"match": "event.type = 'a'", "path": "/a"}]}), Some(("spec.routes.rules[0].match", Fails)))]
#[case(json!({"rules": [{"match": "event.type.contain('a')", "path": "/a"}]}), Some(("spec.routes.rules[0].match", Fails)))]
#[case(json!({"rules": [{"match": "data.type == 'a'", "path": "/a"}]}), Some(("spec.routes.rules[0].match", Ignored)))]
#[case(json!({"rules": [{"path": "/a"}]}), None)]
#[case(json!({"rules": [{"match": " ", "path": "/a"}, {"path": "/b"}]}), Some(("spec.routes.rules[0].match", Ignored)))]
fn lints_subscriptions(#[case] routes: Value, #[case] expected: Option<(&str, Effect)>) {
    let spec = json!({"pubsubname": "bus", "topic": "t", "routes": routes});
    let expected = expected.map_or_else(Vec::new, |(field, effect)| one(field, effect));
    assert_eq!(found("Subscription", &spec), expected);
}

#[rstest]
#[case(json!({"baseUrl": "https://host:8443/path"}), None)]
#[case(json!({"baseUrl": "HTTP://host"}), None)]
#[case(json!({"baseUrl": "host:80"}), Some("spec.baseUrl"))]
#[case(json!({"baseUrl": "https://"}), Some("spec.baseUrl"))]
#[case(json!({"baseUrl": "http://é"}), None)]
#[case(json!({"baseUrl": "héttp"}), Some("spec.baseUrl"))]
#[case(
    json!({"baseUrl": "https://host", "clientTLS": {"certificate": {"secretKeyRef": {"name": "s"}}}}),
    Some("spec.clientTLS.privateKey")
)]
fn lints_http_endpoints(#[case] spec: Value, #[case] expected: Option<&str>) {
    let expected = expected.map_or_else(Vec::new, |field| one(field, Ignored));
    assert_eq!(found("HTTPEndpoint", &spec), expected);
}

#[rstest]
#[case(json!({"endpoint": {"sse": {"url": "https://host"}}}), None)]
#[case(json!({"endpoint": {"sse": {"url": "ftp://host"}}}), Some(("spec.endpoint.sse.url", Fails)))]
#[case(json!({"endpoint": {"stdio": {"command": "x"}}}), Some(("spec.endpoint.stdio", Fails)))]
#[case(json!({"ignoreErrors": true, "endpoint": {"stdio": {"command": "x"}}}), Some(("spec.endpoint.stdio", Ignored)))]
#[case(
    json!({"endpoint": {"sse": {"url": "https://host", "timeout": "x"}}}),
    Some(("spec.endpoint.sse.timeout", Fails))
)]
fn lints_mcp_servers(#[case] spec: Value, #[case] expected: Option<(&str, Effect)>) {
    let expected = expected.map_or_else(Vec::new, |(field, effect)| one(field, effect));
    assert_eq!(found("MCPServer", &spec), expected);
}

#[test]
fn tolerates_malformed_objects_and_limits_problem_count() {
    for object in [
        json!(null),
        json!({"spec": []}),
        json!({"spec": {"metadata": 1}}),
    ] {
        for kind in [
            "Component",
            "Configuration",
            "HTTPEndpoint",
            "MCPServer",
            "Resiliency",
            "Subscription",
            "WorkflowAccessPolicy",
        ] {
            problems(kind, &object);
        }
    }
    let many = vec![json!({}); 10_000];
    let spec = json!({"type": "state.redis", "metadata": many});
    assert_eq!(found("Component", &spec).len(), MAX_PROBLEMS);
}

#[test]
fn message_contains_field_and_suggestion() {
    let found = problems("Component", &json!({"spec": {"type": "stat.redis"}}));
    let text = found[0].to_string();
    assert!(
        text.starts_with("spec.type: \"stat.redis\" must be"),
        "{text}"
    );
    assert!(text.ends_with("(did you mean state.redis?)"), "{text}");
}

#[test]
fn accepts_type_provided_by_pluggable_component() {
    let mut component = json!({"spec": {"type": "state.our-own"}});
    assert_eq!(problems("Component", &component).len(), 1);
    component["metadata"] = json!({"annotations": {"dapr.io/component-container": "{}"}});
    assert_eq!(problems("Component", &component), []);
}

#[test]
fn keeps_most_severe_problems_when_over_limit() {
    let mut found = Problems::default();
    (0..MAX_PROBLEMS).for_each(|number| found.ignored(number.to_string(), ""));
    found.fails("worst", "");
    found.ignored("last", "");
    let fields: Vec<_> = found.0.iter().map(|problem| &*problem.field).collect();
    assert_eq!(fields, ["0", "1", "2", "3", "4", "5", "6", "worst"]);
}
