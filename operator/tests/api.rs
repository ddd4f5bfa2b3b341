//! The API in memory: who may call what, and what they get.

#![expect(clippy::unwrap_used, reason = "a test may fail loudly")]

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{Stream, StreamExt};
use prost::Message;
use rstest::rstest;
use serde_json::{Value, json};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Request, Response, Status};
use trilby_identity_core::SpiffeId;
use trilby_k8s::testing::answers;
use trilby_model::Kind;
use trilby_net::Peer;
use trilby_operator::{
    api::Api,
    store::{Store, Stores},
};
use trilby_operator_core::resource::Resource;
use trilby_proto::operator::v1::{self as v1, ResourceEventType, operator_server::Operator};

type Events<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// What happened, and the resource.
type Update = (ResourceEventType, Value);

const APP: &str = "spiffe://public/ns/shop/app";

struct Fixture {
    api: Api,
    stores: Stores,
    stopping: CancellationToken,
    /// Those of the cluster. If they are text, they cannot be listed.
    pods: Arc<Mutex<Value>>,
}

/// The resources that an app of the namespace `shop` gets by an rpc.
macro_rules! call {
    ($fixture:expr, $rpc:ident($request:ident $(, $name:ident)?)) => {{
        let message = v1::$request { namespace: "shop".into(), $($name: $name.into())? };
        let response = $fixture.api.$rpc(request(Some(APP), 1, message)).await;
        response.map(|it| resources(it.get_ref()))
    }};
}

impl Fixture {
    /// An API over empty stores, in a cluster with these pods. Of Secrets there are `redis` and `large`;
    /// `broken` cannot be read.
    fn new(pods: Value) -> Self {
        let pods = Arc::new(Mutex::new(pods));
        let known = Arc::clone(&pods);
        let client = answers(move |_, path| match path {
            "/api/v1/pods" | "/api/v1/namespaces/shop/pods" => {
                let pods = known.lock().unwrap().clone();
                let code = if pods.is_string() { 500 } else { 200 };
                (code, json!({"items": pods}))
            }
            "/api/v1/namespaces/shop/secrets/redis" => {
                (200, json!({"metadata": {}, "data": {"key": "c3VwZXI="}}))
            }
            "/api/v1/namespaces/shop/secrets/large" => {
                let data = json!({"key": "A".repeat(1 << 20)});
                (200, json!({"metadata": {}, "data": data}))
            }
            "/api/v1/namespaces/shop/secrets/broken" => (500, json!({"code": 500})),
            path if path.contains("/secrets/") => (404, json!({"code": 404, "reason": "NotFound"})),
            _ => (200, json!({"items": []})),
        })
        .client();
        let stores = Stores::default();
        for store in stores.all() {
            store.reset(Vec::new());
        }
        let stopping = CancellationToken::new();
        let namespace = "dapr-system";
        let api = Api::new(stores.clone(), &client, namespace, None, stopping.clone());
        Self {
            api,
            stores,
            stopping,
            pods,
        }
    }

    fn add(&self, kind: Kind, name: &str, fields: Value) {
        self.stores.of(kind).apply(resource(kind, name, fields));
    }

    fn add_with_secret(&self, name: &str, secret: &str) {
        let spec = json!({"spec": {"metadata": secret_reference(secret)}});
        self.add(Kind::Component, name, spec);
    }

    async fn components(&self) -> Result<Vec<Value>, Status> {
        call!(self, list_components(ListComponentsRequest))
    }

    async fn configuration(&self, name: &str) -> Result<Value, Status> {
        let response = call!(self, get_configuration(GetConfigurationRequest, name));
        response.map(|mut it| it.remove(0))
    }

    /// The stream of a replica of `app`, which is known by its address.
    async fn watch(&self, kind: Kind, replica: u8) -> Result<Events<Update>, Status> {
        macro_rules! watch {
            ($rpc:ident($request:ident)) => {{
                let namespace = "shop".into();
                let request = request(Some(APP), replica, v1::$request { namespace });
                self.api.$rpc(request).await.map(updates)
            }};
        }
        match kind {
            Kind::Component => watch!(component_update(ComponentUpdateRequest)),
            Kind::Configuration => watch!(configuration_update(ConfigurationUpdateRequest)),
            Kind::Resiliency => watch!(resiliency_update(ResiliencyUpdateRequest)),
            _ => unreachable!("no test watches {kind:?}"),
        }
    }

    /// The streams of two replicas after a change of Resiliency `r`: one was sent it, the other waits.
    async fn restart_first(&self, change: impl FnOnce(&Store, Resource)) -> [Events<Update>; 2] {
        let kind = Kind::Resiliency;
        let mut first = self.watch(kind, 1).await.unwrap();
        let mut second = self.watch(kind, 2).await.unwrap();
        change(self.stores.of(kind), resource(kind, "r", json!({})));
        next(&mut first).await;
        assert!(is_quiet_for(&mut second, Duration::from_secs(50)).await);
        [first, second]
    }
}

fn resource(kind: Kind, name: &str, mut fields: Value) -> Resource {
    fields["metadata"]["name"] = name.into();
    fields["metadata"]["namespace"] = "shop".into();
    Resource::new(kind, fields).unwrap()
}

/// A request from a peer with this ID in its certificate, or from one without a certificate.
fn request<T>(id: Option<&str>, replica: u8, message: T) -> Request<T> {
    let address = SocketAddr::from(([10, 0, 0, replica], 1));
    let id = id.map(|id| SpiffeId::new(id).unwrap());
    let mut request = Request::new(message);
    request.extensions_mut().insert(Peer::new(address, id));
    request
}

/// The resources of any response: all have them in the same place.
fn resources(response: &impl Message) -> Vec<Value> {
    let list = v1::ListComponentResponse::decode(&*response.encode_to_vec()).unwrap();
    let documents = list.components.iter();
    documents
        .map(|it| serde_json::from_slice(it).unwrap())
        .collect()
}

/// All events are alike, too.
fn updates<T: Message + 'static>(events: Response<Events<T>>) -> Events<Update> {
    let update = |event: T| {
        let event = v1::ComponentUpdateEvent::decode(&*event.encode_to_vec()).unwrap();
        (event.r#type(), resources(&event).remove(0))
    };
    Box::pin(events.into_inner().map(move |event| event.map(update)))
}

async fn next(events: &mut Events<Update>) -> Update {
    let event = timeout(Duration::from_hours(1), events.next()).await;
    event.unwrap().unwrap().unwrap()
}

async fn is_quiet_for(events: &mut Events<Update>, duration: Duration) -> bool {
    timeout(duration, events.next()).await.is_err()
}

fn secret_reference(secret: &str) -> Value {
    json!([{"name": "a", "secretKeyRef": {"name": secret, "key": "key"}}])
}

/// Calls every rpc for a namespace with this ID, if any, and returns how each went.
async fn call_all(api: &Api, id: Option<&str>, namespace: &str) -> Vec<(&'static str, Code)> {
    let namespace = namespace.to_owned();
    let mut codes = Vec::new();
    macro_rules! call_all {
        ($($rpc:ident($message:expr)),* $(,)?) => {$(
            let result = api.$rpc(request(id, 1, $message)).await;
            codes.push((stringify!($rpc), result.map_or_else(|status| status.code(), |_| Code::Ok)));
        )*};
        ($($rpc:ident $request:ident $($name:ident)?;)*) => {
            call_all!($($rpc(v1::$request {
                namespace: namespace.clone(),
                $($name: "absent".into())?
            })),*)
        };
    }
    call_all!(list_subscriptions(()));
    call_all! {
        list_components ListComponentsRequest;
        get_configuration GetConfigurationRequest name;
        get_resiliency GetResiliencyRequest name;
        list_resiliency ListResiliencyRequest;
        list_subscriptions_v2 ListSubscriptionsRequest;
        list_http_endpoints ListHttpEndpointsRequest;
        list_mcp_servers ListMcpServersRequest;
        list_workflow_access_policy ListWorkflowAccessPolicyRequest;
        component_update ComponentUpdateRequest;
        subscription_update SubscriptionUpdateRequest;
        http_endpoint_update HttpEndpointUpdateRequest;
        mcp_server_update McpServerUpdateRequest;
        configuration_update ConfigurationUpdateRequest;
        resiliency_update ResiliencyUpdateRequest;
        workflow_access_policy_update WorkflowAccessPolicyUpdateRequest;
    }
    codes
}

#[rstest]
#[case::foreign(Some(APP), "bank")]
#[case::none(Some(APP), "")]
#[case::prefix(Some(APP), "shop-2")]
#[case::case_differs(Some(APP), "Shop")]
#[case::no_workload(Some("spiffe://public/service/shop"), "shop")]
#[case::no_app(Some("spiffe://public/ns/shop"), "shop")]
#[case::no_certificate(None, "shop")]
#[tokio::test]
async fn every_rpc_denies_what_is_not_the_callers(
    #[case] id: Option<&str>,
    #[case] namespace: &str,
) {
    let fixture = Fixture::new(json!([]));
    let codes = call_all(&fixture.api, id, namespace).await;
    assert_eq!(codes.len(), 16);
    for (rpc, code) in codes {
        assert_eq!(code, Code::PermissionDenied, "{rpc}");
    }
}

#[rstest]
#[case(APP)]
#[case("spiffe://other.domain/ns/shop/app/and/more")]
#[tokio::test]
async fn every_rpc_serves_the_callers_own(#[case] id: &str) {
    let fixture = Fixture::new(json!([]));
    for (rpc, code) in call_all(&fixture.api, Some(id), "shop").await {
        let expected = match rpc {
            "get_resiliency" => Code::NotFound,
            "get_configuration" | "list_subscriptions" => Code::PermissionDenied,
            _ => Code::Ok,
        };
        assert_eq!(code, expected, "{rpc}");
    }
}

/// Clients look for the phrase about namespaces.
#[rstest]
#[case(
    Some(APP),
    "identity does not match requested namespace exp=bank got=shop"
)]
#[case(None, "the identity of the caller could not be determined")]
#[tokio::test]
async fn a_denial_says_why(#[case] id: Option<&str>, #[case] text: &str) {
    let namespace = "bank".into();
    let request = request(id, 1, v1::ListComponentsRequest { namespace });
    let denied = Fixture::new(json!([])).api.list_components(request).await;
    assert_eq!(denied.unwrap_err().message(), text);
}

/// The secrets of what is for others are not even read: one that can't be would fail the list.
#[tokio::test]
async fn no_list_has_what_is_for_other_apps() {
    let fixture = Fixture::new(json!([]));
    let headers = secret_reference("broken");
    let spec = json!({
        "metadata": headers, "headers": headers, "endpoint": {"sse": {"headers": headers}},
    });
    for kind in Kind::ALL {
        fixture.add(kind, "others", json!({"scopes": ["other"], "spec": spec}));
        fixture.add(kind, "mine", json!({"scopes": ["other", "app"]}));
        fixture.add(kind, "all", json!({"scopes": []}));
    }
    for list in [
        call!(fixture, list_components(ListComponentsRequest)),
        call!(fixture, list_subscriptions_v2(ListSubscriptionsRequest)),
        call!(fixture, list_resiliency(ListResiliencyRequest)),
        call!(fixture, list_http_endpoints(ListHttpEndpointsRequest)),
        call!(fixture, list_mcp_servers(ListMcpServersRequest)),
        call!(
            fixture,
            list_workflow_access_policy(ListWorkflowAccessPolicyRequest)
        ),
    ] {
        let list = list.unwrap();
        let names: Vec<&Value> = list.iter().map(|it| &it["metadata"]["name"]).collect();
        assert_eq!(names, ["all", "mine"], "{list:?}");
        let is_typed = |it: &Value| it["apiVersion"].is_string() && it["kind"].is_string();
        assert!(list.iter().all(is_typed), "{list:?}");
    }
}

#[tokio::test]
async fn a_resiliency_for_other_apps_is_not_there() {
    let fixture = Fixture::new(json!([]));
    fixture.add(Kind::Resiliency, "mine", json!({"scopes": ["app"]}));
    fixture.add(Kind::Resiliency, "others", json!({"scopes": ["other"]}));
    for (name, is_found) in [("mine", true), ("others", false), ("missing", false)] {
        match call!(fixture, get_resiliency(GetResiliencyRequest, name)) {
            Ok(found) => assert!(is_found && found[0]["metadata"]["name"] == name),
            Err(status) => {
                assert!(!is_found && status.code() == Code::NotFound);
                let text = format!("resiliency shop/{name} not found");
                assert_eq!(status.message(), text);
            }
        }
    }
}

/// A pod of an app in the namespace `shop`, or another.
fn pod(namespace: &str, name: &str, configuration: &str) -> Value {
    json!({"metadata": {"name": name, "namespace": namespace, "annotations": {
        "dapr.io/enabled": "true", "dapr.io/app-id": "app", "dapr.io/config": configuration,
    }}})
}

/// daprd ends when it is denied its Configuration, and asks again when nobody knows.
#[rstest]
#[case::own(json!([pod("shop", "p", "mine")]), Code::Ok, "")]
#[case::of_others(json!([pod("shop", "p", "other")]), Code::PermissionDenied,
    "configuration shop/mine is not assigned to app app")]
#[case::other_namespace(json!([pod("bank", "p", "mine")]), Code::PermissionDenied,
    "configuration shop/mine is not assigned to app app")]
#[case::doubt(json!("no answer"), Code::Unavailable,
    "failed to resolve assigned configuration for app app in namespace shop: ")]
#[tokio::test]
async fn an_app_gets_the_configuration_that_its_pods_name(
    #[case] pods: Value,
    #[case] expected: Code,
    #[case] text: &str,
) {
    let fixture = Fixture::new(pods);
    let headers = secret_reference("redis");
    let spec = json!({"spec": {"tracing": {"otel": {"headers": headers}}}});
    fixture.add(Kind::Configuration, "mine", spec);
    let status = match fixture.configuration("mine").await {
        Ok(configuration) => {
            let header = &configuration["spec"]["tracing"]["otel"]["headers"][0];
            assert_eq!(header["value"], "super");
            Status::ok("")
        }
        Err(status) => status,
    };
    assert_eq!(status.code(), expected);
    assert!(status.message().starts_with(text), "{status:?}");
}

#[tokio::test]
async fn a_denial_is_no_longer_true_when_a_pod_comes() {
    let fixture = Fixture::new(json!([pod("shop", "p-1", "old")]));
    fixture.add(Kind::Configuration, "new", json!({}));
    assert!(fixture.configuration("new").await.is_err());
    *fixture.pods.lock().unwrap() = json!([pod("shop", "p-1", "old"), pod("shop", "p-2", "new")]);
    assert!(fixture.configuration("new").await.is_ok());
}

/// A component that is left out would be unloaded, so a secret that may exist fails the call.
#[tokio::test]
async fn a_missing_secret_leaves_the_others_and_an_unreadable_one_fails_the_call() {
    let fixture = Fixture::new(json!([]));
    for (name, secret) in [("a", "redis"), ("b", "missing"), ("c", "redis")] {
        fixture.add_with_secret(name, secret);
    }
    let components = fixture.components().await.unwrap();
    assert_eq!(components.len(), 2);
    for component in &components {
        assert_eq!(component["spec"]["metadata"][0]["value"], "c3VwZXI=");
    }
    fixture.add_with_secret("unsure", "broken");
    let status = fixture.components().await.unwrap_err();
    assert_eq!(status.code(), Code::Unknown);
    let text = status.message();
    assert!(text.starts_with("read Secret shop/broken: "), "{text}");
}

/// The resource was created at midnight.
#[rstest]
#[case::deleted_just_now("True", "00:00:02", true)]
#[case::deleted_a_while_ago("False", "09:00:00", true)]
#[case::never_there("False", "00:00:02", false)]
#[tokio::test]
async fn running_sidecars_keep_what_has_lost_its_secret(
    #[case] status: &str,
    #[case] since: &str,
    #[case] is_kept: bool,
) {
    let fixture = Fixture::new(json!([]));
    let condition = json!({"type": "SecretsResolved", "status": status, "lastTransitionTime": format!("2026-01-01T{since}Z")});
    let fields = json!({"metadata": {"creationTimestamp": "2026-01-01T00:00:00Z"},
        "spec": {"metadata": secret_reference("missing")}, "status": {"conditions": [condition]}});
    fixture.add(Kind::Component, "a", fields);
    let stream = fixture.watch(Kind::Component, 1).await.unwrap();
    assert_eq!(fixture.components().await.is_err(), is_kept);
    drop(stream);
    assert_eq!(
        fixture.components().await.unwrap().len(),
        0,
        "one that starts does without"
    );
}

#[tokio::test]
async fn references_do_not_multiply_a_secret_without_bound() {
    let fixture = Fixture::new(json!([]));
    let spec = json!({"metadata": vec![&secret_reference("large")[0]; 5]});
    fixture.add(Kind::Component, "many", json!({"spec": spec}));
    assert!(fixture.components().await.unwrap().is_empty());
    for name in 0..33 {
        fixture.add_with_secret(&name.to_string(), "large");
    }
    let code = fixture.components().await.err().map(|it| it.code());
    assert_eq!(code, Some(Code::ResourceExhausted));
}

#[tokio::test]
async fn a_kind_that_came_later_may_be_missing() {
    let fixture = Fixture::new(json!([]));
    for store in fixture.stores.all() {
        store.set_missing();
    }
    let codes = call_all(&fixture.api, Some(APP), "shop").await;
    for expected in [
        ("list_components", Code::Unknown),
        ("list_resiliency", Code::Unknown),
        ("list_mcp_servers", Code::Ok),
        ("list_workflow_access_policy", Code::Ok),
    ] {
        assert!(codes.contains(&expected), "{expected:?} in {codes:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_has_changes_as_they_came() {
    let fixture = Fixture::new(json!([]));
    fixture.add(Kind::Component, "before", json!({}));
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    fixture.add(Kind::Component, "c", json!({"spec": {"type": "x"}}));
    let resource = json!({"metadata": {"name": "c", "namespace": "shop"}, "spec": {"type": "x"}});
    let created = (ResourceEventType::Created, resource.clone());
    assert_eq!(next(&mut events).await, created);
    fixture.add(Kind::Component, "c", json!({"scopes": ["other"]}));
    let deleted = (ResourceEventType::Deleted, resource);
    assert_eq!(next(&mut events).await, deleted);
    fixture.add(Kind::Component, "c", json!({"scopes": ["app"]}));
    assert_eq!(next(&mut events).await.0, ResourceEventType::Created);
}

#[tokio::test(start_paused = true)]
async fn a_stream_continues_after_a_missing_secret_and_ends_if_one_cannot_be_read() {
    let fixture = Fixture::new(json!([]));
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    fixture.add_with_secret("bad", "missing");
    fixture.add_with_secret("good", "redis");
    let (_, component) = next(&mut events).await;
    assert_eq!(component["metadata"]["name"], "good");
    assert_eq!(component["spec"]["metadata"][0]["value"], "c3VwZXI=");
    let bad = resource(Kind::Component, "bad", json!({}));
    fixture.stores.of(Kind::Component).delete(&bad);
    assert_eq!(next(&mut events).await.0, ResourceEventType::Deleted);
    fixture.add_with_secret("unsure", "broken");
    let status = events.next().await.unwrap().unwrap_err();
    assert_eq!(status.code(), Code::Unavailable);
    assert!(events.next().await.is_none());
}

#[tokio::test]
async fn streams_end_quietly_when_the_process_stops() {
    let fixture = Fixture::new(json!([]));
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    fixture.stopping.cancel();
    assert!(events.next().await.is_none());
    let refused = fixture.watch(Kind::Component, 1).await;
    assert_eq!(refused.err().unwrap().code(), Code::Unavailable);
}

/// In a rollout these are those of old and new pods.
#[tokio::test(start_paused = true)]
async fn a_stream_has_the_configurations_that_the_pods_name_then() {
    let fixture = Fixture::new(json!(null));
    let mut events = fixture.watch(Kind::Configuration, 1).await.unwrap();
    fixture.add(Kind::Configuration, "first", json!({}));
    assert!(is_quiet_for(&mut events, Duration::from_mins(1)).await);
    *fixture.pods.lock().unwrap() = json!([
        pod("bank", "p", "other"),
        pod("shop", "p-1", "old"),
        pod("shop", "p-2", "new"),
    ]);
    for name in ["old", "other", "new"] {
        fixture.add(Kind::Configuration, name, json!({}));
    }
    for name in ["old", "new"] {
        assert_eq!(next(&mut events).await.1["metadata"]["name"], name);
    }
}

#[tokio::test(start_paused = true)]
async fn replicas_restart_one_after_the_other() {
    let fixture = Fixture::new(json!([]));
    let [first, mut second] = fixture.restart_first(Store::apply).await;
    drop(first);
    let _back = fixture.watch(Kind::Resiliency, 1).await;
    fixture.add(Kind::Resiliency, "r", json!({"spec": "newer"}));
    let (event_type, resiliency) = next(&mut second).await;
    assert_eq!(event_type, ResourceEventType::Created);
    assert_eq!(resiliency["spec"], "newer");
}

/// The canary is replica 0. Replica 1 lists Components, first while it runs and then while it restarts.
#[tokio::test(start_paused = true)]
async fn a_component_written_while_the_operator_was_down_goes_to_the_canary_first() {
    let pod = |replica: u8| {
        let sidecar =
            json!({"name": "daprd", "ready": true, "image": "", "imageID": "", "restartCount": 0});
        json!({
            "metadata": {"name": format!("p-{replica}"), "labels": {"dapr.io/app-id": "app"}},
            "spec": {"containers": [{"name": "daprd"}]},
            "status": {"podIP": format!("10.0.0.{replica}"), "containerStatuses": [sidecar]},
        })
    };
    let fixture = Fixture::new(json!([pod(0), pod(1)]));
    let mut canary = fixture.watch(Kind::Component, 0).await.unwrap();
    let mut other = fixture.watch(Kind::Component, 1).await.unwrap();
    let written = trilby_runtime::now() - Duration::from_hours(1);
    let metadata = json!({"creationTimestamp": written.to_string()});
    fixture.add(Kind::Component, "c", json!({"metadata": metadata}));
    next(&mut canary).await;
    assert!(is_quiet_for(&mut other, Duration::from_secs(5)).await);
    let refusal = fixture.components().await.unwrap_err();
    assert_eq!(refusal.code(), Code::Unavailable);
    drop(other);
    assert_eq!(fixture.components().await.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn no_replica_restarts_while_it_may_be_loading_a_component() {
    let fixture = Fixture::new(json!([]));
    let mut events = fixture.watch(Kind::Resiliency, 1).await.unwrap();
    fixture.add(Kind::Resiliency, "r", json!({}));
    let written = json!({"metadata": {"creationTimestamp": trilby_runtime::now().to_string()}});
    fixture.add(Kind::Component, "c", written);
    assert!(is_quiet_for(&mut events, Duration::from_secs(20)).await);
    next(&mut events).await;
}

#[rstest]
#[tokio::test(start_paused = true)]
async fn no_replica_restarts_while_it_would_lose_a_component(#[values(false, true)] stops: bool) {
    let fixture = Fixture::new(json!([]));
    let add = |secret| {
        let condition = json!({"type": "SecretsResolved", "status": "True"});
        let spec = json!({"metadata": secret_reference(secret)});
        let fields = json!({"spec": spec, "status": {"conditions": [condition]}});
        fixture.add(Kind::Component, "c", fields);
    };
    add("missing");
    fixture.add(Kind::Resiliency, "r", json!({}));
    let mut events = fixture.watch(Kind::Resiliency, 1).await.unwrap();
    let deleted = resource(Kind::Resiliency, "r", json!({}));
    fixture.stores.of(Kind::Resiliency).delete(&deleted);
    assert!(is_quiet_for(&mut events, Duration::from_mins(5)).await);
    if stops {
        fixture.stopping.cancel();
    } else {
        add("redis");
    }
    assert_eq!(events.next().await.is_none(), stops);
}

#[tokio::test(start_paused = true)]
async fn what_makes_no_replica_restart_is_sent_to_all_at_once() {
    let fixture = Fixture::new(json!([]));
    fixture.add(Kind::Resiliency, "r", json!({}));
    let mut streams = Vec::new();
    for replica in 0..3 {
        streams.push(fixture.watch(Kind::Resiliency, replica).await.unwrap());
    }
    let labelled = json!({"metadata": {"labels": {"a": "b"}}});
    fixture.add(Kind::Resiliency, "r", labelled);
    for stream in &mut streams {
        assert!(!is_quiet_for(stream, Duration::from_millis(1)).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_that_waits_is_sent_when_the_process_stops() {
    let fixture = Fixture::new(json!([]));
    fixture.add(Kind::Resiliency, "r", json!({}));
    let delete = |store: &Store, it| store.delete(&it);
    let [_first, mut second] = fixture.restart_first(delete).await;
    fixture.stopping.cancel();
    assert_eq!(next(&mut second).await.0, ResourceEventType::Deleted);
    assert!(second.next().await.is_none());
}

/// The operator that the sidecar connects to next sends what was written lately.
#[tokio::test(start_paused = true)]
async fn an_update_that_waits_is_sent_by_the_next_operator() {
    let fixture = Fixture::new(json!([]));
    let [_first, mut second] = fixture.restart_first(Store::apply).await;
    fixture.stopping.cancel();
    assert!(second.next().await.is_none());

    let written = json!({"metadata": {"creationTimestamp": jiff::Timestamp::now().to_string()}});
    let fixture = Fixture::new(json!([]));
    fixture.add(Kind::Resiliency, "r", written);
    let mut second = fixture.watch(Kind::Resiliency, 2).await.unwrap();
    assert_eq!(next(&mut second).await.1["metadata"]["name"], "r");
}
