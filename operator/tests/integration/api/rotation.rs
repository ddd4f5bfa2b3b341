//! Tests of changed Secrets, with an API server that supports watches.

use k8s_openapi::ByteString;
use tokio::time::sleep;
use trilby_fake_kube::ApiServer;

use super::*;

const PODS: &str = "/api/v1/namespaces/shop/pods";
const SECRETS: &str = "/api/v1/namespaces/shop/secrets";
const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);

/// Returns a cluster in which two pods use the Configuration `r`, and the Secret `token` is `old`.
fn cluster() -> ApiServer {
    let server = ApiServer::new();
    put_pod(&server, "first");
    put_pod(&server, "second");
    put_secret(&server, "token", "key", "old");
    server
}

fn put_pod(server: &ApiServer, name: &str) {
    server.put(PODS, pod("shop", name, "r"));
}

fn encoded(value: &str) -> Value {
    json!(ByteString(value.into()))
}

fn put_secret(server: &ApiServer, name: &str, key: &str, value: &str) {
    let write = json!({"time": trilby_runtime::now().to_string()});
    let metadata = json!({"name": name, "managedFields": [write]});
    let data = json!({key: encoded(value)});
    server.put(SECRETS, json!({"metadata": metadata, "data": data}));
}

/// Returns the fields of a resource of any kind that references `secret`. It is an hour old.
fn using(secret: &str) -> Value {
    let entries = secret_reference(secret);
    let created = trilby_runtime::now() - Duration::from_hours(1);
    json!({
        "metadata": {"creationTimestamp": created.to_string()},
        "spec": {"metadata": entries, "headers": entries, "tracing": {"otel": {"headers": entries}}},
        "status": {"conditions": [{"type": "SecretsResolved", "status": "True"}]},
    })
}

/// Starts an operator that has the resource `r`, and waits until it has read the Secrets.
#[expect(
    clippy::disallowed_methods,
    reason = "tests have no `Process` to spawn tasks on"
)]
async fn operator(server: &ApiServer, kind: Kind, fields: Value) -> Fixture {
    let mut fixture = Fixture::new(json!([]));
    let caches = Caches::new(&server.client(), None);
    fixture.stores = caches.stores.clone();
    for store in fixture.stores.all() {
        store.reset(Vec::new());
    }
    fixture.add(kind, "r", fields);
    tokio::spawn(caches.clone().follow_secrets_and_pods());
    let stopping = fixture.stopping.clone();
    fixture.api = Api::new(caches, &server.client(), "dapr-system", stopping);
    sleep(MINUTE / 2).await;
    fixture
}

/// Like [`operator`], in a new cluster whose Secret has not changed for an hour.
async fn settled(kind: Kind, fields: Value) -> (ApiServer, Fixture) {
    let server = cluster();
    sleep(Duration::from_hours(1)).await;
    let fixture = operator(&server, kind, fields).await;
    (server, fixture)
}

async fn next_has(events: &mut Events<Update>, value: &str) -> bool {
    let sent = next(events).await.1.to_string();
    let forms = [json!(value), encoded(value)];
    forms.iter().any(|form| sent.contains(&form.to_string()))
}

#[rstest]
#[case::header(Kind::HttpEndpoint, using("token"))]
#[case::tracing_header(Kind::Configuration, using("token"))]
#[tokio::test(start_paused = true)]
async fn changed_value_restarts_replicas_in_batches(#[case] kind: Kind, #[case] fields: Value) {
    let (server, fixture) = settled(kind, fields).await;
    let mut first = fixture.watch(kind, 1).await.unwrap();
    let mut second = fixture.watch(kind, 2).await.unwrap();
    assert!(is_quiet_for(&mut first, MINUTE).await);
    put_secret(&server, "token", "key", "new");
    assert!(next_has(&mut first, "new").await);
    assert!(is_quiet_for(&mut second, 50 * SECOND).await);
    assert!(next_has(&mut second, "new").await);
    assert!(is_quiet_for(&mut first, 5 * MINUTE).await);
}

#[tokio::test(start_paused = true)]
async fn rotation_does_not_interrupt_the_only_pod_of_an_app() {
    let (server, fixture) = settled(Kind::HttpEndpoint, using("token")).await;
    assert!(server.delete(&format!("{PODS}/second")));
    let mut events = fixture.watch(Kind::HttpEndpoint, 1).await.unwrap();
    put_secret(&server, "token", "key", "new");
    assert!(is_quiet_for(&mut events, 5 * MINUTE).await);
    put_pod(&server, "second");
    assert!(next_has(&mut events, "new").await);
}

#[tokio::test(start_paused = true)]
async fn rotated_certificate_arrives_only_when_daprd_can_load_it() {
    let tls = json!({"rootCA": secret_reference("token")[0]});
    let (server, fixture) = settled(Kind::HttpEndpoint, json!({"spec": {"clientTLS": tls}})).await;
    let mut events = fixture.watch(Kind::HttpEndpoint, 1).await.unwrap();
    put_secret(&server, "token", "key", "not PEM");
    assert!(is_quiet_for(&mut events, 5 * MINUTE).await);
    put_secret(&server, "token", "renamed", "new");
    assert!(is_quiet_for(&mut events, 5 * MINUTE).await);
    let certificate = rcgen::generate_simple_self_signed([]).unwrap().cert.pem();
    put_secret(&server, "token", "key", &certificate);
    assert!(next_has(&mut events, &certificate).await);
}

#[rstest]
#[case::same_value(Kind::HttpEndpoint, |server: &ApiServer| put_secret(server, "token", "key", "old"))]
#[case::removed_key(Kind::HttpEndpoint, |server: &ApiServer| put_secret(server, "token", "other", "new"))]
#[case::deleted(Kind::HttpEndpoint, |server: &ApiServer| assert!(server.delete(&format!("{SECRETS}/token"))))]
#[case::listed_by_daprd(Kind::Component, |server: &ApiServer| put_secret(server, "token", "key", "new"))]
#[tokio::test(start_paused = true)]
async fn sends_no_needless_event(#[case] kind: Kind, #[case] change: fn(&ApiServer)) {
    let (server, fixture) = settled(kind, using("token")).await;
    let mut events = fixture.watch(kind, 1).await.unwrap();
    change(&server);
    assert!(is_quiet_for(&mut events, 5 * MINUTE).await);
}

#[tokio::test(start_paused = true)]
async fn endpoint_arrives_when_its_secret_is_created() {
    let (server, fixture) = settled(Kind::HttpEndpoint, using("late")).await;
    let mut events = fixture.watch(Kind::HttpEndpoint, 1).await.unwrap();
    put_secret(&server, "late", "key", "new");
    assert!(next_has(&mut events, "new").await);
}

#[rstest]
#[tokio::test(start_paused = true)]
async fn rotation_waits_while_the_restart_would_lose_a_resource(
    #[values(Kind::Configuration, Kind::HttpEndpoint)] lost: Kind,
) {
    let (server, fixture) = settled(lost, using("late")).await;
    fixture.add(Kind::HttpEndpoint, "rotated", using("token"));
    sleep(MINUTE).await;
    call!(fixture, list_http_endpoints(ListHttpEndpointsRequest)).unwrap();
    let mut events = fixture.watch(Kind::HttpEndpoint, 1).await.unwrap();
    put_secret(&server, "token", "key", "new");
    assert!(is_quiet_for(&mut events, 5 * MINUTE).await);
    put_secret(&server, "late", "key", "other");
    assert!(next_has(&mut events, "new").await);
}

/// A sidecar lists its endpoints some time before it opens its stream. It would restart forever if
/// it got a change that the list already had.
#[rstest]
#[case::rotated(|server: &ApiServer, _: &Fixture| put_secret(server, "token", "key", "new"))]
#[case::written(|_: &ApiServer, fixture: &Fixture| fixture.add(Kind::HttpEndpoint, "new", using("token")))]
#[tokio::test(start_paused = true)]
async fn replays_only_what_changed_after_the_list(
    #[case] change: fn(&ApiServer, &Fixture),
    #[values(false, true)] lists_again: bool,
) {
    let (server, fixture) = settled(Kind::HttpEndpoint, using("token")).await;
    call!(fixture, list_http_endpoints(ListHttpEndpointsRequest)).unwrap();
    sleep(SECOND).await;
    change(&server, &fixture);
    sleep(SECOND).await;
    if lists_again {
        call!(fixture, list_http_endpoints(ListHttpEndpointsRequest)).unwrap();
    }
    let mut events = fixture.watch(Kind::HttpEndpoint, 1).await.unwrap();
    assert_eq!(is_quiet_for(&mut events, MINUTE).await, lists_again);
}

/// An operator that shuts down must not restart all remaining replicas at once.
#[rstest]
#[tokio::test(start_paused = true)]
async fn next_operator_sends_pending_rotation(
    #[values(Kind::Configuration, Kind::HttpEndpoint)] kind: Kind,
) {
    let (server, fixture) = settled(kind, using("token")).await;
    let mut first = fixture.watch(kind, 1).await.unwrap();
    let mut second = fixture.watch(kind, 2).await.unwrap();
    put_secret(&server, "token", "key", "new");
    next(&mut first).await;
    assert!(is_quiet_for(&mut second, 5 * SECOND).await);
    fixture.stopping.cancel();
    assert!(second.next().await.is_none());

    let fixture = operator(&server, kind, using("token")).await;
    let mut second = fixture.watch(kind, 2).await.unwrap();
    assert!(next_has(&mut second, "new").await);
}

#[tokio::test(start_paused = true)]
async fn mcp_server_differs_only_after_its_client_secret_has_changed() {
    let auth = json!({"oauth2": secret_reference("token")[0]});
    let fields =
        json!({"spec": {"endpoint": {"sse": {"auth": auth}}, "catalog": {"tags": ["own"]}}});
    let (server, fixture) = settled(Kind::McpServer, fields).await;
    let list_with = async |value: &str| {
        put_secret(&server, "token", "key", value);
        sleep(SECOND).await;
        let mut list = call!(fixture, list_mcp_servers(ListMcpServersRequest)).unwrap();
        let spec = list[0]["spec"].take();
        assert_eq!(spec["endpoint"]["sse"]["auth"], auth, "has no value");
        assert_eq!(spec["catalog"]["tags"][0], "own");
        spec
    };
    let before = list_with("old").await;
    assert_eq!(list_with("old").await, before);
    assert_ne!(list_with("new").await, before);
    server.delete(&format!("{SECRETS}/token"));
    sleep(SECOND).await;
    assert_eq!(fixture.withheld(Kind::McpServer).await, ["r"]);
}
