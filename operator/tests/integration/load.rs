//! Tests of the requests that sidecars cause, and of sidecars during an outage of the API server.

use std::iter::once;
use std::time::Duration;

use futures::StreamExt;
use rstest::rstest;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use trilby_fake_kube::{ApiServer, Condition, Reaction};
use trilby_model::Kind;
use trilby_operator::{Caches, api::Api, store::Stores};
use trilby_operator_core::resource::Resource;
use trilby_proto::operator::v1::{self, operator_server::Operator};

use crate::api::{
    APP, Events, Update, next, pod, request, resource, resources, secret_reference, updates,
};

/// Starts the API for a cluster with one pod, its Configuration and a Component with a Secret.
/// Returns when the caches are filled.
#[expect(
    clippy::disallowed_methods,
    reason = "tests have no `Process` to spawn tasks on"
)]
async fn start(server: &ApiServer, labels: Value) -> (Api, Stores) {
    let mut pod = pod("shop", "p", "mine");
    pod["metadata"]["labels"] = labels;
    server.put("/api/v1/pods", pod);
    let secret = json!({"metadata": {"name": "redis"}, "data": {"key": "c3VwZXI="}});
    server.put("/api/v1/namespaces/shop/secrets", secret);
    let caches = Caches::new(&server.client(), None);
    let stores = caches.stores.clone();
    let spec = json!({"spec": {"metadata": secret_reference("redis")}});
    let component = resource(Kind::Component, "c", spec);
    stores.of(Kind::Component).reset(vec![component]);
    let configuration = resource(Kind::Configuration, "mine", json!({}));
    stores.of(Kind::Configuration).reset(vec![configuration]);
    tokio::spawn(caches.clone().follow_secrets_and_pods());
    sleep(Duration::from_mins(1)).await;
    server.take_requests();
    let stopping = CancellationToken::new();
    (
        Api::new(caches, &server.client(), "dapr-system", stopping),
        stores,
    )
}

/// Makes the calls of a starting sidecar, and asserts that they succeed without waiting.
async fn start_sidecar(api: &Api) {
    let calls = async {
        let message = v1::GetConfigurationRequest {
            namespace: "shop".into(),
            name: "mine".into(),
        };
        api.get_configuration(request(Some(APP), 1, message))
            .await?;
        let namespace = "shop".into();
        let message = v1::ListComponentsRequest { namespace };
        let mut list = request(Some(APP), 1, message);
        list.set_timeout(Duration::from_secs(5));
        api.list_components(list).await
    };
    let response = timeout(Duration::ZERO, Box::pin(calls))
        .await
        .unwrap()
        .unwrap();
    let components = resources(response.get_ref());
    assert_eq!(components[0]["spec"]["metadata"][0]["value"], "c3VwZXI=");
}

#[rstest]
#[case::hangs(|server: &ApiServer| server.network().set(Condition::Silent))]
#[case::forbids(|server: &ApiServer| server.react(|_| Some(Reaction::Respond(403, json!({"code": 403})))))]
#[case::throttles(|server: &ApiServer| server.react(|_| Some(Reaction::Respond(429, json!({"code": 429})))))]
#[tokio::test(start_paused = true)]
async fn sidecars_start_while_the_api_server(
    #[case] disturb: fn(&ApiServer),
    #[values(json!({"dapr.io/app-id": "app"}), json!({}))] labels: Value,
) {
    let server = ApiServer::new();
    let (api, _) = start(&server, labels).await;
    disturb(&server);
    for _ in 0..30 {
        sleep(Duration::from_mins(1)).await;
        start_sidecar(&api).await;
    }
}

#[tokio::test(start_paused = true)]
async fn lists_and_configuration_changes_cause_no_requests() {
    let server = ApiServer::new();
    let (api, stores) = start(&server, json!({"dapr.io/app-id": "app"})).await;
    let namespace = "shop".into();
    let watch = request(Some(APP), 1, v1::ConfigurationUpdateRequest { namespace });
    let mut events = updates(api.configuration_update(watch).await.unwrap());
    for name in (0..200)
        .map(|number| number.to_string())
        .chain(["mine".into()])
    {
        let configuration = resource(Kind::Configuration, &name, json!({"spec": {}}));
        stores.of(Kind::Configuration).apply(configuration);
        sleep(Duration::from_secs(3)).await;
        start_sidecar(&api).await;
    }
    assert_eq!(next(&mut events).await.1["metadata"]["name"], "mine");
    // The operator lists its own replicas once before it restarts a sidecar.
    for request in server.take_requests() {
        assert!(
            request.is_watch() || request.path.contains("dapr-system"),
            "{request:?}"
        );
    }
}

/// Returns a Component that has just been written and references these Secrets.
fn component(secrets: impl Iterator<Item = String>) -> Resource {
    let entries: Vec<_> = secrets
        .map(|name| secret_reference(&name)[0].take())
        .collect();
    let metadata = json!({"creationTimestamp": trilby_runtime::now().to_string()});
    let fields = json!({"metadata": metadata, "spec": {"metadata": entries}});
    resource(Kind::Component, "new", fields)
}

async fn component_updates(api: &Api) -> Events<Update> {
    let namespace = "shop".into();
    let watch = request(Some(APP), 1, v1::ComponentUpdateRequest { namespace });
    updates(api.component_update(watch).await.unwrap())
}

#[tokio::test(start_paused = true)]
async fn component_is_sent_as_soon_as_its_secret_exists() {
    let server = ApiServer::new();
    let (api, stores) = start(&server, json!({})).await;
    let mut events = component_updates(&api).await;
    stores
        .of(Kind::Component)
        .apply(component(once("late".into())));
    assert!(
        timeout(Duration::from_secs(1), events.next())
            .await
            .is_err()
    );
    let secret = json!({"metadata": {"name": "late"}, "data": {"key": "bmV3"}});
    server.put("/api/v1/namespaces/shop/secrets", secret);
    assert_eq!(
        next(&mut events).await.1["spec"]["metadata"][0]["value"],
        "bmV3"
    );
}

/// The watches reconnect at different times after an outage of the API server.
#[tokio::test(start_paused = true)]
async fn new_component_gets_the_current_secret_while_its_watch_is_down() {
    let server = ApiServer::new();
    let (api, stores) = start(&server, json!({})).await;
    server.react(|request| request.is_watch().then_some(Reaction::Silence));
    sleep(Duration::from_mins(6)).await;
    let mut events = component_updates(&api).await;
    let secret = json!({"metadata": {"name": "redis"}, "data": {"key": "bmV3"}});
    server.put("/api/v1/namespaces/shop/secrets", secret);
    stores
        .of(Kind::Component)
        .apply(component(once("redis".into())));
    assert_eq!(
        next(&mut events).await.1["spec"]["metadata"][0]["value"],
        "bmV3"
    );
}

#[tokio::test(start_paused = true)]
async fn one_write_causes_few_reads() {
    let server = ApiServer::new();
    let (_api, stores) = start(&server, json!({})).await;
    let names = (0..2000).map(|number| format!("absent-{number}"));
    stores.of(Kind::Component).apply(component(names));
    sleep(Duration::from_mins(2)).await;
    assert!(server.take_requests().len() < 100);
}
