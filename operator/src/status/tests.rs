use std::ops::Range;

use rstest::rstest;
use serde_json::{Value, json};
use trilby_faults::{ApiServer, Reaction};

use super::*;
use crate::store::Store;
use crate::watch::follow;

const COMPONENTS: &str = "/apis/dapr.io/v1alpha1/namespaces/shop/components";

/// Looks after the status of all that an API server has.
#[expect(clippy::disallowed_methods, reason = "there is no process in tests")]
fn start(server: &ApiServer) {
    let stores = Stores::default();
    for store in stores.all() {
        tokio::spawn(follow(server.client(), Arc::clone(store), None));
    }
    tokio::spawn(run(server.client(), None, stores));
}

fn put_component(server: &ApiServer, name: &str, mut component: Value) {
    component["metadata"] = json!({"name": name, "uid": "u"});
    server.put(COMPONENTS, component);
}

/// Waits until the conditions of a component have these reasons.
async fn await_reasons(server: &ApiServer, name: &str, expected: &[&str]) {
    await_reasons_at(server, &format!("{COMPONENTS}/{name}"), expected).await;
}

async fn await_reasons_at(server: &ApiServer, path: &str, expected: &[&str]) {
    let mut conditions = Value::Null;
    for _ in 0..100_000 {
        conditions = server.get(path).unwrap()["status"]["conditions"].take();
        let found = conditions.as_array().into_iter().flatten();
        if found.map(|it| &it["reason"]).eq(expected) {
            return;
        }
        sleep(Duration::from_millis(10)).await;
    }
    panic!("{path}: not {expected:?}: {conditions}")
}

/// Reasons of the Events about objects with the UID `u` that were written.
fn events(server: &ApiServer) -> Vec<Value> {
    let requests = server.take_requests().into_iter();
    let events = requests.filter(|it| it.method == "POST" && it.path.ends_with("/shop/events"));
    let about = events.filter(|it| it.body["regarding"]["uid"] == "u");
    about.map(|mut it| it.body["reason"].take()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_missing_secret_is_told_until_it_is_there_with_its_key() {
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
async fn an_app_that_comes_matches_its_scope() {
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

#[rstest]
#[case(json!({"name": "p", "namespace": "shop", "labels": {"b": "c"}}))]
#[case(json!({"name": "p", "namespace": "shop"}))]
#[case(json!({"name": "p", "labels": {"dapr.io/app-id": "a"}}))]
fn other_pods_have_no_app(#[case] metadata: Value) {
    assert_eq!(app_pod(serde_json::from_value(metadata).unwrap()), None);
}

#[rstest]
#[case::once(true, 1..2)]
#[case::seldom_without_the_right_to(false, 10..31)]
#[tokio::test(start_paused = true)]
async fn a_status_is_written(#[case] is_allowed: bool, #[case] times: Range<usize>) {
    let server = ApiServer::new();
    server.react(move |request| {
        let is_refused = !is_allowed && request.path.ends_with("/status");
        is_refused.then_some(Reaction::Answer(403, json!({"code": 403})))
    });
    put_component(&server, "c", json!({"spec": {"type": "state.redis"}}));
    start(&server);
    sleep(Duration::from_hours(1)).await;
    let requests = server.take_requests().into_iter();
    let written = requests.filter(|it| it.path.ends_with("/status")).count();
    assert!(times.contains(&written), "{written}");
}

#[tokio::test(start_paused = true)]
async fn without_pods_the_rest_is_told_after_a_while() {
    let server = ApiServer::new();
    server.react(|request| (request.path == "/api/v1/pods").then_some(Reaction::Silence));
    put_component(&server, "c", json!({"spec": {"type": "stat.redis"}}));
    start(&server);
    await_reasons(&server, "c", &["SidecarStartFails", "AllFound"]).await;
}

#[tokio::test(start_paused = true)]
async fn both_of_two_actor_state_stores_are_told() {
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
async fn middleware_that_goes_is_missed_by_the_configuration_that_names_it() {
    let (server, kind) = (ApiServer::new(), "middleware.http.bearer");
    let component = json!({"spec": {"type": kind, "version": "v1"}});
    let handlers = json!([{"name": "tokens", "type": kind}]);
    let spec = json!({"httpPipeline": {"handlers": handlers}});
    let configurations = "/apis/dapr.io/v1alpha1/namespaces/shop/configurations";
    start(&server);
    server.put(
        configurations,
        json!({"metadata": {"name": "c", "uid": "u"}, "spec": spec}),
    );
    // Applied together, though the second comes later.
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
async fn a_secret_store_that_goes_is_missed_by_those_who_read_from_it() {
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

/// A workload whose pods ask for Configuration `x`, and have these annotations besides.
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
async fn mistakes_in_a_template_are_events_on_its_workload(#[case] path: &str) {
    let server = ApiServer::new();
    let annotations = json!({"dapr.io/app-port": "abc"});
    server.put(&format!("/apis/{path}"), workload(annotations));
    let configurations = Store::new(Kind::Configuration);
    configurations.reset(Vec::new());
    let checking = check_templates(server.client(), None, configurations);
    let ended = tokio::time::timeout(Duration::from_mins(10), checking).await;
    assert!(ended.is_err());
    let expected = ["InvalidAnnotation", "ConfigurationNotFound"];
    assert_eq!(events(&server), expected);
}

#[tokio::test(start_paused = true)]
async fn who_names_a_configuration_hears_soon_that_it_is_gone_and_there_again() {
    let server = ApiServer::new();
    let deployments = "/apis/apps/v1/namespaces/shop/deployments";
    server.put(deployments, workload(json!({})));
    let object = json!({"metadata": {"name": "x", "namespace": "shop"}});
    let configuration = || Resource::new(Kind::Configuration, object.clone()).unwrap();
    let configurations = Store::new(Kind::Configuration);
    configurations.reset(vec![configuration()]);
    let checking = check_templates(server.client(), None, Arc::clone(&configurations));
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
        () = checking => unreachable!("it goes on for ever"),
        () = deleted => {}
    }
}
