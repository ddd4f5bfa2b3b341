//! Tests that sidecars keep the middleware that checks their requests.

use super::*;

const BEARER: &str = "middleware.http.bearer";
const QUIET: Duration = Duration::from_mins(2);

fn pipeline() -> Value {
    json!({"spec": {"httpPipeline": {"handlers": [{"name": "login", "type": BEARER}]}}})
}

fn secured() -> Fixture {
    secured_with(json!([pod("shop", "p", "secure")]))
}

fn secured_with(pods: Value) -> Fixture {
    let fixture = Fixture::new(pods);
    fixture.add(Kind::Configuration, "secure", pipeline());
    fixture.add(
        Kind::Component,
        "login",
        json!({"spec": {"type": BEARER, "ignoreErrors": true}}),
    );
    fixture
}

#[tokio::test]
async fn errors_of_a_guard_in_use_are_not_ignored() {
    let components = secured().components().await.unwrap();
    assert_eq!(components[0]["spec"]["ignoreErrors"], false);
}

#[rstest]
#[case::out_of_scope(json!({"spec": {"type": BEARER}, "scopes": ["other"]}))]
#[case::other_type(json!({"spec": {"type": "middleware.http.uppercase"}}))]
#[tokio::test(start_paused = true)]
async fn change_that_removes_a_guard_reaches_no_sidecar(#[case] changed: Value) {
    let fixture = secured();
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    fixture.add(Kind::Component, "login", changed);
    assert!(is_quiet_for(&mut events, QUIET).await);
    assert_eq!(fixture.withheld(Kind::Component).await, ["secure"]);
    assert!(is_quiet_for(&mut events, QUIET).await);
    assert_eq!(
        fixture.components().await.unwrap_err().code(),
        Code::Unavailable
    );
    assert_eq!(
        fixture.configuration("secure").await.unwrap_err().code(),
        Code::Unavailable
    );
}

fn delete_guard_and_configuration(fixture: &Fixture) {
    for (kind, name) in [(Kind::Configuration, "secure"), (Kind::Component, "login")] {
        let deleted = resource(kind, name, json!({}));
        fixture.stores.of(kind).delete(&deleted);
    }
}

#[tokio::test(start_paused = true)]
async fn guard_stays_loaded_after_it_is_deleted_with_its_configuration() {
    let fixture = secured();
    fixture.components().await.unwrap();
    let _events = fixture.watch(Kind::Component, 1).await.unwrap();
    delete_guard_and_configuration(&fixture);
    assert_eq!(fixture.withheld(Kind::Component).await, ["configuration"]);
}

#[tokio::test(start_paused = true)]
async fn deleted_guard_from_another_operator_stays_loaded() {
    let fixture = secured();
    // The operator learns of the pod, but has not sent the guard.
    fixture.configuration("secure").await.unwrap();
    delete_guard_and_configuration(&fixture);
    assert_eq!(fixture.withheld(Kind::Component).await, ["configuration"]);
}

#[tokio::test(start_paused = true)]
async fn deleted_guard_stays_loaded_until_the_sidecar_reads_a_recreated_configuration() {
    let fixture = secured();
    fixture.components().await.unwrap();
    delete_guard_and_configuration(&fixture);
    let mut recreated = pipeline();
    recreated["spec"]["httpPipeline"]["handlers"][0]["name"] = "other".into();
    recreated["metadata"] = json!({"generation": 1, "creationTimestamp": trilby_runtime::now()});
    fixture.add(Kind::Component, "other", json!({"spec": {"type": BEARER}}));
    fixture.add(Kind::Configuration, "secure", recreated);
    assert_eq!(fixture.withheld(Kind::Component).await, ["secure"]);

    fixture.configuration("secure").await.unwrap();
    assert!(fixture.withheld(Kind::Component).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn deleted_guard_stays_loaded_while_the_first_pod_list_fails() {
    let fixture = secured_with(Value::Null);
    delete_guard_and_configuration(&fixture);
    assert_eq!(fixture.withheld(Kind::Component).await, ["configuration"]);
}

#[tokio::test(start_paused = true)]
async fn ineffective_guard_is_withheld_while_the_first_pod_list_fails() {
    let fixture = secured_with(Value::Null);
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    let changed = json!({"spec": {"type": "middleware.http.uppercase"}});
    fixture.add(Kind::Component, "login", changed);
    assert!(is_quiet_for(&mut events, QUIET).await);
    assert_eq!(fixture.withheld(Kind::Component).await, ["configuration"]);
    let refusal = fixture.components().await.unwrap_err();
    assert_eq!(refusal.code(), Code::Unavailable);
}

/// The stream opens after the change, as it does on a new operator.
#[tokio::test(start_paused = true)]
async fn configuration_waits_for_its_guard() {
    let fixture = Fixture::new(json!([pod("shop", "p", "secure")]));
    fixture.add(Kind::Configuration, "secure", pipeline());
    let mut events = fixture.watch(Kind::Configuration, 1).await.unwrap();
    assert!(is_quiet_for(&mut events, QUIET).await);
    fixture.add(Kind::Component, "login", json!({"spec": {"type": BEARER}}));
    assert_eq!(next(&mut events).await.1["metadata"]["name"], "secure");
}

fn denying(store: &str) -> Fixture {
    let fixture = Fixture::new(json!([pod("shop", "p", "secure")]));
    let scopes = json!([{"storeName": store, "defaultAccess": "deny"}]);
    let fields = json!({"spec": {"secrets": {"scopes": scopes}}});
    fixture.add(Kind::Configuration, "secure", fields);
    fixture
}

fn secret_store() -> Value {
    json!({"spec": {"type": "secretstores.local.env"}})
}

#[tokio::test]
async fn sidecar_does_not_start_with_a_scope_that_misspells_its_secret_store() {
    let fixture = denying("valut");
    fixture.add(Kind::Component, "vault", secret_store());
    let refusal = fixture.configuration("secure").await.unwrap_err();
    assert!(refusal.message().contains("scopes[0]"), "{refusal}");
}

#[tokio::test]
async fn scope_for_the_store_of_another_app_stops_no_sidecar() {
    let fixture = denying("vault-a");
    let mut of_other_app = secret_store();
    of_other_app["scopes"] = json!(["other"]);
    fixture.add(Kind::Component, "vault-a", of_other_app);
    fixture.add(Kind::Component, "vault-b", secret_store());
    fixture.configuration("secure").await.unwrap();
    assert_eq!(fixture.components().await.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn running_sidecar_does_not_get_a_secret_store_that_its_scope_misspells() {
    let fixture = denying("valut");
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    fixture.add(Kind::Component, "vault", secret_store());
    assert!(is_quiet_for(&mut events, QUIET).await);
    assert_eq!(fixture.withheld(Kind::Component).await, ["secure"]);
}

#[rstest]
#[case("vault1", "vault2")]
#[case("vault", "vault-2")]
#[case("vault-eu", "vault-us")]
#[tokio::test]
async fn scope_for_a_missing_sibling_stops_no_sidecar(#[case] scope: &str, #[case] store: &str) {
    let fixture = denying(scope);
    fixture.add(Kind::Component, store, secret_store());
    fixture.configuration("secure").await.unwrap();
}

#[tokio::test]
async fn component_of_another_type_does_not_hide_a_misspelled_scope() {
    let fixture = denying("aws-sns");
    let binding = json!({"spec": {"type": "bindings.aws.sns"}});
    fixture.add(Kind::Component, "aws-sns", binding);
    fixture.add(Kind::Component, "aws-ssm", secret_store());
    let refusal = fixture.configuration("secure").await.unwrap_err();
    assert!(refusal.message().contains("scopes[0]"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn running_sidecar_gets_a_secret_store_only_after_its_new_scope() {
    let fixture = denying("other");
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    let scopes = json!([{"storeName": "vault", "defaultAccess": "deny"}]);
    let metadata = json!({"generation": 2, "creationTimestamp": trilby_runtime::now()});
    let changed = json!({"metadata": metadata, "spec": {"secrets": {"scopes": scopes}}});
    fixture.add(Kind::Configuration, "secure", changed);
    fixture.add(Kind::Component, "vault", secret_store());
    assert_eq!(fixture.withheld(Kind::Component).await, ["secure"]);
    assert!(is_quiet_for(&mut events, QUIET).await);

    fixture.configuration("secure").await.unwrap();
    assert!(fixture.withheld(Kind::Component).await.is_empty());
}

#[tokio::test]
async fn sidecar_does_not_start_with_a_denial_that_has_no_effect() {
    let fixture = Fixture::new(json!([pod("shop", "p", "secure")]));
    let spec =
        json!({"api": {"denied": [{"protocol": "grpc", "name": "secret", "version": "v1"}]}});
    fixture.add(Kind::Configuration, "secure", json!({"spec": spec}));
    let refusal = fixture.configuration("secure").await.unwrap_err();
    assert!(
        refusal.message().contains("spec.api.denied[0].name"),
        "{refusal}"
    );
}

#[tokio::test(start_paused = true)]
async fn changed_guard_restarts_one_sidecar_at_a_time() {
    let fixture = secured();
    fixture.components().await.unwrap();
    let mut components = fixture.watch(Kind::Component, 1).await.unwrap();
    let mut configurations = fixture.watch(Kind::Configuration, 1).await.unwrap();
    let mut login = json!({"spec": {"type": BEARER}, "metadata": {"labels": {"a": "b"}}});
    login["spec"]["ignoreErrors"] = true.into();
    fixture.add(Kind::Component, "login", login.clone());
    next(&mut components).await;
    assert!(fixture.withheld(Kind::Component).await.is_empty());
    assert!(is_quiet_for(&mut configurations, QUIET).await);

    // The other replica restarts for an edit of a Resiliency, and does not return.
    let mut other = fixture.watch(Kind::Resiliency, 2).await.unwrap();
    fixture.add(Kind::Resiliency, "r", json!({}));
    next(&mut other).await;
    drop(other);
    login["spec"]["metadata"] = json!([{"name": "audience", "value": "other"}]);
    fixture.add(Kind::Component, "login", login);
    assert!(is_quiet_for(&mut components, Duration::from_secs(1)).await);
    assert_eq!(fixture.withheld(Kind::Component).await, ["login"]);
    assert!(is_quiet_for(&mut configurations, Duration::from_secs(30)).await);
    let (_, event) = next(&mut configurations).await;
    let current = fixture.configuration("secure").await.unwrap();
    assert_ne!(event["spec"], current["spec"]);

    fixture.components().await.unwrap();
    assert!(fixture.withheld(Kind::Component).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn guard_that_the_app_does_not_use_changes_without_a_restart() {
    let fixture = secured();
    fixture.add(Kind::Component, "spare", json!({"spec": {"type": BEARER}}));
    fixture.components().await.unwrap();
    let mut components = fixture.watch(Kind::Component, 1).await.unwrap();
    let changed = json!({"spec": {"type": BEARER, "version": "v1"}});
    fixture.add(Kind::Component, "spare", changed);
    assert_eq!(next(&mut components).await.1["spec"]["version"], "v1");
}

#[tokio::test]
async fn sidecar_does_not_start_while_the_secret_store_of_a_guard_lacks_its_secret() {
    let fixture = secured();
    let spec = |type_, secret| json!({"type": type_, "metadata": secret_reference(secret)});
    let login = json!({"auth": {"secretStore": "vault"}, "spec": spec(BEARER, "login")});
    fixture.add(Kind::Component, "login", login);
    let vault = json!({"spec": spec("secretstores.hashicorp.vault", "absent")});
    fixture.add(Kind::Component, "vault", vault);
    let refusal = fixture.components().await.unwrap_err();
    assert!(refusal.message().contains("shop/vault"), "{refusal}");
}

#[rstest]
#[case("empty", Code::FailedPrecondition)]
#[case("absent", Code::Ok)]
#[tokio::test(start_paused = true)]
async fn empty_token_stops_new_sidecars_and_restarts(#[case] secret: &str, #[case] code: Code) {
    let mut pod = pod("shop", "p", "plain");
    pod["metadata"]["annotations"]["dapr.io/api-token-secret"] = secret.into();
    let fixture = Fixture::new(json!([pod]));
    fixture.add(Kind::Configuration, "plain", json!({}));
    fixture.configuration("plain").await.unwrap();
    let listed = fixture.components().await;
    assert_eq!(listed.err().map_or(Code::Ok, |error| error.code()), code);
    assert!(fixture.withheld(Kind::Component).await.is_empty());
    let mut events = fixture.watch(Kind::Resiliency, 1).await.unwrap();
    fixture.add(Kind::Resiliency, "r", json!({}));
    let is_held = is_quiet_for(&mut events, Duration::from_secs(30)).await;
    assert_eq!(is_held, code != Code::Ok);
}

#[tokio::test(start_paused = true)]
async fn sidecar_that_exits_with_a_changed_guard_holds_back_other_restarts() {
    let ago = |minutes| (trilby_runtime::now() - Duration::from_mins(minutes)).to_string();
    let mut pods = ready_replicas();
    for replica in pods.as_array_mut().unwrap() {
        replica["metadata"]["namespace"] = "shop".into();
        replica["metadata"]["annotations"] =
            pod("shop", "p", "secure")["metadata"]["annotations"].take();
        replica["status"]["containerStatuses"][0]["state"] =
            json!({"running": {"startedAt": ago(30)}});
    }
    let fixture = Fixture::new(pods.clone()).with_canaries();
    let mut configuration = pipeline();
    configuration["metadata"] = json!({"creationTimestamp": ago(60)});
    fixture.add(Kind::Configuration, "secure", configuration);
    fixture.add(Kind::Component, "login", json!({"spec": {"type": BEARER}}));
    fixture.components().await.unwrap();
    let mut components = fixture.watch(Kind::Component, 1).await.unwrap();
    let mut configurations = fixture.watch(Kind::Configuration, 1).await.unwrap();
    let mut changed = written_now();
    changed["spec"] = json!({"type": BEARER, "version": "v1"});
    fixture.add(Kind::Component, "login", changed);
    assert!(is_quiet_for(&mut components, Duration::from_secs(20)).await);

    let mut failed = pods.clone();
    failed[0]["metadata"]["creationTimestamp"] = ago(0).into();
    let sidecar = &mut failed[0]["status"]["containerStatuses"][0];
    sidecar["ready"] = false.into();
    sidecar["state"] = json!({"terminated": {"exitCode": 1, "finishedAt": ago(0)}});
    *fixture.pods.lock().unwrap() = failed;
    assert!(is_quiet_for(&mut configurations, QUIET).await);
    *fixture.pods.lock().unwrap() = pods;
    next(&mut configurations).await;
}
