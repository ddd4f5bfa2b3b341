use std::ops::Range;

use rstest::rstest;
use serde_json::{Value, json};
use trilby_fake_kube::{ApiServer, Reaction};
use trilby_k8s::{Events, testing::scripted_api};
use trilby_runtime::CapturedLog;
use trilby_test_process::Wait;

use super::*;
use crate::watch::follow;
use crate::workloads::Workloads;

const COMPONENTS: &str = "/apis/dapr.io/v1alpha1/namespaces/shop/components";

/// Starts the watches and the status controller against a fake API server.
#[expect(
    clippy::disallowed_methods,
    reason = "tests have no `Process` to spawn tasks on"
)]
fn start(server: &ApiServer) {
    let caches = Caches::new(&server.client(), None);
    for store in caches.stores.all() {
        tokio::spawn(follow(server.client(), Arc::clone(store), None));
    }
    tokio::spawn(caches.clone().follow_secrets_and_pods());
    tokio::spawn(run(server.client(), caches, Readiness::Lenient));
}

/// Runs the template checks against these Configurations. Never returns.
async fn check_all_templates(server: &ApiServer, caches: Caches) {
    let mut workloads = Workloads::new(server.client(), None);
    let events = Events::new(server.client(), "test");
    let checking = check_templates(workloads.for_templates(), caches, events);
    Box::pin(async { tokio::join!(workloads.run(), checking) }).await;
}

/// Returns caches that hold only these Configurations.
fn with_configurations(server: &ApiServer, configurations: Vec<Resource>) -> Caches {
    let caches = Caches::new(&server.client(), None);
    caches.stores.of(Kind::Configuration).reset(configurations);
    caches
}

fn put_component(server: &ApiServer, name: &str, mut component: Value) {
    component["metadata"] = json!({"name": name, "uid": "u"});
    server.put(COMPONENTS, component);
}

/// Waits until the conditions of a Component, except `Ready`, have the expected reasons.
async fn await_reasons(server: &ApiServer, name: &str, expected: &[&str]) {
    await_reasons_at(server, &format!("{COMPONENTS}/{name}"), expected).await;
}

async fn await_reasons_at(server: &ApiServer, path: &str, expected: &[&str]) {
    let mut conditions = Value::Null;
    let has_reasons = async || {
        conditions = server.get(path).unwrap()["status"]["conditions"].take();
        let found = conditions.as_array().into_iter().flatten();
        let found = found.filter(|condition| condition["type"] != "Ready");
        found.map(|condition| &condition["reason"]).eq(expected)
    };
    let wait = Wait::new(path, Duration::from_secs(1000)).every(Duration::from_millis(10));
    let waited = wait.holds(has_reasons).await;
    assert!(
        waited.is_ok(),
        "{path}: expected reasons {expected:?}, got {conditions}"
    );
}

/// Returns the reasons of the Events published for objects with the UID `u`.
fn events(server: &ApiServer) -> Vec<Value> {
    let requests = server.take_requests().into_iter();
    let events = requests
        .filter(|request| request.method == "POST" && request.path.ends_with("/shop/events"));
    let about = events.filter(|request| request.body["regarding"]["uid"] == "u");
    about
        .map(|mut request| request.body["reason"].take())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn reports_missing_secret_until_it_exists_with_its_key() {
    let server = ApiServer::new();
    let entry = json!({"name": "password", "secretKeyRef": {"name": "redis", "key": "p"}});
    let spec = json!({"type": "state.redis", "metadata": [entry]});
    put_component(&server, "c", json!({"spec": spec}));
    start(&server);
    for (reason, data) in [
        ("SecretNotFound", json!({})),
        ("SecretKeyNotFound", json!({"p": "c2VjcmV0"})),
    ] {
        await_reasons(&server, "c", &["NoProblem", reason, "AllFound"]).await;
        let secret = json!({"metadata": {"name": "redis"}, "data": data});
        server.put("/api/v1/namespaces/shop/secrets", secret);
    }
    await_reasons(&server, "c", &["NoProblem", "AllFound", "AllFound"]).await;
    assert_eq!(events(&server), ["SecretNotFound", "SecretKeyNotFound"]);
}

#[tokio::test(start_paused = true)]
async fn log_line_of_a_reconciliation_identifies_its_resource() {
    let log = CapturedLog::start();
    let unavailable = scripted_api(|_, _| (500, json!({"code": 500})));
    let caches = Caches::new(&unavailable.client(), None);
    let stores = &caches.stores;
    for store in stores.all() {
        store.reset(Vec::new());
    }
    let component = json!({"metadata": {"namespace": "shop", "name": "c"}, "spec": {}});
    let component = Resource::new(Kind::Component, component).unwrap();
    stores.of(Kind::Component).apply(component);
    let controller = run(unavailable.client(), caches, Readiness::Lenient);
    let _ = tokio::time::timeout(PODS_TIMEOUT * 6, controller).await;

    let line = log.find("failed to update status").unwrap();
    assert_eq!(line["controller"], "status");
    assert_eq!(line["object"], "Component shop/c");
}

#[tokio::test(start_paused = true)]
async fn new_app_satisfies_scope() {
    let server = ApiServer::new();
    let component = json!({"spec": {"type": "state.redis"}, "scopes": ["checkout"]});
    put_component(&server, "c", component);
    start(&server);
    await_reasons(&server, "c", &["NoProblem", "AllFound", "WaitingForApp"]).await;
    let metadata = json!({"name": "checkout-0", "labels": {"dapr.io/app-id": "checkout"}});
    server.put(
        "/api/v1/namespaces/shop/pods",
        json!({"metadata": metadata}),
    );
    await_reasons(&server, "c", &["NoProblem", "AllFound", "AllFound"]).await;
}

#[tokio::test(start_paused = true)]
async fn restart_keeps_the_status_of_an_app_that_is_scaled_to_zero() {
    let server = ApiServer::new();
    let matched = json!({"type": "ScopesMatched", "status": "True", "reason": "AllFound",
        "message": "all apps in scopes exist", "lastTransitionTime": "2026-01-01T00:00:00Z",
        "observedGeneration": 1});
    let component = json!({
        "metadata": {"name": "c", "generation": 1}, "spec": {"type": "state.redis"},
        "scopes": ["checkout"], "status": {"conditions": [matched]},
    });
    server.put(COMPONENTS, component);
    start(&server);
    await_reasons(&server, "c", &["NoProblem", "AllFound", "AllFound"]).await;
}

#[tokio::test(start_paused = true)]
async fn new_component_does_not_wait_for_the_secrets_of_older_ones() {
    let server = ApiServer::new();
    let put = |name: &str, created: &str| {
        let entry = json!({"name": "redisPassword", "secretKeyRef": {"name": name, "key": "p"}});
        let spec = json!({"type": "state.redis", "metadata": [entry]});
        let metadata = json!({"name": name, "creationTimestamp": created});
        server.put(COMPONENTS, json!({"metadata": metadata, "spec": spec}));
    };
    for number in 0..400 {
        put(&format!("old-{number}"), "2020-01-01T00:00:00Z");
    }
    let delay = Duration::from_secs(1);
    server.react(move |request| {
        request
            .path
            .contains("/secrets/")
            .then_some(Reaction::Delay(delay))
    });
    start(&server);
    sleep(delay * 3).await;
    let created = Instant::now();
    put("recent", &trilby_runtime::now().to_string());
    await_reasons(
        &server,
        "recent",
        &["NoProblem", "SecretNotFound", "AllFound"],
    )
    .await;
    assert!(created.elapsed() <= delay * 5, "{:?}", created.elapsed());
}

#[rstest]
#[case::once(true, 1..2)]
#[case::backs_off_when_forbidden(false, 10..31)]
#[tokio::test(start_paused = true)]
async fn limits_status_writes(#[case] is_allowed: bool, #[case] times: Range<usize>) {
    let server = ApiServer::new();
    server.react(move |request| {
        let is_refused = !is_allowed && request.path.ends_with("/status");
        is_refused.then_some(Reaction::Respond(403, json!({"code": 403})))
    });
    put_component(&server, "c", json!({"spec": {"type": "state.redis"}}));
    start(&server);
    sleep(Duration::from_hours(1)).await;
    let requests = server.take_requests().into_iter();
    let written = requests
        .filter(|request| request.path.ends_with("/status"))
        .count();
    assert!(times.contains(&written), "{written}");
}

#[tokio::test(start_paused = true)]
async fn writes_other_conditions_when_pod_list_times_out() {
    let server = ApiServer::new();
    server.react(|request| (request.path == "/api/v1/pods").then_some(Reaction::Silence));
    put_component(&server, "c", json!({"spec": {"type": "stat.redis"}}));
    start(&server);
    await_reasons(&server, "c", &["SidecarStartFails", "AllFound"]).await;
}

#[tokio::test(start_paused = true)]
async fn reports_both_conflicting_actor_state_stores() {
    let server = ApiServer::new();
    let mark = json!({"name": "actorStateStore", "value": "true"});
    let component = json!({"spec": {"type": "state.redis", "metadata": [mark]}});
    start(&server);
    put_component(&server, "a", component.clone());
    await_reasons(&server, "a", &["NoProblem", "AllFound", "AllFound"]).await;
    put_component(&server, "b", component);
    let failing = ["SidecarStartFails", "AllFound", "AllFound"];
    for name in ["a", "b"] {
        await_reasons(&server, name, &failing).await;
    }
}

#[tokio::test(start_paused = true)]
async fn deleting_middleware_updates_configuration_status() {
    let server = ApiServer::new();
    let kind = "middleware.http.bearer";
    let component = json!({"spec": {"type": kind, "version": "v1"}});
    let handlers = json!([{"name": "tokens", "type": kind}]);
    let spec = json!({"httpPipeline": {"handlers": handlers}});
    let configurations = "/apis/dapr.io/v1alpha1/namespaces/shop/configurations";
    start(&server);
    server.put(
        configurations,
        json!({"metadata": {"name": "c", "uid": "u"}, "spec": spec}),
    );
    // Simulates one `kubectl apply` in which the Component arrives slightly later.
    sleep(Duration::from_secs(1)).await;
    put_component(&server, "tokens", component.clone());
    let path = format!("{configurations}/c");
    await_reasons_at(&server, &path, &["NoProblem", "AllFound", "AllFound"]).await;
    assert_eq!(events(&server), [""; 0]);
    server.delete(&format!("{COMPONENTS}/tokens"));
    let missing = ["NoProblem", "AllFound", "MiddlewareNotFound"];
    await_reasons_at(&server, &path, &missing).await;
    put_component(&server, "tokens", component);
    await_reasons_at(&server, &path, &["NoProblem", "AllFound", "AllFound"]).await;
    assert_eq!(events(&server), ["MiddlewareNotFound"]);
}

#[tokio::test(start_paused = true)]
async fn deleting_secret_store_updates_status_of_its_users() {
    let server = ApiServer::new();
    let entry = json!({"name": "redisPassword", "secretKeyRef": {"name": "redis", "key": "p"}});
    let spec = json!({"type": "state.redis", "metadata": [entry]});
    let vault = json!({"spec": {"type": "secretstores.hashicorp.vault"}});
    put_component(&server, "vault", vault);
    let auth = json!({"secretStore": "vault"});
    put_component(&server, "c", json!({"auth": auth, "spec": spec}));
    start(&server);
    await_reasons(&server, "c", &["NoProblem", "SecretStoreFound", "AllFound"]).await;
    server.delete(&format!("{COMPONENTS}/vault"));
    let missing = ["NoProblem", "SecretStoreNotFound", "AllFound"];
    await_reasons(&server, "c", &missing).await;
}

/// Builds a workload whose pods reference the Configuration `x` and have additional annotations.
fn workload(mut annotations: Value) -> Value {
    annotations["dapr.io/enabled"] = "true".into();
    annotations["dapr.io/app-id"] = "checkout".into();
    annotations["dapr.io/config"] = "x".into();
    let template = json!({"metadata": {"annotations": annotations}, "spec": {"containers": []}});
    json!({"metadata": {"name": "checkout", "uid": "u"}, "spec": {"template": template}})
}

#[rstest]
#[case("apps/v1/namespaces/shop/deployments")]
#[case("batch/v1/namespaces/shop/jobs")]
#[tokio::test(start_paused = true)]
async fn template_problems_become_events_on_workload(#[case] path: &str) {
    let server = ApiServer::new();
    let annotations = json!({"dapr.io/app-port": "abc"});
    server.put(&format!("/apis/{path}"), workload(annotations));
    let checking = check_all_templates(&server, with_configurations(&server, Vec::new()));
    let result = tokio::time::timeout(Duration::from_mins(10), checking).await;
    assert!(result.is_err());
    let expected = ["InvalidAnnotation", "ConfigurationNotFound"];
    assert_eq!(events(&server), expected);
}

#[rstest]
#[case("statefulsets", &["ConfigurationNotFound"])]
#[case("daemonsets", &["InvalidAnnotation"])]
#[tokio::test(start_paused = true)]
async fn listed_workload_is_previewed_as_its_kind(#[case] plural: &str, #[case] expected: &[&str]) {
    let server = ApiServer::new();
    let mut workload = workload(json!({}));
    workload["spec"]["template"]["metadata"]["annotations"]["dapr.io/app-id"] = "".into();
    server.put(&format!("/apis/apps/v1/namespaces/shop/{plural}"), workload);
    let checking = check_all_templates(&server, with_configurations(&server, Vec::new()));
    let result = tokio::time::timeout(Duration::from_mins(1), checking).await;
    assert!(result.is_err());
    assert_eq!(events(&server), expected);
}

#[rstest]
#[case("", &["ProtectionIneffective"])]
#[case("c3VwZXI=", &[])]
#[tokio::test(start_paused = true)]
async fn workload_with_an_empty_token_gets_an_event(
    #[case] token: &str,
    #[case] expected: &[&str],
    #[values("sidecar", "shared-deployment")] mode: &str,
) {
    let server = ApiServer::new();
    let annotations =
        json!({"dapr.io/api-token-secret": "api", "dapr.io/config": "", "trilby.dev/mode": mode});
    let mut workload = workload(json!({}));
    for (key, value) in annotations.as_object().unwrap() {
        workload["spec"]["template"]["metadata"]["annotations"][key] = value.clone();
    }
    server.put("/apis/apps/v1/namespaces/shop/deployments", workload);
    let secret = json!({"metadata": {"name": "api"}, "data": {"token": token}});
    server.put("/api/v1/namespaces/shop/secrets", secret);
    let caches = with_configurations(&server, Vec::new());
    let following = caches.clone().follow_secrets_and_pods();
    let checking = async { tokio::join!(following, check_all_templates(&server, caches)) };
    let result = tokio::time::timeout(Duration::from_mins(1), Box::pin(checking)).await;
    assert!(result.is_err());
    assert_eq!(events(&server), expected);
}

#[tokio::test(start_paused = true)]
async fn workload_gets_events_when_configuration_is_deleted_and_restored() {
    let server = ApiServer::new();
    let deployments = "/apis/apps/v1/namespaces/shop/deployments";
    server.put(deployments, workload(json!({})));
    let object = json!({"metadata": {"name": "x", "namespace": "shop"}});
    let configuration = || Resource::new(Kind::Configuration, object.clone()).unwrap();
    let caches = with_configurations(&server, vec![configuration()]);
    let configurations = caches.stores.of(Kind::Configuration);
    let checking = check_all_templates(&server, caches.clone());
    let deleted = async {
        sleep(Duration::from_mins(1)).await;
        assert_eq!(events(&server), [""; 0]);
        configurations.delete(&configuration());
        sleep(Duration::from_mins(1)).await;
        assert_eq!(events(&server), ["ConfigurationNotFound"]);
        configurations.apply(configuration());
        sleep(Duration::from_mins(2)).await;
        assert_eq!(events(&server), ["Resolved"]);
    };
    tokio::select! {
        () = checking => unreachable!("the template controller never returns"),
        () = deleted => {}
    }
}
