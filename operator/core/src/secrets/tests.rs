use rstest::rstest;
use serde_json::json;

use super::*;

fn secrets() -> BTreeMap<Box<str>, Secret> {
    let secret = |pairs: &[(&str, &[u8])]| {
        let pairs = pairs.iter();
        let data = pairs.map(|(key, value)| ((*key).into(), value.to_vec()));
        Secret::new(data.collect())
    };
    let redis = secret(&[("password", b"super"), ("redis", b"named")]);
    let binary = secret(&[("key", &[0xff, 0x00])]);
    [("redis".into(), redis), ("binary".into(), binary)].into()
}

fn reference(secret: &str, key: &str) -> Value {
    json!({"name": "a", "value": "before", "secretKeyRef": {"name": secret, "key": key}})
}

/// Returns an object of the given kind that contains `entry`, and the JSON pointer of the entry's
/// value.
fn with(kind: Kind, entry: &Value) -> (Value, String) {
    let list = match kind {
        Kind::Component => "spec/metadata",
        Kind::HttpEndpoint => "spec/headers",
        Kind::McpServer => "spec/endpoint/sse/headers",
        _ => "spec/tracing/otel/headers",
    };
    let fields = list.rsplit('/');
    let object = fields.fold(json!([entry]), |content, field| json!({field: content}));
    (object, format!("/{list}/0/value"))
}

fn names(kind: Kind, object: &Value) -> Vec<String> {
    let names = referenced(kind, object).into_iter();
    names.map(String::from).collect()
}

const NO_KEY: &str = "Secret \"redis\" has no key \"absent\"";
const UNNAMED: &str = "the reference to Secret \"redis\" names no key";
const NOT_TEXT: &str = "key \"key\" of Secret \"binary\" is not text";
const MISSING: &str = "Secret \"missing\" not found";

#[rstest]
#[case(Kind::Component, "redis", "password", Ok(json!("c3VwZXI=")))]
#[case(Kind::Component, "redis", "", Ok(json!("bmFtZWQ=")))]
#[case(Kind::Component, "redis", "absent", Ok(json!("before")))]
#[case(Kind::Component, "binary", "key", Ok(json!("/wA=")))]
#[case(Kind::Component, "missing", "key", Err(MISSING))]
#[case(Kind::Component, "", "key", Ok(json!("before")))]
#[case(Kind::HttpEndpoint, "redis", "password", Ok(json!("c3VwZXI=")))]
#[case(Kind::HttpEndpoint, "redis", "absent", Err(NO_KEY))]
#[case(Kind::HttpEndpoint, "missing", "key", Err(MISSING))]
#[case(Kind::McpServer, "redis", "", Ok(json!("bmFtZWQ=")))]
#[case(Kind::McpServer, "redis", "absent", Err(NO_KEY))]
#[case(Kind::Configuration, "redis", "password", Ok(json!("super")))]
#[case(Kind::Configuration, "redis", "absent", Err(NO_KEY))]
#[case(Kind::Configuration, "redis", "", Err(UNNAMED))]
#[case(Kind::Configuration, "binary", "key", Err(NOT_TEXT))]
#[case(Kind::Configuration, "missing", "key", Err(MISSING))]
fn resolves_references_according_to_kind(
    #[case] kind: Kind,
    #[case] secret: &str,
    #[case] key: &str,
    #[case] expected: Result<Value, &str>,
) {
    let (mut object, path) = with(kind, &reference(secret, key));
    let result = resolve(kind, &mut object, &secrets());
    match expected {
        Ok(value) => {
            result.unwrap();
            assert_eq!(object.pointer(&path), Some(&value));
            let reference = path.replace("value", "secretKeyRef/key");
            assert_eq!(object.pointer(&reference), Some(&json!(key)));
        }
        Err(message) => assert_eq!(result.unwrap_err().to_string(), message),
    }
}

#[rstest]
#[case(json!({}), &["a"])]
#[case(json!({"auth": {"secretStore": ""}}), &["a"])]
#[case(json!({"auth": {"secretStore": "kubernetes"}}), &["a"])]
#[case(json!({"auth": {"secretStore": "vault"}}), &[])]
fn skips_references_to_other_secret_stores(#[case] mut object: Value, #[case] expected: &[&str]) {
    object["spec"] = json!({"metadata": [reference("a", "k"), reference("a", "l"), {"name": "b"}]});
    assert_eq!(names(Kind::Component, &object), expected);
}

#[test]
fn resolves_client_tls_of_http_endpoint() {
    let mut object = json!({"spec": {"clientTLS": {
        "renegotiation": "Never",
        "rootCA": {"secretKeyRef": {"name": "redis", "key": "password"}},
        "privateKey": {"value": "in place"},
    }}});
    resolve(Kind::HttpEndpoint, &mut object, &secrets()).unwrap();
    let tls = &object["spec"]["clientTLS"];
    assert_eq!(tls["rootCA"]["value"], "c3VwZXI=");
    assert_eq!(tls["privateKey"]["value"], "in place");
}

#[rstest]
#[case(json!({"streamableHTTP": {"headers": [reference("a", "k")], "auth": {"secretStore": "vault"}}}), &[])]
#[case(json!({"streamableHTTP": {"headers": [reference("a", "k")]}, "sse": {"headers": [reference("b", "k")]}}), &["a"])]
#[case(json!({"stdio": {"command": "x", "env": [reference("c", "k")]}}), &["c"])]
#[case(json!({"sse": {"auth": {"oauth2": {"secretKeyRef": {"name": "d"}}}}}), &["d"])]
#[case(json!({"sse": {"auth": {"secretStore": "vault", "oauth2": reference("d", "k")}}}), &[])]
#[case(Value::Null, &[])]
fn uses_first_transport_of_mcp_server(#[case] endpoint: Value, #[case] expected: &[&str]) {
    let object = json!({"spec": {"endpoint": endpoint}});
    assert_eq!(names(Kind::McpServer, &object), expected);
}

#[test]
fn debug_shows_keys_only() {
    let text = format!("{:?}", secrets()["redis"]);
    assert_eq!(text, r#"{"password", "redis"}"#);
}

#[rstest]
#[case("state.redis", "primaryEncryptionKey", true)]
#[case("state.redis", "redisPassword", true)]
#[case("state.redis", "enableTLS", true)]
#[case("pubsub.kafka", "caCert", true)]
#[case("state.postgresql", "connectionString", true)]
#[case("middleware.http.bearer", "audience", true)]
#[case("state.redis", "redisDB", false)]
fn key_of_a_security_setting_must_exist(
    #[case] type_: &str,
    #[case] name: &str,
    #[case] is_required: bool,
) {
    let entry = json!({"name": name, "secretKeyRef": {"name": "redis", "key": "absent"}});
    let mut object = json!({"spec": {"type": type_, "metadata": [entry]}});
    let error = resolve(Kind::Component, &mut object, &secrets()).err();
    assert_eq!(error, is_required.then(|| Unresolved(NO_KEY.to_owned())));
}

#[test]
fn an_encryption_key_must_not_be_empty() {
    let secret = Secret::new([("keys".to_owned(), Vec::new())].into());
    let secrets = [("keys".into(), secret)].into();
    for (name, is_resolved) in [("primaryEncryptionKey", false), ("redisPassword", true)] {
        let entry = json!({"name": name, "secretKeyRef": {"name": "keys"}});
        let mut object = json!({"spec": {"type": "state.redis", "metadata": [entry]}});
        let result = resolve(Kind::Component, &mut object, &secrets);
        assert_eq!(result.is_ok(), is_resolved, "{name}");
    }
}
