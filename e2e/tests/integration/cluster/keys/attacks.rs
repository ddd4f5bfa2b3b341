//! Tries to make a key act as more than its app, against real sidecars.

use std::time::Duration;

use trilby_e2e::{Apps, hosted::Background, modes::TestApp};
use trilby_test_process::{free_ports, until};

use super::{
    PROGRAMS, cli,
    request::{Client, Request, field},
};
use crate::cluster::{
    shared::SHARED,
    stage::{with_apps, without_apps},
};

const TIMEOUT: Duration = Duration::from_mins(3);
/// The actor type of the app `back`.
const VICTIM: &str = "counter";

fn hosting(types: impl IntoIterator<Item = String>) -> Request {
    let types: Vec<u8> = types.into_iter().flat_map(|name| field(1, name)).collect();
    Request::dapr("SubscribeActorEventsAlpha1", field(1, types))
}

fn wait_for_response(client: &Client, request: &Request, text: &str) -> String {
    let has_text = || {
        let response = client.send(request);
        Ok(response.contains(text).then_some(response))
    };
    until(&format!("the response has {text}"), TIMEOUT, has_text).unwrap()
}

#[test]
#[ignore = "needs the local cluster"]
fn key_calls_but_cannot_host_the_actors_of_another_app() {
    with_apps(|_, apps| {
        let key = Client::with_key(apps, "key", "outside", "");
        key.assert_denied(
            &hosting([VICTIM.to_owned()]),
            "add counter to spec.actorTypes",
        );
        for method in ["ListActorReminders", "UnregisterActorRemindersByType"] {
            key.assert_denied(&Request::dapr(method, field(1, VICTIM)), "spec.actorTypes");
        }
        let call = Request::http("PUT", "/v1.0/actors/counter/7/method/increment");
        key.assert_denied(&call, "add counter to spec.targets.actorTypes");
        let caller = Client::with_key(apps, "caller", "outside", "--call-actors counter");
        wait_for_response(&caller, &call, " 200");
        caller.assert_denied(&hosting([VICTIM.to_owned()]), "spec.actorTypes");
        let reminder = Request::http("PUT", "/v1.0/actors/counter/7/method/remind%2Fdaily");
        caller.assert_denied(&reminder, "slash");

        let host = Client::with_key(apps, "host", "host", "--receive grpc --actor-types own");
        wait_for_response(&host, &hosting(["own".to_owned()]), "grpc-status: 0");
        host.assert_denied(&hosting(["own", VICTIM].map(str::to_owned)), VICTIM);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn tunnel_cannot_host_the_actors_of_another_app() {
    with_apps(|_, apps| {
        let key = Client::with_key(apps, "key", "outside", "--receive http");
        let _client = connect_as_victim(apps, &key);
        // daprd reads the subscriptions and the actor types of the client in the same startup.
        let metadata = Request::get("/v1.0/metadata");
        wait_for_response(&key, &metadata, "own-topic");
        let metadata = wait_for_response(&key, &metadata, "placement: connected");
        assert!(!metadata.contains(VICTIM), "{metadata}");
    });
}

fn connect_as_victim(apps: &Apps<'_>, key: &Client) -> Background {
    let [port] = free_ports().unwrap();
    let mut connect = cli(apps).command(&format!("connect outside --app-port {port}"));
    connect.env("DAPR_API_TOKEN", &key.token);
    connect.envs(["DAPR_HTTP_ENDPOINT", "DAPR_GRPC_ENDPOINT"].map(|name| (name, &key.url)));
    connect
        .env("NO_PROXY", "*")
        .arg("--")
        .arg(PROGRAMS.join("testapp"));
    Background::start(connect.args(["--topics=own-topic", "--actor-type", VICTIM])).unwrap()
}

#[test]
#[ignore = "needs the local cluster"]
fn no_host_can_overflow_the_placement_table() {
    with_apps(|_, apps| {
        let key = Client::with_key(apps, "key", "outside", "");
        let flood = hosting((0..80_000).map(|number| format!("{number:06}")));
        key.assert_denied(&flood, "spec.actorTypes");

        Client::of_pods(apps, "outside", 50001).send(&flood);
        let logs = ["logs", "deployment/outside-shared", "--container=daprd"];
        let is_rejected = || {
            Ok(apps
                .kube
                .run(&logs)?
                .contains("KiB of the placement table")
                .then_some(()))
        };
        until("placement rejects the host", TIMEOUT, is_rejected).unwrap();
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn key_cannot_touch_the_workflows_of_another_app() {
    with_apps(|_, apps| {
        let key = Client::with_key(apps, "key", "outside", "");
        let actor_type = format!("dapr.internal.{}.back.workflow", apps.kube.namespace());
        let purge = format!("/v1.0/actors/{actor_type}/7/method/PurgeWorkflowState");
        key.assert_denied(&Request::http("POST", &purge), "internal actor");
        let start = [
            field(1, &actor_type),
            field(2, "7"),
            field(3, "CreateWorkflowInstance"),
        ];
        key.assert_denied(
            &Request::dapr("InvokeActor", start.concat()),
            "internal actor",
        );
        let later = Request::http("POST", "/v1.0/workflows/dapr/7/purge?appID=back");
        key.assert_denied(&later, "Dapr 1.18");
        let child = field(2, [field(3, ""), field(9, field(2, "back"))].concat());
        let result = Request::grpc("/TaskHubSidecarService/CompleteOrchestratorTask", child);
        key.assert_denied(&result, "add CrossAppWorkflows to spec.allow");
        let rerun = Request::grpc(
            "/TaskHubSidecarService/RerunWorkflowFromEvent",
            field(1, "7"),
        );
        key.assert_denied(&rerun, "add CrossAppWorkflows to spec.allow");
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn key_reaches_only_its_targets_and_cannot_pose_as_daprd_or_another_caller() {
    with_apps(|_, apps| {
        let invoke = |path| Request::get(&format!("/v1.0/invoke/back/method/{path}"));
        let default = Client::with_key(apps, "default", "outside", "");
        default.assert_denied(&invoke("hello"), "add back to spec.targets.apps");
        let confined = Client::with_key(apps, "confined", "outside", "--invoke back/hello");
        confined.assert_gets(&invoke("hello"), "back-");
        confined.assert_denied(&invoke("headers"), "pathPrefixes of back");

        let key = Client::with_key(apps, "key", "outside", "--invoke back");
        let pods = Client::of_pods(apps, "outside", 3500);
        for path in ["dapr/config", "/dapr//config", "%64apr%2Fconfig"] {
            pods.assert_gets(&invoke(path), VICTIM);
            key.assert_denied(&invoke(path), "daprd delivers calls there");
        }
        let forged =
            Request::get("/v1.0/invoke/back/method/headers").header("Dapr-Caller-App-Id: admin");
        let seen = key.assert_gets(&forged, "dapr-caller-app-id=outside");
        assert!(!seen.contains("admin"), "{seen}");
        // The method `headers`, with a body and the HTTP verb POST.
        let call = [
            field(1, "headers"),
            field(2, field(2, "hi")),
            field(4, [0x08, 3]),
        ];
        let forged = Request::dapr(
            "InvokeService",
            [field(1, "back"), field(3, call.concat())].concat(),
        );
        let seen = key.assert_gets(
            &forged.header("dapr-caller-app-id: admin"),
            "dapr-caller-app-id=outside",
        );
        assert!(!seen.contains("admin"), "{seen}");
        for method in [
            "CallLocal",
            "CallActor",
            "CallActorStream",
            "CallActorReminder",
        ] {
            let path = format!("/dapr.proto.internals.v1.ServiceInvocation/{method}");
            let call = Request::grpc(&path, Vec::new()).header("dapr-app-id: back");
            key.assert_denied(&call, "internal API");
        }
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn key_cannot_store_metadata_and_can_be_limited_to_building_blocks() {
    with_apps(|_, apps| {
        let key = Client::with_key(apps, "key", "outside", "");
        key.assert_denied(&Request::http("PUT", "/v1.0/metadata/filler"), "memory");
        key.assert_denied(&Request::dapr("SetMetadata", Vec::new()), "memory");

        let narrow = Client::with_key(apps, "narrow", "outside", "--building-blocks state,lock");
        narrow.assert_gets(&Request::get("/v1.0/state/statestore/none"), " 204");
        let invocation = Request::get("/v1.0/invoke/back/method/hello");
        narrow.assert_denied(&invocation, "add invoke to spec.buildingBlocks");
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn invoked_url_gets_no_token_and_cannot_be_daprd() {
    with_apps(|_, apps| {
        let key = Client::with_key(apps, "key", "outside", "--allow Urls");
        let invoke = |url, path| Request::get(&format!("/v1.0/invoke/http://{url}/method/{path}"));
        let seen = key.assert_gets(&invoke("back:3000", "headers"), "host=back");
        assert!(!seen.contains("dapr-api-token"), "{seen}");
        key.assert_gets(&invoke("127.0.0.1:3500", "v1.0/metadata"), " 401");
        key.assert_gets(
            &invoke("127.0.0.1:3522", "v1.0/metadata"),
            "ERR_DIRECT_INVOKE",
        );
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn key_needs_a_permission_to_invoke_the_pods_of_its_app() {
    with_apps(|_, apps| {
        TestApp::new("cart", SHARED).up(apps).unwrap();
        let key = Client::with_key(apps, "key", "cart", "");
        let event = Request::http("POST", "/v1.0/invoke/cart/method/events");
        key.assert_denied(&event, "add OwnApp to spec.allow");

        let trusted = Client::with_key(apps, "trusted", "cart", "--invoke cart --allow OwnApp");
        let headers = Request::get("/v1.0/invoke/cart/method/headers");
        let received = wait_for_response(&trusted, &headers, "host=127.0.0.1:3000");
        assert!(!received.contains("dapr-api-token"), "{received}");
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn local_port_of_trilby_connect_requires_its_token() {
    without_apps(|_, apps| {
        Client::with_key(apps, "key", "outside", "");
        let connect = Background::start(&mut cli(apps).command("connect outside")).unwrap();
        let variable = |name| {
            connect
                .wait_for(name)
                .unwrap()
                .split_once('=')
                .unwrap()
                .1
                .to_owned()
        };
        let metadata = Request::get("/v1.0/metadata");
        let web_page = Client {
            url: variable("DAPR_HTTP_ENDPOINT"),
            token: String::new(),
        };
        web_page.assert_gets(&metadata, " 401");
        let process = Client {
            token: variable("DAPR_API_TOKEN"),
            ..web_page
        };
        process.assert_gets(&metadata, r#""id":"outside""#);
    });
}
