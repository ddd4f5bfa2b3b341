//! Tests for the Kubernetes validator's checks (Dapr: `pkg/sentry/server/validator/kubernetes`).

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use proptest::prelude::*;
use rstest::rstest;
use serde_json::{Value, json};
use trilby_identity_core::TrustDomain;
use trilby_sentry_core::{
    Error, Result,
    validator::{
        insecure,
        kubernetes::{
            ControlPlane, PodIdentity, ServiceAccount, TrustDomainSource, authorize,
            configured_trust_domain, pod_name, service_account,
        },
    },
};

use crate::common::{caller, now};

fn account(namespace: &str) -> ServiceAccount {
    ServiceAccount {
        namespace: namespace.to_owned(),
        name: "sa".to_owned(),
        pod_uid: None,
    }
}

/// Returns a pod with the given annotations, each prefixed with `dapr.io/`.
fn pod(namespace: &str, annotations: &[(&str, &str)]) -> PodIdentity {
    let mut pod = PodIdentity {
        namespace: namespace.to_owned(),
        name: "pod-1".to_owned(),
        service_account: "sa".to_owned(),
        ..PodIdentity::default()
    };
    let annotations = annotations.iter();
    let annotations =
        annotations.map(|(name, value)| (format!("dapr.io/{name}"), (*value).to_owned()));
    pod.annotate(&annotations.collect());
    pod
}

/// Authorizes the pod for `app_id`. Returns the pod's trust domain, or the Configuration that
/// defines the trust domain.
fn decide(
    app_id: &str,
    namespace: &str,
    account: &ServiceAccount,
    pod: &PodIdentity,
) -> Result<String> {
    let own = ControlPlane {
        namespace: "dapr-system".to_owned(),
        trust_domain: TrustDomain::new("cluster.local").unwrap(),
    };
    let source = authorize(&caller(app_id, namespace), account, pod, &own)?;
    Ok(match source {
        TrustDomainSource::Known(domain) => domain.to_string(),
        TrustDomainSource::Configuration(name) => format!("Configuration {name}"),
    })
}

#[rstest]
#[case::empty("", "", "parameter app-id cannot be empty\nnamespace is required")]
#[case::dots("a.b", "ns", "parameter app-id cannot contain dots")]
#[case::long(&"a".repeat(65), "ns", "app ID must be 64 characters or less")]
#[case::bytes(&"é".repeat(33), "ns", "app ID must be 64 characters or less")]
#[case::no_request("no request", "ns", "CSR is required")]
fn rejects_malformed_requests(#[case] app_id: &str, #[case] namespace: &str, #[case] text: &str) {
    let mut caller = caller(app_id, namespace);
    if app_id == "no request" {
        caller.signing_request = b"";
    }
    let error = caller.check().unwrap_err();
    assert_eq!(error.to_string(), format!("invalid request: {text}"));
}

#[rstest]
#[case::none("", Some("public"))]
#[case::some("corp.example", Some("corp.example"))]
#[case::wrong("a b", None)]
fn insecure_validator_grants_requested_trust_domain(
    #[case] requested: &str,
    #[case] expected: Option<&str>,
) {
    let long = "a".repeat(64);
    let mut caller = caller(&long, "ns");
    caller.trust_domain = requested;
    match (insecure(&caller), expected) {
        (Ok(grant), Some(expected)) => {
            assert_eq!(grant.trust_domain.as_str(), expected);
            assert!(grant.images.is_empty());
        }
        (Err(Error::TrustDomain(_)), None) => {}
        (result, _) => unreachable!("{result:?}"),
    }
}

#[rstest]
#[case::error(json!({"error": "bad", "authenticated": true}), "invalid token: bad")]
#[case::unknown(json!({"authenticated": false}), "authentication failed")]
#[case::nothing(json!({}), "authentication failed")]
#[case::user(json!({"authenticated": true, "user": {"username": "alice"}}),
    "provided token is not a properly structured service account token")]
#[case::node(json!({"authenticated": true, "user": {"username": "system:node:a"}}),
    "provided token is not a properly structured service account token")]
#[case::other(json!({"authenticated": true, "user": {"username": "x:serviceaccount:ns:sa"}}),
    "provided token is not a properly structured service account token")]
fn rejects_failed_token_reviews(#[case] review: Value, #[case] text: &str) {
    let result = service_account(&serde_json::from_value(review).unwrap());
    assert_eq!(result.unwrap_err().to_string(), text);
}

#[test]
fn reads_service_account_and_pod_uid_from_review() {
    let review = json!({"authenticated": true, "user": {
        "username": "system:serviceaccount:ns:sa",
        "extra": {"authentication.kubernetes.io/pod-uid": ["uid-1"]},
    }});
    let found = service_account(&serde_json::from_value(review).unwrap()).unwrap();
    assert_eq!((&found.namespace[..], &found.name[..]), ("ns", "sa"));
    assert_eq!(found.pod_uid.as_deref(), Some("uid-1"));
}

#[rstest]
#[case::bare(r#"{"kubernetes.io":{"pod":{"name":"pod-1"}}}"#.to_owned(), Some("pod-1"))]
#[case::jwt(jwt(&json!({"kubernetes.io": {"pod": {"name": "pod-1", "uid": "x"}}, "aud": ["x", "sentry"]})), Some("pod-1"))]
#[case::expired(jwt(&json!({"kubernetes.io": {"pod": {"name": "pod-1"}}, "exp": 1_500_000_000})), None)]
#[case::other_audience(jwt(&json!({"kubernetes.io": {"pod": {"name": "pod-1"}}, "aud": "vault"})), None)]
#[case::empty(jwt(&json!({"kubernetes.io": {"pod": {"name": ""}}})), None)]
#[case::no_pod(jwt(&json!({"kubernetes.io": {}})), None)]
#[case::no_claim(jwt(&json!({})), None)]
#[case::two_parts("a.b".to_owned(), None)]
#[case::text("hello".to_owned(), None)]
#[case::nothing(String::new(), None)]
fn reads_pod_name_from_token(#[case] token: String, #[case] expected: Option<&str>) {
    let name = pod_name(&token, &["sentry".to_owned()], now());
    assert_eq!(name.ok().as_deref(), expected);
}

fn jwt(payload: &Value) -> String {
    format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(payload.to_string()))
}

#[rstest]
#[case::name("pod-1", "ns", &[], "public")]
#[case::annotated("app", "ns", &[("app-id", "app")], "public")]
#[case::empty("pod-1", "ns", &[("app-id", "")], "app-id mismatch. expected: , received: pod-1")]
#[case::other("other", "ns", &[("app-id", "app")], "app-id mismatch. expected: app, received: other")]
#[case::legacy("ns:sa", "ns", &[("app-id", "app")], "app-id mismatch. expected: app, received: ns:sa")]
#[case::configuration("pod-1", "ns", &[("config", "appconfig")], "Configuration appconfig")]
#[case::empty_configuration("pod-1", "ns", &[("config", "")], "public")]
#[case::operator("dapr-operator", "dapr-system", &[("control-plane", "operator")], "cluster.local")]
#[case::placement("dapr-placement", "dapr-system", &[("control-plane", "placement")], "cluster.local")]
#[case::injector("dapr-injector", "dapr-system", &[("control-plane", "injector")], "cluster.local")]
#[case::sentry("dapr-sentry", "dapr-system", &[("control-plane", "sentry")], "cluster.local")]
#[case::scheduler("dapr-scheduler", "dapr-system", &[("control-plane", "scheduler"), ("config", "ignored")], "cluster.local")]
#[case::backups("dapr-scheduler-backups", "dapr-system", &[("control-plane", "scheduler-backups")], "cluster.local")]
#[case::other_namespace("dapr-operator", "ns", &[("control-plane", "operator")],
    "control plane service in namespace 'ns' is not allowed")]
#[case::unknown("dapr-dashboard", "dapr-system", &[("control-plane", "dashboard")],
    "unknown control plane service 'pod-1'")]
#[case::both("app", "dapr-system", &[("control-plane", "operator"), ("app-id", "app")],
    "control plane service 'pod-1' cannot have annotation 'dapr.io/app-id'")]
fn derives_identity_from_pod_annotations(
    #[case] app_id: &str,
    #[case] namespace: &str,
    #[case] annotations: &[(&str, &str)],
    #[case] expected: &str,
) {
    let account = account(namespace);
    let pod = pod(namespace, annotations);
    let decided = decide(app_id, namespace, &account, &pod);
    let decided = decided.unwrap_or_else(|error| error.to_string());
    assert_eq!(decided, expected);
}

#[test]
fn rejects_mismatched_identity() {
    let mut pod = pod("ns", &[]);
    let mut account = account("ns");
    let error_for = |namespace, account: &_, pod: &_| {
        let result = decide("pod-1", namespace, account, pod);
        result.unwrap_err().to_string()
    };
    let text = "namespace mismatch; received namespace: else";
    assert_eq!(error_for("else", &account, &pod), text);
    account.pod_uid = Some("1".to_owned());
    pod.uid = Some("2".to_owned());
    let text = "pod of identity was replaced since the token was issued";
    assert_eq!(error_for("ns", &account, &pod), text);
    pod.uid = account.pod_uid.clone();
    pod.service_account = "other".to_owned();
    let text = "pod service account mismatch";
    assert_eq!(error_for("ns", &account, &pod), text);
}

#[test]
fn reads_the_trust_domain_of_a_configuration() {
    assert_eq!(configured_trust_domain("").unwrap().as_str(), "public");
    assert_eq!(configured_trust_domain("corp").unwrap().as_str(), "corp");
    let error = configured_trust_domain("a b").unwrap_err().to_string();
    assert_eq!(error, "failed to parse trust domain \"a b\"");
}

proptest! {
    /// Checks that a pod is granted only its own app ID. The pod must be in the claimed namespace,
    /// and its annotation or name must match the app ID.
    #[test]
    fn grants_only_the_pods_own_id(
        app_id in "[a-b]{1,2}",
        namespace in "(ns|dapr-system)",
        pod_namespace in "(ns|dapr-system)",
        annotated in proptest::option::of("[a-b]{0,2}"),
        control_plane in proptest::option::of("(operator|x)"),
    ) {
        let mut pod = pod(&pod_namespace, &[]);
        pod.app_id = annotated.clone();
        pod.control_plane = control_plane.clone();
        if decide(&app_id, &namespace, &account(&pod_namespace), &pod).is_ok() {
            prop_assert_eq!(namespace, pod_namespace);
            prop_assert_eq!(control_plane, None);
            prop_assert_eq!(annotated.unwrap_or("pod-1".to_owned()), app_id);
        }
    }
}
