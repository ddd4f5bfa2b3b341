//! Tests what an API key may do. The cluster tests send such requests to a real daprd.

use std::sync::Arc;

use http::{HeaderMap, HeaderName, Uri};
use prost::encoding::bytes;
use rstest::rstest;
use serde_json::{Value, json};
use trilby_crds::api_key::{
    ApiKey, BuildingBlock,
    Permission::{self, CrossAppWorkflows, KubernetesSecrets, OtherNamespaces, OwnApp, Urls},
};
use trilby_proxy_core::{
    access::{Access, ActorTypes, Denied},
    api::{
        Call, Refusal,
        table::{DAPR, TASK_HUB},
    },
    keys::Grant,
};

/// A request of a key of the app `orders` in the namespace `shop`.
struct Request {
    call: Call,
    message: Vec<u8>,
}

fn header_map(headers: &str) -> HeaderMap {
    let pairs = headers.lines().filter_map(|line| line.split_once(": "));
    let pairs =
        pairs.map(|(name, value)| (name.parse::<HeaderName>().unwrap(), value.parse().unwrap()));
    pairs.collect()
}

/// Returns an HTTP request. `line` has its method and its path.
fn http(line: &str, headers: &str) -> Request {
    let (method, path) = line.split_once(' ').unwrap();
    let uri = Uri::builder().path_and_query(path).build().unwrap();
    let call = Call::of_http(&method.parse().unwrap(), &uri, &header_map(headers));
    Request {
        call,
        message: Vec::new(),
    }
}

fn proxied(path: &str, headers: &str) -> Request {
    let uri = Uri::builder().path_and_query(path).build().unwrap();
    let call = Call::of_grpc(&uri, &header_map(headers));
    Request {
        call,
        message: Vec::new(),
    }
}

fn grpc(service: &str, method: &str, fields: &[Vec<u8>]) -> Request {
    let request = proxied(
        &format!("{service}{method}"),
        "content-type: application/grpc",
    );
    Request {
        message: fields.concat(),
        ..request
    }
}

fn field(number: u32, value: impl Into<Vec<u8>>) -> Vec<u8> {
    let mut encoded = Vec::new();
    bytes::encode(number, &value.into(), &mut encoded);
    encoded
}

fn hosts(types: &[&str]) -> Request {
    let types: Vec<u8> = types.iter().flat_map(|name| field(1, *name)).collect();
    grpc(DAPR, "SubscribeActorEventsAlpha1", &[field(1, types)])
}

/// Returns the result of a workflow step whose second action has a router with these fields.
fn routed(router: &[Vec<u8>]) -> Request {
    let actions = [
        field(2, field(2, "")),
        field(2, [field(3, ""), field(9, router.concat())].concat()),
    ];
    grpc(TASK_HUB, "CompleteOrchestratorTask", &actions)
}

fn acting(action: Vec<u8>) -> Request {
    grpc(TASK_HUB, "CompleteWorkflowTask", &[field(2, action)])
}

/// Returns a result that continues a workflow as new, and carries over an event with these fields.
fn continuing(event: &[Vec<u8>]) -> Request {
    acting(field(6, [vec![0x08, 2], field(5, event.concat())].concat()))
}

fn grant(spec: &Value) -> Grant {
    let key =
        json!({"metadata": {"name": "key"}, "spec": spec, "status": {"digest": "00".repeat(32)}});
    Grant::of(&serde_json::from_value::<ApiKey>(key).unwrap()).unwrap()
}

/// Returns the apps and actor types that the requests in these tests name.
fn targets() -> Value {
    let apps = [
        "cart",
        "billing",
        "orders",
        "Orders",
        "a.bank",
        "ab.bank",
        "orders.bank",
    ];
    json!({"apps": apps.map(|id| json!({"id": id})), "actorTypes": ["cart"]})
}

/// Returns an invocation of the app `cart` through the gRPC method `InvokeService`.
fn invoking(method: &str) -> Request {
    grpc(
        DAPR,
        "InvokeService",
        &[field(1, "cart"), field(3, field(1, method))],
    )
}

impl Request {
    fn check(&self, spec: &Value) -> Result<(), Denied> {
        let grant = &grant(spec);
        let access = Access {
            app_id: "orders",
            namespace: "shop",
            grant,
        };
        access.check(&self.call)?;
        match self.call {
            Call::Message(_, rule) => access.check_operation(&rule.read(&self.message)?),
            _ => Ok(()),
        }
    }
}

#[rstest]
#[case(http("GET /v1.0/invoke/https://169.254.169.254/method/x", ""), Urls)]
#[case(http("GET /v1.0/invoke/http%3A%2F%2Fhost/method/x", ""), Urls)]
#[case(
    http("GET /%2Fv1.0/invoke/http://host/method/x", "dapr-app-id: cart"),
    Urls
)]
#[case(http("GET /x", "dapr-app-id: http://host"), Urls)]
#[case(http("GET /x", "dapr-app-id: cart\ndapr-app-id: http://host"), Urls)]
#[case(
    proxied("/a.B/C", "dapr-app-id: cart\ndapr-callee-app-id: http://host"),
    Urls
)]
#[case(grpc(DAPR, "InvokeService", &[field(1, "cart"), field(1, "http://host")]), Urls)]
#[case(http("GET /v1.0/invoke/a.bank/method/x", ""), OtherNamespaces)]
#[case(http("GET //v1.0//%69nvoke/a%2Ebank/method/x", ""), OtherNamespaces)]
#[case(http("GET /x", "dapr-app-id: a.bank"), OtherNamespaces)]
#[case::basic(
    http("GET /x", "authorization: Basic ZGFwci1hcHAtaWQ6YS5iYW5r"),
    OtherNamespaces
)]
#[case::upper(
    http("GET /x", "authorization: Basic REFQUi1BUFAtSUQ6YS5iYW5r"),
    OtherNamespaces
)]
#[case::trailing_bits(
    http("GET /x", "authorization: Basic ZGFwci1hcHAtaWQ6YWIuYmFua3=="),
    OtherNamespaces
)]
#[case(grpc(DAPR, "InvokeService", &[field(1, "a.bank")]), OtherNamespaces)]
#[case(routed(&[field(2, "orders"), field(3, "bank")]), OtherNamespaces)]
#[case(http("GET /v1.0/secrets/kubernetes/name", ""), KubernetesSecrets)]
#[case(http("GET /v1.0/secrets//%6Bubernetes/bulk/", ""), KubernetesSecrets)]
#[case(grpc(DAPR, "GetSecret", &[field(1, "vault"), field(1, "kubernetes")]), KubernetesSecrets)]
#[case(http("POST /v1.0/invoke/orders/method/events", ""), OwnApp)]
#[case(http("POST /events", "dapr-app-id: Orders.shop"), OwnApp)]
#[case(proxied("/a.B/C", "dapr-app-id: orders.bank"), OwnApp)]
#[case(routed(&[field(2, "billing")]), CrossAppWorkflows)]
#[case(grpc(TASK_HUB, "RerunWorkflowFromEvent", &[field(1, "7")]), CrossAppWorkflows)]
#[case(
    http("POST /v1.0-alpha1/state/store/query", ""),
    Permission::StateQueries
)]
#[case(grpc(DAPR, "QueryStateAlpha1", &[]), Permission::StateQueries)]
fn needs_permission(#[case] request: Request, #[case] needed: Permission) {
    let others: Vec<_> = Permission::ALL
        .into_iter()
        .filter(|other| *other != needed)
        .collect();
    assert_eq!(
        request.check(&json!({"targets": targets(), "allow": others})),
        Err(Denied::Permission(needed))
    );
    let spec = json!({"targets": targets(), "allow": Permission::ALL});
    assert_eq!(request.check(&spec), Ok(()));
}

#[rstest]
#[case(
    http("GET /v1.0/invoke/cart/method/http://not.a/target", ""),
    BuildingBlock::Invoke
)]
#[case(
    http("GET /v1.0/invoke/cart.shop/method/x", "authorization: Bearer a.b"),
    BuildingBlock::Invoke
)]
#[case(http("PATCH /v1/orders", "dapr-app-id: cart"), BuildingBlock::Invoke)]
#[case(
    proxied("/shop.v1.Cart/Add", "dapr-app-id: cart"),
    BuildingBlock::Invoke
)]
#[case(http("GET /v1.0/secrets/vault/kubernetes", ""), BuildingBlock::Secrets)]
#[case(
    http("GET /v1.0/state/store/v1.0%2Finvoke%2Fa.b%2Fmethod%2Fx", ""),
    BuildingBlock::State
)]
#[case(
    http("GET /v1.0/state/store/a|b?consistency=strong", ""),
    BuildingBlock::State
)]
#[case(http("POST /v1.0/publish/broker/orders/eu", ""), BuildingBlock::PubSub)]
#[case(grpc(DAPR, "PublishEvent", &[field(3, "null"), field(4, "application/json")]), BuildingBlock::PubSub)]
#[case(grpc(DAPR, "InvokeActor", &[field(1, "cart"), field(5, field(1, "X-Tenant"))]), BuildingBlock::Actors)]
#[case(http("PUT /v1.0/actors/cart/7/method/add", ""), BuildingBlock::Actors)]
#[case(
    http("POST /v1.0/workflows/dapr/order/start?instanceID=7", ""),
    BuildingBlock::Workflows
)]
#[case(grpc(TASK_HUB, "TerminateInstance", &[field(1, "7"), field(2, "")]), BuildingBlock::Workflows)]
#[case(grpc(TASK_HUB, "StartInstance", &[field(1, "7"), field(10, "")]), BuildingBlock::Workflows)]
#[case(routed(&[field(1, "anything"), field(2, "orders")]), BuildingBlock::Workflows)]
#[case(grpc(TASK_HUB, "StartInstance", &[field(9, field(1, "00-1-2-01"))]), BuildingBlock::Workflows)]
#[case(continuing(&[field(17, "")]), BuildingBlock::Workflows)]
fn needs_only_its_target_and_building_block(
    #[case] request: Request,
    #[case] block: BuildingBlock,
) {
    assert_eq!(request.call.label(), block.as_str());
    let check = |blocks| request.check(&json!({"targets": targets(), "buildingBlocks": blocks}));
    assert_eq!(check(Value::Null), Ok(()));
    assert_eq!(check(json!([block])), Ok(()));
    assert_eq!(check(json!([])), Err(Denied::BuildingBlock(block)));
    let has_target = matches!(block, BuildingBlock::Invoke | BuildingBlock::Actors);
    assert_eq!(request.check(&json!({})).is_err(), has_target);
}

#[rstest]
#[case(http("GET /v1.0/invoke/stock/method/x", ""), "stock")]
#[case(http("GET /v1.0/invoke/stock/method/x", "dapr-app-id: cart"), "stock")]
#[case(http("GET /x", "dapr-app-id: cart.bank"), "cart.bank")]
#[case(http("GET /x", "dapr-app-id: a"), "a")]
#[case(
    proxied("/a.B/C", "dapr-app-id: cart\ndapr-callee-app-id: stock"),
    "stock"
)]
#[case(grpc(DAPR, "InvokeService", &[field(1, "cart"), field(1, "stock")]), "stock")]
#[case(routed(&[field(2, "stock")]), "stock")]
fn needs_the_app(#[case] request: Request, #[case] app: &str) {
    let mut spec = json!({"targets": targets(), "allow": Permission::ALL});
    assert_eq!(request.check(&spec), Err(Denied::App(app.to_owned())));
    spec["targets"]["apps"]
        .as_array_mut()
        .unwrap()
        .push(json!({"id": app}));
    assert_eq!(request.check(&spec), Ok(()));
}

#[rstest]
#[case(http("PUT /v1.0/actors/basket/7/method/add", ""))]
#[case(grpc(DAPR, "InvokeActor", &[field(1, "cart"), field(1, "basket")]))]
fn call_needs_the_actor_type(#[case] request: Request) {
    let denied = request.check(&json!({"targets": targets()}));
    assert_eq!(denied, Err(Denied::ActorCall("basket".to_owned())));
    let types = json!({"actorTypes": ["basket"]});
    assert_eq!(request.check(&types), Ok(()));
    assert_eq!(request.check(&json!({"targets": types})), Ok(()));
}

/// Returns each way to invoke a path of the app `cart`.
fn invocations(path: &str) -> [Request; 4] {
    [
        http(&format!("PUT /v1.0/invoke/cart/method/{path}"), ""),
        http(&format!("PUT /{path}"), "dapr-app-id: cart"),
        http(
            &format!("PUT /{path}"),
            "authorization: Basic ZGFwci1hcHAtaWQ6Y2FydA==",
        ),
        invoking(path),
    ]
}

#[rstest]
#[case("dapr/subscribe")]
#[case("dapr/config")]
#[case("job/nightly")]
#[case("actors/account/42")]
#[case("actors/account/42/method/timer/t")]
#[case("configuration/store/key")]
#[case("//JOB//nightly")]
#[case("%6Aob%2Fnightly")]
#[case("%256Aob%252Fnightly")]
#[case("job%5Cnightly")]
#[case("job;a=b/nightly")]
#[case(";/job/nightly")]
#[case("job%20/nightly")]
#[case("actor%C5%BF/account/42")]
#[case("x/%252E%252E/job/nightly")]
#[case("x/..;/job/nightly")]
#[case("x/..%3F/job/nightly")]
#[case("conf%C4%B0guration/store/key")]
#[case("x%2F..%2Fjob/nightly")]
#[case("%2525252525256Aob/nightly")]
fn no_key_reaches_a_route_of_daprd(#[case] path: &str) {
    for request in invocations(path) {
        let checked = request.check(&json!({"targets": targets(), "allow": Permission::ALL}));
        let refusals = [Refusal::DaprdRoute, Refusal::AmbiguousPath];
        assert!(
            matches!(checked, Err(Denied::Refused(refusal)) if refusals.contains(&refusal)),
            "{checked:?}"
        );
    }
}

#[rstest]
#[case("jobs/7", true)]
#[case("job", true)]
#[case("actors", true)]
#[case("configuration/theme", true)]
#[case("invoices", true)]
#[case("invoices/job/100%25", true)]
#[case("api/v1/a;b", true)]
#[case("invoices-old", false)]
#[case("Invoices", false)]
#[case("api", false)]
#[case("events", false)]
#[case("", false)]
fn prefixes_match_whole_segments(#[case] path: &str, #[case] is_allowed: bool) {
    let prefixes = [
        "/invoices",
        "/api/v1/",
        "/jobs",
        "/job",
        "/actors",
        "/configuration",
    ];
    let spec = json!({"targets": {"apps": [{"id": "cart", "pathPrefixes": prefixes}]}});
    let expected = if is_allowed {
        Ok(())
    } else {
        Err(Denied::Path("cart".to_owned()))
    };
    for request in invocations(path) {
        assert_eq!(request.check(&spec), expected);
        assert_eq!(request.check(&json!({"targets": targets()})), Ok(()));
    }
}

#[rstest]
#[case::later_route(http("PUT /v1.0-alpha1/binarystore/a/b", "dapr-app-id: cart"))]
#[case::later_version(http("GET /v2.0/state/a/b", "dapr-app-id: cart"))]
#[case::later_verb(http("PATCH /v1.0/state/a/b", ""))]
#[case::later_method(proxied("/dapr.proto.runtime.v1.Dapr/Search", "dapr-app-id: cart"))]
#[case::later_service(proxied("/dapr.proto.runtime.v2.Dapr/GetState", "dapr-app-id: cart"))]
#[case::later_workflow_method(proxied("/TaskHubSidecarService/Rewind", "dapr-app-id: cart"))]
#[case::later_parameter(http("POST /v1.0/workflows/dapr/7/purge?appID=billing", ""))]
#[case::router(grpc(TASK_HUB, "StartInstance", &[field(1, "7"), field(11, "billing")]))]
#[case::later_field(grpc(DAPR, "PurgeWorkflowBeta1", &[field(1, "7"), field(3, "billing")]))]
#[case::no_target(http("GET /orders", ""))]
#[case::no_grpc_target(proxied("/shop.Cart/Add", "dapr-app-id: "))]
#[case::internal(proxied(
    "/dapr.proto.internals.v1.ServiceInvocation/CallLocal",
    "dapr-app-id: cart"
))]
#[case::internal_spelled(proxied(
    "//dapr.proto.internals.v1.ServiceInvocation/CallLocal",
    "dapr-app-id: cart"
))]
#[case::callback(proxied("/dapr.proto.runtime.v1.AppCallback/OnTopicEvent", "dapr-app-id: cart"))]
#[case::query(proxied("/dapr.proto.runtime.v1.Dapr/GetState?", "dapr-app-id: cart"))]
#[case::codec(proxied(
    "/dapr.proto.runtime.v1.Dapr/GetSecret",
    "content-type: application/grpc+json"
))]
#[case::workflow_actor(http("POST /v1.0/actors/%64apr.internal.shop.a.workflow/7/method/x", ""))]
#[case::workflow_actor_grpc(grpc(DAPR, "InvokeActor", &[field(1, "a"), field(1, "dapr.internal.a")]))]
#[case::reminder(http("PUT /v1.0/actors/cart/7/method/remind%2Fx", ""))]
#[case::timer(grpc(DAPR, "InvokeActor", &[field(1, "cart"), field(3, "timer%2fx")]))]
#[case::timer_encoded_twice(grpc(DAPR, "InvokeActor", &[field(1, "cart"), field(3, "timer%252fx")]))]
#[case::actor_dots(grpc(DAPR, "InvokeActor", &[field(1, "cart"), field(2, "%2E%2E"), field(3, "x")]))]
#[case::proxied_job(proxied("/job/nightly", "dapr-app-id: cart"))]
#[case::merged_method(grpc(DAPR, "InvokeService", &[field(1, "cart"), field(3, field(1, "job/x")), field(3, field(2, ""))]))]
#[case::actor_caller_folded(grpc(DAPR, "InvokeActor", &[field(5, field(1, "dapr-caller-app-\u{130}d"))]))]
#[case::actor_caller_hidden(grpc(DAPR, "InvokeActor", &[field(5, field(1, "Connection"))]))]
#[case::trace_flags(grpc(TASK_HUB, "StartInstance", &[field(9, field(1, "00-1-2-"))]))]
#[case::null_event(grpc(DAPR, "PublishEvent", &[field(3, " null x"), field(4, "Application/CloudEvents+JSON; a=b")]))]
#[case::null_entry(grpc(DAPR, "BulkPublishEvent", &[field(3, ""), field(3, [field(2, "null"), field(3, "application/cloudevents+json")].concat())]))]
#[case::actor_path(grpc(DAPR, "InvokeActor", &[field(5, field(1, "X-Original-URL"))]))]
#[case::metadata(http("PUT /v1.0/metadata/a", ""))]
#[case::metadata_grpc(grpc(DAPR, "SetMetadata", &[]))]
#[case::shutdown(http("POST /v1.0/shutdown/", ""))]
#[case::dots(http("GET /x/../v1.0/secrets/kubernetes/name", "dapr-app-id: cart"))]
#[case::dots_in_method(http("POST /v1.0/invoke/cart/method/../../../shutdown", ""))]
#[case::decoded_first(http("GET /v1.0/state/a/..%2F..%2Fsecrets%2Fkubernetes%2Fname|", ""))]
#[case::twice_encoded(http("GET /v1.0/invoke/a%252Ebank/method/x", ""))]
#[case::address(http("GET /v1.0/invoke/host:80%23/method/x", ""))]
#[case::no_types(hosts(&[]))]
#[case::types_discarded(grpc(DAPR, "SubscribeActorEventsAlpha1", &[field(1, field(1, "cart")), field(2, ""), field(1, "")]))]
#[case::truncated(grpc(DAPR, "GetSecret", &[vec![0x0a, 0x05]]))]
#[case::forged_child(continuing(&[field(17, ""), field(9, ""), field(30, field(2, "billing"))]))]
#[case::empty_event(continuing(&[]))]
#[case::empty_action(acting(Vec::new()))]
#[case::action_as_number(acting(vec![0x10, 0]))]
#[case::invalid_status(acting(field(6, [0x08, 99])))]
#[case::send_event(acting(field(5, "")))]
#[case::actor_caller(grpc(DAPR, "InvokeActor", &[field(5, field(1, "Dapr-Caller-App-Id"))]))]
fn is_refused_for_every_key(#[case] request: Request) {
    let spec = json!({"targets": targets(), "allow": Permission::ALL, "receive": {}, "actorTypes": ["cart"]});
    let checked = request.check(&spec);
    assert!(matches!(checked, Err(Denied::Refused(_))), "{checked:?}");
}

#[rstest]
#[case(hosts(&["cart", "basket"]))]
#[case(http("GET /v1.0/actors/basket/7/reminders/daily", ""))]
#[case(http("PUT /v1.0/actors/basket/7/state", ""))]
#[case(grpc(DAPR, "UnregisterActorRemindersByType", &[field(1, "basket")]))]
fn needs_the_actor_type(#[case] request: Request) {
    let check = |types| request.check(&json!({"receive": {}, "actorTypes": types}));
    assert_eq!(
        check(json!(["cart"])),
        Err(Denied::ActorType("basket".to_owned()))
    );
    assert_eq!(check(json!(["cart", "basket"])), Ok(()));
}

#[rstest]
#[case(hosts(&["cart"]))]
#[case(http("GET /v1.0/configuration/store/subscribe", ""))]
#[case(Request { call: Call::Tunnel, message: Vec::new() })]
fn needs_the_right_to_receive(#[case] request: Request) {
    assert_eq!(
        request.check(&json!({"actorTypes": ["cart"]})),
        Err(Denied::Receive)
    );
    assert_eq!(
        request.check(&json!({"actorTypes": ["cart"], "receive": {}})),
        Ok(())
    );
}

#[test]
fn compressed_message_is_unreadable() {
    let length = trilby_proxy_core::api::message_length;
    assert_eq!(length([0, 0, 0, 1, 0]), Ok(256));
    assert_eq!(length([1, 0, 0, 1, 0]), Err(Refusal::Unreadable));
}

#[rstest]
#[case("GET /x", &["authorization", "dapr-app-id", "x-kept"])]
#[case("GET /v1.0/%73tate/store/key", &["x-kept"])]
fn only_invocations_keep_a_target_and_none_keeps_a_caller_or_a_path(
    #[case] line: &str,
    #[case] expected: &[&str],
) {
    let text = "authorization: Basic ZGFwci1hcHAtaWQ6YS5iYW5r\ndapr-app-id: cart\nx-kept: 1\n\
        dapr-caller-app-id: admin\ndapr_caller_namespace: bank\nscript_name: /a\nx-original-url: /job/a";
    let mut headers = header_map(text);
    http(line, text).call.sanitize(&mut headers);
    let mut names: Vec<_> = headers.keys().map(HeaderName::as_str).collect();
    names.sort_unstable();
    assert_eq!(names, expected);
}

#[rstest]
#[case(
    r#"{"entities": ["cart", "basket"], "a": 1}"#,
    r#"{"entities": ["cart"], "a": 1}"#
)]
#[case(
    r#"{"ENTITIES": ["basket"], "\u0065ntiti\u0065\u017f": ["basket"]}"#,
    r#"{"ENTITIES": []}"#
)]
#[case(r#"{"entities": ["basket"]} trailing"#, "{}")]
fn tunnel_reports_only_the_types_of_its_key(#[case] response: &str, #[case] expected: &str) {
    let types = ActorTypes::Only(Arc::new(["cart".to_owned()].into()));
    let (config, _) = types.restrict_config(response.as_bytes());
    let parse = |bytes| serde_json::from_slice::<Value>(bytes).unwrap();
    assert_eq!(parse(&config), parse(expected.as_bytes()));
}

#[rstest]
#[case(json!({"buildingBlocks": ["state"], "actorTypes": ["cart"]}))]
#[case(json!({}))]
fn streams_end_when_a_key_loses_a_right(#[case] narrower: Value) {
    let wide = grant(&json!({"actorTypes": ["cart"]}));
    assert!(wide.covers(&wide) && !grant(&narrower).covers(&wide));
}

#[test]
fn streams_end_only_when_a_key_loses_a_target() {
    let widening = [
        json!({}),
        json!({"apps": [{"id": "cart", "pathPrefixes": ["/a"]}]}),
        json!({"apps": [{"id": "cart", "pathPrefixes": ["/a", "/b"]}]}),
        json!({"apps": [{"id": "cart"}]}),
        json!({"apps": [{"id": "cart"}], "actorTypes": ["cart"]}),
    ];
    let grants = widening.map(|targets| grant(&json!({"targets": targets})));
    for [narrow, wide] in grants.array_windows() {
        assert!(wide.covers(narrow) && !narrow.covers(wide), "{wide:?}");
    }
}
