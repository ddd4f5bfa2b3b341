//! In-memory tests of the operator API: authorization, list responses and update streams.

mod logs;
mod revocation;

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
use trilby_k8s::testing::{Script, scripted_api};
use trilby_model::Kind;
use trilby_net::Peer;
use trilby_operator::{
    Caches,
    api::Api,
    store::{Store, Stores},
};
use trilby_operator_core::{resource::Resource, secret_cache::FORBIDDEN_TIME};
use trilby_proto::operator::v1::{self as v1, ResourceEventType, operator_server::Operator};
use trilby_sidecar::shared::ReplicaSize;

pub(crate) type Events<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// An event type and the resource that it applies to.
pub(crate) type Update = (ResourceEventType, Value);

pub(crate) const APP: &str = "spiffe://public/ns/shop/app";

struct Fixture {
    api: Api,
    stores: Stores,
    stopping: CancellationToken,
    /// The pods in the cluster. If the value is a JSON string, listing the pods of a namespace
    /// fails. If it is null, the pod watch fails too.
    pods: Arc<Mutex<Value>>,
    api_server: Script,
}

/// Calls an RPC as a starting sidecar in the namespace `shop` and returns the resources in the
/// response.
macro_rules! call {
    ($fixture:expr, $rpc:ident($request:ident $(, $name:ident)?)) => {{
        let message = v1::$request { namespace: "shop".into(), $($name: $name.into())? };
        let mut request = request(Some(APP), 1, message);
        request.set_timeout(Duration::from_secs(5));
        let response = $fixture.api.$rpc(request).await;
        response.map(|response| resources(response.get_ref()))
    }};
}

// Declared after the macro, which it uses.
mod protection;
mod rotation;

impl Fixture {
    /// Creates an API with empty stores in a cluster with the given pods. The Secrets `redis`, `empty`
    /// and `large` exist, reading the Secret `broken` fails, and the Secret `private` is forbidden.
    /// The watches stay empty, as if they lagged behind the cluster.
    #[expect(
        clippy::disallowed_methods,
        reason = "tests have no `Process` to spawn tasks on"
    )]
    fn new(pods: Value) -> Self {
        let pods = Arc::new(Mutex::new(pods));
        let known = Arc::clone(&pods);
        let api_server = scripted_api(move |_, path| match path {
            "/api/v1/pods" if known.lock().unwrap().is_null() => (500, json!({"code": 500})),
            "/api/v1/pods" => (
                200,
                json!({"metadata": {"resourceVersion": "1"}, "items": []}),
            ),
            "/api/v1/namespaces/shop/pods" => {
                let pods = known.lock().unwrap().clone();
                let code = if pods.is_array() { 200 } else { 500 };
                (code, json!({"items": pods}))
            }
            "/api/v1/namespaces/shop/secrets/redis" => {
                (200, json!({"metadata": {}, "data": {"key": "c3VwZXI="}}))
            }
            "/api/v1/namespaces/shop/secrets/empty" => {
                (200, json!({"metadata": {}, "data": {"token": ""}}))
            }
            "/api/v1/namespaces/shop/secrets/large" => {
                let data = json!({"key": "A".repeat(1 << 20)});
                (200, json!({"metadata": {}, "data": data}))
            }
            "/api/v1/namespaces/shop/secrets/broken" => (500, json!({"code": 500})),
            "/api/v1/namespaces/shop/secrets/private" => {
                (403, json!({"code": 403, "reason": "Forbidden"}))
            }
            path if path.contains("/secrets/") => (404, json!({"code": 404, "reason": "NotFound"})),
            _ => (200, json!({"items": []})),
        });
        let client = api_server.client();
        let caches = Caches::new(&client, None);
        let stores = caches.stores.clone();
        tokio::spawn(caches.clone().follow_secrets_and_pods());
        for store in stores.all() {
            store.reset(Vec::new());
        }
        let stopping = CancellationToken::new();
        let namespace = "dapr-system";
        let api = Api::new(caches, &client, namespace, stopping.clone());
        Self {
            api,
            stores,
            stopping,
            pods,
            api_server,
        }
    }

    fn with_canaries(self) -> Self {
        Self {
            api: self.api.with_canaries(&self.api_server.client()),
            ..self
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

    /// Lists Components or `MCPServer`s as the running replica 1. Returns the names of the entries
    /// that daprd cannot parse.
    async fn withheld(&self, kind: Kind) -> Vec<Value> {
        let namespace = "shop".into();
        let mut list = if kind == Kind::Component {
            let request = request(Some(APP), 1, v1::ListComponentsRequest { namespace });
            resources(self.api.list_components(request).await.unwrap().get_ref())
        } else {
            let request = request(Some(APP), 1, v1::ListMcpServersRequest { namespace });
            resources(self.api.list_mcp_servers(request).await.unwrap().get_ref())
        };
        list.retain(|entry| {
            let time = entry["metadata"]["creationTimestamp"].as_str();
            time.is_some_and(|time| time.parse::<jiff::Timestamp>().is_err())
        });
        let names = list.into_iter();
        names
            .map(|mut entry| entry["metadata"]["name"].take())
            .collect()
    }

    async fn configuration(&self, name: &str) -> Result<Value, Status> {
        let response = call!(self, get_configuration(GetConfigurationRequest, name));
        response.map(|mut resources| resources.remove(0))
    }

    /// Opens an update stream for a replica of `app`. The replica number determines its address.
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
            Kind::HttpEndpoint => watch!(http_endpoint_update(HttpEndpointUpdateRequest)),
            Kind::McpServer => watch!(mcp_server_update(McpServerUpdateRequest)),
            Kind::Resiliency => watch!(resiliency_update(ResiliencyUpdateRequest)),
            _ => unreachable!("no test watches {kind:?}"),
        }
    }

    /// Opens streams for two replicas and changes the Resiliency `r`. On return, the first replica
    /// has received the change and the second is waiting.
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

pub(crate) fn resource(kind: Kind, name: &str, mut fields: Value) -> Resource {
    fields["metadata"]["name"] = name.into();
    fields["metadata"]["namespace"] = "shop".into();
    Resource::new(kind, fields).unwrap()
}

/// Builds a request from a peer with the given SPIFFE ID, or without a certificate if `id` is
/// `None`.
pub(crate) fn request<T>(id: Option<&str>, replica: u8, message: T) -> Request<T> {
    let address = SocketAddr::from(([10, 0, 0, replica], 1));
    let id = id.map(|id| SpiffeId::new(id).unwrap());
    let mut request = Request::new(message);
    request.extensions_mut().insert(Peer::new(address, id));
    request
}

/// Extracts the resources from any response type. All types use the same protobuf field number.
pub(crate) fn resources(response: &impl Message) -> Vec<Value> {
    let list = v1::ListComponentResponse::decode(&*response.encode_to_vec()).unwrap();
    let documents = list.components.iter();
    documents
        .map(|document| serde_json::from_slice(document).unwrap())
        .collect()
}

/// Decodes a stream of any event type. All event types have the same protobuf layout.
pub(crate) fn updates<T: Message + 'static>(events: Response<Events<T>>) -> Events<Update> {
    let update = |event: T| {
        let event = v1::ComponentUpdateEvent::decode(&*event.encode_to_vec()).unwrap();
        (event.r#type(), resources(&event).remove(0))
    };
    Box::pin(events.into_inner().map(move |event| event.map(update)))
}

pub(crate) async fn next(events: &mut Events<Update>) -> Update {
    let event = timeout(Duration::from_hours(1), events.next()).await;
    event.unwrap().unwrap().unwrap()
}

async fn is_quiet_for(events: &mut Events<Update>, duration: Duration) -> bool {
    timeout(duration, events.next()).await.is_err()
}

pub(crate) fn secret_reference(secret: &str) -> Value {
    json!([{"name": "a", "secretKeyRef": {"name": secret, "key": "key"}}])
}

/// Calls every RPC as the given SPIFFE ID, requesting the resources of `namespace`. Returns the
/// status code of each call.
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
async fn every_rpc_denies_other_namespaces_and_unidentified_callers(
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
async fn every_rpc_serves_own_namespace(#[case] id: &str) {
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

/// Checks that the message of a denied request gives the reason. Clients depend on the exact
/// wording of the namespace mismatch message.
#[rstest]
#[case(
    Some(APP),
    "identity does not match requested namespace exp=bank got=shop"
)]
#[case(None, "the identity of the caller could not be determined")]
#[tokio::test]
async fn denial_message_gives_reason(#[case] id: Option<&str>, #[case] text: &str) {
    let namespace = "bank".into();
    let request = request(id, 1, v1::ListComponentsRequest { namespace });
    let denied = Fixture::new(json!([])).api.list_components(request).await;
    assert_eq!(denied.unwrap_err().message(), text);
}

/// Checks that lists omit resources scoped to other apps, without reading their Secrets. Reading
/// the Secret `broken` would make the list fail.
#[tokio::test]
async fn lists_omit_resources_scoped_to_other_apps() {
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
        let names: Vec<&Value> = list
            .iter()
            .map(|resource| &resource["metadata"]["name"])
            .collect();
        assert_eq!(names, ["all", "mine"], "{list:?}");
        let is_typed =
            |resource: &Value| resource["apiVersion"].is_string() && resource["kind"].is_string();
        assert!(list.iter().all(is_typed), "{list:?}");
    }
}

#[tokio::test]
async fn resiliency_scoped_to_other_apps_is_not_found() {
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

/// Builds a pod of the app `app` that references a Configuration.
pub(crate) fn pod(namespace: &str, name: &str, configuration: &str) -> Value {
    json!({"metadata": {"name": name, "namespace": namespace, "annotations": {
        "dapr.io/enabled": "true", "dapr.io/app-id": "app", "dapr.io/config": configuration,
    }}})
}

/// Checks that an app can read only a Configuration that its pods reference. When daprd requests
/// its Configuration, it exits on `PERMISSION_DENIED` and retries on `UNAVAILABLE`.
#[rstest]
#[case::own(json!([pod("shop", "p", "mine")]), Code::Ok, "")]
#[case::not_referenced(json!([pod("shop", "p", "other")]), Code::PermissionDenied,
    "configuration shop/mine is not assigned to app app")]
#[case::other_namespace(json!([pod("bank", "p", "mine")]), Code::PermissionDenied,
    "configuration shop/mine is not assigned to app app")]
#[case::pod_list_fails(json!("list fails"), Code::Unavailable,
    "failed to resolve assigned configuration for app app in namespace shop: ")]
#[tokio::test]
async fn serves_only_configuration_that_app_pods_reference(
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

#[tokio::test(start_paused = true)]
async fn denial_lasts_only_a_second() {
    let fixture = Fixture::new(json!([pod("shop", "p-1", "old")]));
    fixture.add(Kind::Configuration, "new", json!({}));
    assert!(fixture.configuration("new").await.is_err());
    *fixture.pods.lock().unwrap() = json!([pod("shop", "p-1", "old"), pod("shop", "p-2", "new")]);
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(fixture.configuration("new").await.is_ok());
}

/// Checks two cases: a missing Secret omits its Component from the list, and an unreadable Secret
/// fails the whole list. An unreadable Secret may still exist. Omitting its Component would make
/// sidecars unload the Component.
#[tokio::test(start_paused = true)]
async fn missing_secret_omits_component_and_unreadable_secret_fails_list() {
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
    assert_eq!(status.code(), Code::Unavailable);
    let text = status.message();
    assert!(
        text.starts_with("failed to read Secret shop/broken: "),
        "{text}"
    );
}

/// Returns the fields of a resource that references a key of a Secret. `status` is the status of
/// its `SecretsResolved` condition.
fn with_key(secret: &str, key: &str, status: &str) -> Value {
    let entries = json!([{"name": "a", "secretKeyRef": {"name": secret, "key": key}}]);
    json!({
        "spec": {"metadata": entries, "endpoint": {"sse": {"headers": entries}}},
        "status": {"conditions": [{"type": "SecretsResolved", "status": status}]},
    })
}

/// Checks that a running sidecar keeps a broken resource, and receives the current Secrets of the
/// other resources on its stream.
#[rstest]
#[case::deleted_secret("missing")]
#[case::forbidden_secret("private")]
#[tokio::test(start_paused = true)]
async fn broken_resource_does_not_block_the_others(
    #[case] secret: &str,
    #[values(Kind::Component, Kind::McpServer)] kind: Kind,
) {
    let fixture = Fixture::new(json!([]));
    fixture.add(kind, "broken", with_key(secret, "key", "True"));
    fixture.add(kind, "working", with_key("redis", "key", "True"));
    tokio::time::sleep(FORBIDDEN_TIME * 2).await;
    assert_eq!(fixture.withheld(kind).await, ["broken"], "without a stream");
    let mut own = fixture.watch(kind, 1).await.unwrap();
    let mut other = fixture.watch(kind, 2).await.unwrap();
    assert_eq!(fixture.withheld(kind).await, ["broken"]);
    let (_, resource) = next(&mut own).await;
    assert_eq!(resource["metadata"]["name"], "working");
    assert!(resource.to_string().contains("c3VwZXI="), "{resource}");
    for stream in [&mut own, &mut other] {
        assert!(is_quiet_for(stream, Duration::from_mins(5)).await);
    }
}

#[tokio::test]
async fn missing_key_withholds_nothing_as_with_dapr() {
    let fixture = Fixture::new(json!([]));
    let removed = with_key("redis", "absent", "True");
    fixture.add(Kind::Component, "removed", removed);
    assert!(fixture.withheld(Kind::Component).await.is_empty());
    assert_eq!(fixture.components().await.unwrap().len(), 1);
}

/// Checks which Components a sidecar may start without. The Configuration `secure` has the
/// middleware `c`.
#[rstest]
#[case::middleware_in_use("middleware.http.bearer", "secure", false)]
#[case::middleware_of_other_apps("middleware.http.bearer", "other", true)]
#[case::actor_state_store("state.redis", "other", false)]
#[tokio::test]
async fn sidecar_does_not_start_without_its_middleware_or_actor_state_store(
    #[case] type_: &str,
    #[case] configuration: &str,
    #[case] starts: bool,
) {
    let fixture = Fixture::new(json!([pod("shop", "p", configuration)]));
    let spec = json!({"appHttpPipeline": {"handlers": [{"name": "c"}]}});
    fixture.add(Kind::Configuration, "secure", json!({"spec": spec}));
    let mark = json!({"name": "actorStateStore", "value": "true"});
    let spec = json!({"type": type_, "metadata": [secret_reference("missing")[0], mark]});
    fixture.add(Kind::Component, "c", json!({"spec": spec}));
    assert_eq!(fixture.components().await.is_ok(), starts);
}

#[tokio::test]
async fn limits_total_size_of_resolved_secrets() {
    let fixture = Fixture::new(json!([]));
    let spec = json!({"metadata": vec![&secret_reference("large")[0]; 5]});
    fixture.add(Kind::Component, "many", json!({"spec": spec}));
    assert!(fixture.components().await.unwrap().is_empty());
    for name in 0..33 {
        fixture.add_with_secret(&name.to_string(), "large");
    }
    let code = fixture.components().await.err().map(|status| status.code());
    assert_eq!(code, Some(Code::ResourceExhausted));
}

#[tokio::test]
async fn optional_kinds_may_have_no_crd() {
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
async fn stream_sends_changes_in_order() {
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

#[rstest]
#[case::deleted(|store: &Store, component| store.delete(&component))]
#[case::removed_from_scopes(|store: &Store, component| store.apply(component))]
#[tokio::test(start_paused = true)]
async fn deletion_has_no_secret_values(#[case] revoke: fn(&Store, Resource)) {
    let fixture = Fixture::new(json!([]));
    fixture.add_with_secret("c", "redis");
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    let component = resource(Kind::Component, "c", json!({"scopes": ["other"]}));
    revoke(fixture.stores.of(Kind::Component), component);
    let (event_type, sent) = next(&mut events).await;
    assert_eq!(event_type, ResourceEventType::Deleted);
    assert_eq!(sent["spec"]["metadata"], secret_reference("redis"));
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
async fn streams_close_without_error_on_shutdown() {
    let fixture = Fixture::new(json!([]));
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    fixture.stopping.cancel();
    assert!(events.next().await.is_none());
    let refused = fixture.watch(Kind::Component, 1).await;
    assert_eq!(refused.err().unwrap().code(), Code::Unavailable);
}

/// Checks that the stream sends the Configurations that the app's pods currently reference. During
/// a rollout, the stream sends the Configurations of both the old and the new pods.
#[tokio::test(start_paused = true)]
async fn stream_sends_configurations_that_pods_currently_reference() {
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

/// Returns two pods of `app` with ready sidecars. They have the addresses of replicas 0 and 1.
fn ready_replicas() -> Value {
    let pod = |replica: u8| {
        let sidecar =
            json!({"name": "daprd", "ready": true, "image": "", "imageID": "", "restartCount": 0});
        json!({
            "metadata": {"name": format!("p-{replica}"), "labels": {"dapr.io/app-id": "app"}},
            "spec": {"containers": [{"name": "daprd"}]},
            "status": {"podIP": format!("10.0.0.{replica}"), "containerStatuses": [sidecar]},
        })
    };
    json!([pod(0), pod(1)])
}

fn written_now() -> Value {
    json!({"metadata": {"creationTimestamp": trilby_runtime::now().to_string()}})
}

#[tokio::test(start_paused = true)]
async fn by_default_all_replicas_get_a_component_at_once_and_no_pods_are_listed() {
    let fixture = Fixture::new(ready_replicas());
    tokio::time::sleep(Duration::from_millis(100)).await;
    let calls_of_watches = fixture.api_server.calls();
    let mut first = fixture.watch(Kind::Component, 0).await.unwrap();
    let mut second = fixture.watch(Kind::Component, 1).await.unwrap();
    fixture.add(Kind::Component, "c", written_now());
    for stream in [&mut first, &mut second] {
        assert!(!is_quiet_for(stream, Duration::from_millis(1)).await);
    }
    assert_eq!(fixture.components().await.unwrap().len(), 1);
    assert_eq!(fixture.api_server.calls(), calls_of_watches);
}

#[tokio::test(start_paused = true)]
async fn an_unchanged_recreated_component_skips_the_canary() {
    let fixture = Fixture::new(ready_replicas()).with_canaries();
    let mut other = fixture.watch(Kind::Component, 1).await.unwrap();
    fixture.add(Kind::Component, "c", written_now());
    next(&mut other).await;
    let deleted = resource(Kind::Component, "c", json!({}));
    fixture.stores.of(Kind::Component).delete(&deleted);
    next(&mut other).await;
    fixture.add(Kind::Component, "c", written_now());
    assert!(!is_quiet_for(&mut other, Duration::from_millis(1)).await);
}

/// Checks that a Component goes to the canary (replica 0) first, even if the Component was written
/// while the operator was down. Replica 1 lists Components twice: once while running and once while
/// restarting.
#[tokio::test(start_paused = true)]
async fn a_component_written_while_the_operator_was_down_goes_to_the_canary_first() {
    let fixture = Fixture::new(ready_replicas()).with_canaries();
    let mut canary = fixture.watch(Kind::Component, 0).await.unwrap();
    let mut other = fixture.watch(Kind::Component, 1).await.unwrap();
    let written = trilby_runtime::now() - Duration::from_hours(1);
    let metadata = json!({"creationTimestamp": written.to_string()});
    fixture.add(Kind::Component, "c", json!({"metadata": metadata}));
    next(&mut canary).await;
    assert!(is_quiet_for(&mut other, Duration::from_secs(5)).await);
    assert_eq!(fixture.withheld(Kind::Component).await, ["c"]);
    drop(other);
    assert_eq!(fixture.components().await.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn only_starting_sidecars_skip_the_canary_while_the_pod_list_fails() {
    let fixture = Fixture::new(json!("unavailable")).with_canaries();
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    fixture.add(Kind::Component, "c", written_now());
    assert!(is_quiet_for(&mut events, Duration::from_mins(1)).await);
    assert_eq!(fixture.withheld(Kind::Component).await, ["c"]);
    assert_eq!(fixture.components().await.unwrap().len(), 1);
    *fixture.pods.lock().unwrap() = ready_replicas();
    next(&mut events).await;
}

#[tokio::test(start_paused = true)]
async fn a_component_that_awaits_its_canary_does_not_block_the_others() {
    let fixture = Fixture::new(ready_replicas()).with_canaries();
    let mut events = fixture.watch(Kind::Component, 1).await.unwrap();
    fixture.add(Kind::Component, "loaded", written_now());
    next(&mut events).await;
    fixture.add(Kind::Component, "held", written_now());
    assert_eq!(fixture.withheld(Kind::Component).await, ["held"]);
    for name in ["loaded", "held"] {
        assert_eq!(next(&mut events).await.1["metadata"]["name"], name);
    }
}

#[rstest]
#[case::all_at_once(Fixture::new(json!([])), 11)]
#[case::canary_first(Fixture::new(json!([])).with_canaries(), 23)]
#[tokio::test(start_paused = true)]
async fn no_replica_restarts_while_it_may_be_loading_a_component(
    #[case] fixture: Fixture,
    #[case] seconds: u64,
) {
    let mut events = fixture.watch(Kind::Resiliency, 1).await.unwrap();
    fixture.add(Kind::Resiliency, "r", json!({}));
    fixture.add(Kind::Component, "c", written_now());
    assert!(is_quiet_for(&mut events, Duration::from_secs(seconds)).await);
    assert!(!is_quiet_for(&mut events, Duration::from_secs(5)).await);
}

#[rstest]
#[case::deleted_secret("missing")]
#[case::forbidden_secret("private")]
#[tokio::test(start_paused = true)]
async fn no_replica_restarts_while_it_would_lose_a_component(
    #[case] secret: &str,
    #[values(false, true)] stops: bool,
) {
    let fixture = Fixture::new(json!([]));
    let add = |secret| fixture.add(Kind::Component, "c", with_key(secret, "key", "True"));
    add(secret);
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
async fn sends_non_restarting_change_to_all_replicas_immediately() {
    let fixture = Fixture::new(json!([]));
    fixture.add(Kind::Resiliency, "r", json!({}));
    let mut streams = Vec::new();
    for replica in 0..3 {
        streams.push(fixture.watch(Kind::Resiliency, replica).await.unwrap());
    }
    let labeled = json!({"metadata": {"labels": {"a": "b"}}});
    fixture.add(Kind::Resiliency, "r", labeled);
    for stream in &mut streams {
        assert!(!is_quiet_for(stream, Duration::from_millis(1)).await);
    }
}

#[tokio::test(start_paused = true)]
async fn sends_pending_deletion_on_shutdown() {
    let fixture = Fixture::new(json!([]));
    fixture.add(Kind::Resiliency, "r", json!({}));
    let delete = |store: &Store, resource| store.delete(&resource);
    let [_first, mut second] = fixture.restart_first(delete).await;
    fixture.stopping.cancel();
    assert_eq!(next(&mut second).await.0, ResourceEventType::Deleted);
    assert!(second.next().await.is_none());
}

/// Checks that a pending update is not lost when an operator shuts down. The sidecar connects to
/// another operator, which replays recent writes.
#[tokio::test(start_paused = true)]
async fn next_operator_sends_pending_update() {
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

/// A list and an event must agree, or daprd would reload the Component every minute.
#[tokio::test]
async fn only_a_large_replica_gets_multiplied_limits() {
    fn of_replica<T>(message: T) -> Request<T> {
        let mut request = request(Some(APP), 2, message);
        request.extensions_mut().insert(ReplicaSize::covering(4));
        request
    }
    let fixture = Fixture::new(json!([]));
    let namespace = || "shop".to_owned();
    let watch = of_replica(v1::ComponentUpdateRequest {
        namespace: namespace(),
    });
    let mut events = updates(fixture.api.component_update(watch).await.unwrap());
    let spec = json!({"type": "pubsub.redis"});
    fixture.add(Kind::Component, "bus", json!({"spec": spec}));
    let list = of_replica(v1::ListComponentsRequest {
        namespace: namespace(),
    });
    let listed = resources(fixture.api.list_components(list).await.unwrap().get_ref());
    let expected =
        json!([{"name": "concurrency", "value": "40"}, {"name": "poolSize", "value": "400"}]);
    assert_eq!(listed[0]["spec"]["metadata"], expected);
    assert_eq!(next(&mut events).await.1["spec"]["metadata"], expected);
    assert_eq!(fixture.components().await.unwrap()[0]["spec"], spec);
}
