//! Tests of values that the CRDs accept, but that daprd or another service refuses or ignores.

use super::*;

/// Returns a spec that has `value` at the dotted `path`. A `[0]` suffix makes a list of one item.
fn spec_with(path: &str, value: Value) -> Value {
    path.rsplit('.')
        .fold(value, |value, name| match name.strip_suffix("[0]") {
            Some(name) => json!({name: [value]}),
            None => json!({name: value}),
        })
}

/// Checks that `invalid` at `path` is reported below that path, and that `valid` is not reported.
fn assert_reports(kind: &str, base: &Value, path: &str, values: [Value; 2], effect: Effect) {
    let [invalid, valid] = values.map(|value| {
        let mut spec = spec_with(path, value);
        for (name, value) in values::map(base) {
            spec[name] = value.clone();
        }
        found(kind, &spec)
    });
    let is_expected = |(field, actual): &(String, Effect)| {
        field.starts_with(&format!("spec.{path}")) && *actual == effect
    };
    assert!(
        matches!(&invalid[..], [only] if is_expected(only)),
        "{invalid:?}"
    );
    assert_eq!(valid, []);
}

fn policy(namespace: &str, domain: &str, verb: &str) -> Value {
    json!({"appId": "a", "namespace": namespace, "trustDomain": domain,
        "operations": [{"name": "/a", "action": "deny", "httpVerb": [verb]}]})
}

fn denial(store: &str) -> Value {
    json!({"storeName": store, "defaultAccess": "deny"})
}

fn rule(protocol: &str, name: &str, version: &str) -> Value {
    json!({"protocol": protocol, "name": name, "version": version})
}

fn limit(name: &str, max: i32) -> Value {
    json!({"name": name, "maxConcurrent": max})
}

fn limits(count: usize) -> Value {
    let named: Vec<_> = (1..count).map(|name| limit(&name.to_string(), 5)).collect();
    json!({"globalMaxConcurrentWorkflowInvocations": 5, "activityConcurrencyLimits": named})
}

#[rstest]
#[case("accessControl.trustDomain", json!("Shop"), json!("a_b-c.1"), Fails)]
#[case("accessControl.trustDomain", json!("a/b"), json!("spiffe://a/b"), Fails)]
#[case(
    "accessControl.policies[0]",
    policy("n", "Shop", "*"),
    policy("n", "shop", "*"),
    Ignored
)]
#[case(
    "accessControl.policies[0]",
    policy("n", "d", "post"),
    policy("n", "d", "POST"),
    Ignored
)]
#[case("accessControl.policies", json!([policy("n", "d", "*"), policy("n", "e", "*")]),
    json!([policy("n", "d", "*"), policy("m", "d", "*")]), Ignored)]
#[case(
    "api.denied[0]",
    rule("", "state", "v1"),
    rule("HTTP", "state", "v1"),
    Unprotected
)]
#[case(
    "api.denied[0]",
    rule("gRPC", "state", "v1"),
    rule("grpc", "state", "v1"),
    Unprotected
)]
#[case(
    "api.denied[0]",
    rule("grpc", "state", "v1.0"),
    rule("http", "state", "v1.0"),
    Unprotected
)]
#[case(
    "api.denied[0]",
    rule("http", "pubsub", "v1"),
    rule("http", "publish/bulk", "v1.0"),
    Unprotected
)]
#[case(
    "api.allowed[0]",
    rule("grpc", "workflows", "v1"),
    rule("grpc", "workflows", "v1beta1"),
    Ignored
)]
#[case("components.deny[0]", json!("bindings.*"), json!("bindings.smtp/v1"), Unprotected)]
#[case("components.deny[0]", json!("bindings"), json!("bindings.smtp"), Unprotected)]
#[case("components.deny[0]", json!("bindings.smpt"), json!("bindings.our-mailer"), Unprotected)]
#[case("components.deny[0]", json!("state.postgresq/v2"), json!("state.postgresql/v2"), Unprotected)]
#[case("secrets.scopes", json!([denial("kubernets")]), json!([denial("kubernetes")]), Unprotected)]
#[case("secrets.scopes", json!([denial("kubernetes2")]), json!([denial("kubernetes2"), {"storeName": "kubernetes"}]), Unprotected)]
#[case("secrets.scopes", json!([{"storeName": "Kubernetes", "allowedSecrets": ["a"]}]), json!([{"storeName": "Kubernetes"}]), Unprotected)]
#[case("features[0].name", json!("hotReload"), json!("SchedulerReminders"), Ignored)]
#[case("httpPipeline.handlers[0].selector", json!({"fields": [{"field": "a"}]}), json!({"fields": []}), Ignored)]
#[case("metrics.latencyDistributionBuckets", json!([-1, 5]), json!([0, 5]), Ignored)]
#[case("mtls.workloadCertTTL", json!("0s"), json!("1h"), Ignored)]
#[case("mtls.tokenValidators[0].options", json!({}), json!({"Source": "https://a"}), Ignored)]
#[case("nameResolution.component", json!("dns"), json!("Consul"), Ignored)]
#[case("secrets.scopes[0]", json!({"allowedSecrets": ["a"], "deniedSecrets": ["a"]}),
    json!({"allowedSecrets": ["a"], "deniedSecrets": ["b"]}), Unprotected)]
#[case("tracing.otel.timeout", json!("30"), json!("30s"), Fails)]
#[case("tracing.otel.endpointAddress", json!("http://otel:4318"), json!("dns:///otel:4317"), Ignored)]
#[case("tracing.otel.headers[0]", json!({"envRef": "A"}), json!({"value": "a"}), Ignored)]
#[case("workflow.stateRetentionPolicy.failed", json!(""), json!("0s"), Fails)]
#[case("workflow", limits(1001), limits(1000), Ignored)]
#[case(
    "workflow.workflowConcurrencyLimits[0]",
    limit("", 1),
    limit("a", 1),
    Ignored
)]
#[case(
    "workflow.workflowConcurrencyLimits[0]",
    limit("a", 0),
    limit("a", 1),
    Ignored
)]
#[case("workflow.activityConcurrencyLimits", json!([limit("a", 1), limit("a", 2)]),
    json!([limit("a", 1), limit("b", 2)]), Ignored)]
fn reports_configuration_field(
    #[case] path: &str,
    #[case] invalid: Value,
    #[case] valid: Value,
    #[case] effect: Effect,
) {
    assert_reports("Configuration", &json!({}), path, [invalid, valid], effect);
}

fn tls(documents: &[&str]) -> Value {
    let mut tls = json!({"renegotiation": "Never"});
    for name in documents {
        tls[name] = json!({"secretKeyRef": {"name": "s"}});
    }
    tls
}

#[rstest]
#[case("clientTLS", tls(&[]), tls(&["rootCA"]), Fails)]
#[case("clientTLS", tls(&["certificate"]), tls(&["certificate", "privateKey"]), Fails)]
#[case("clientTLS", tls(&["rootCA", "privateKey"]), tls(&["rootCA"]), Fails)]
#[case("clientTLS", tls(&["rootCA", "certificate"]), tls(&["rootCA"]), Ignored)]
#[case("clientTLS.rootCA.value", json!("LS0tLS1C"), json!("-----BEGIN CERTIFICATE-----"), Ignored)]
#[case("headers[0].envRef", json!("app_api_token"), json!("TOKEN"), Ignored)]
fn reports_http_endpoint_field(
    #[case] path: &str,
    #[case] invalid: Value,
    #[case] valid: Value,
    #[case] effect: Effect,
) {
    let base = json!({"baseUrl": "https://host"});
    assert_reports("HTTPEndpoint", &base, path, [invalid, valid], effect);
}

fn oauth2(store: &str, key: &str) -> Value {
    json!({"secretStore": store, "oauth2": {"secretKeyRef": {"name": "s", "key": key}}})
}

#[rstest]
#[case("Component", json!({"type": "state.redis"}), "metadata[0]",
    [json!({"name": "a", "envRef": "DAPR_HOST"}), json!({"name": "a", "envRef": "HOST"})], Ignored)]
#[case("MCPServer", json!({"ignoreErrors": true}), "endpoint.sse.timeout", [json!("5"), json!("5s")], Fails)]
#[case("MCPServer", json!({}), "endpoint.sse.headers[0].envRef", [json!("DAPR_A"), json!("A")], Ignored)]
#[case("MCPServer", json!({}), "endpoint.sse.auth", [oauth2("vault", ""), oauth2("vault", "k")], MayFail)]
#[case("MCPServer", json!({}), "endpoint.sse.auth", [oauth2("", "k"), oauth2("kubernetes", "k")], MayFail)]
#[case("Resiliency", json!({}), "policies.retries.DaprBuiltInServiceRetries.maxRetries",
    [json!(-1), json!(3)], Ignored)]
#[case("Resiliency", json!({}), "policies.retries",
    [json!({"DaprBuiltInActorNotFoundRetries": {}}), json!({"own": {"maxRetries": 0}})], Ignored)]
fn reports_field_of_other_kind(
    #[case] kind: &str,
    #[case] base: Value,
    #[case] path: &str,
    #[case] values: [Value; 2],
    #[case] effect: Effect,
) {
    assert_reports(kind, &base, path, values, effect);
}

#[rstest]
#[case("order[", r"order\[")]
#[case("a[]", "a]")]
#[case("[a-]", "[^a-z0]*")]
#[case(r"a\", r"[\]]?")]
fn reports_invalid_glob_pattern(
    #[case] invalid: &str,
    #[case] valid: &str,
    #[values("rules[0].workflows[0].name", "rules[0].activities[0].name")] path: &str,
) {
    let values = [json!(invalid), json!(valid)];
    assert_reports("WorkflowAccessPolicy", &json!({}), path, values, Ignored);
}

fn access(default: &str, policy: &Value) -> Value {
    json!({"accessControl": {"defaultAction": default, "policies": [policy]}})
}

/// Returns a spec in which a policy that denies `verb` replaces one that denies `PUT`.
fn replaced(default: &str, domain: &str, verb: &str) -> Value {
    let policies = [policy("n", "d", "PUT"), policy("n", domain, verb)];
    json!({"accessControl": {"defaultAction": default, "policies": policies}})
}

#[rstest]
#[case(replaced("allow", "d", "GET"), Unprotected)]
#[case(replaced("allow", "e", "PUT"), Unprotected)]
#[case(replaced("allow", "d", "PUT"), Ignored)]
#[case(replaced("deny", "d", "GET"), Ignored)]
#[case(access("allow", &policy("n", "Shop", "*")), Unprotected)]
#[case(access("allow", &policy("n", "d", "post")), Unprotected)]
#[case(access("deny", &policy("n", "d", "post")), Ignored)]
#[case(json!({"api": {"denied": [rule("http", "metadata", "v1alpha1")]}}), Unprotected)]
#[case(json!({"api": {"allowed": [rule("GRPC", "state", "v1")]}}), Unprotected)]
#[case(json!({"api": {"denied": [rule("grpc", "state", "v1"), rule("grpc", "state", "v2")]}}), Ignored)]
fn ineffective_rule_is_unsafe_only_if_it_leaves_access_open(
    #[case] spec: Value,
    #[case] expected: Effect,
) {
    let found = found("Configuration", &spec);
    assert!(
        matches!(found[..], [(_, effect)] if effect == expected),
        "{found:?}"
    );
}
