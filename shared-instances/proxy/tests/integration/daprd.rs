//! Tests the proxy with an unmodified daprd.

use std::{fs, net::SocketAddr, path::Path, process::Command, time::Duration};

use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use tokio::time::sleep;
use trilby_model::shared::BINDING_QUERY_TIMEOUT;
use trilby_proxy_core::endpoint::State;
use trilby_test_process::{CommandLine, Process, free_ports};

use crate::{
    backend::{Backend, Reply, reply},
    client::{Caller, Http},
    lifecycle::Supervised,
    setup::{DEADLINE, until},
};

const CRON: &str = "
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: tick}
spec: {type: bindings.cron, version: v1, metadata: [{name: schedule, value: '@every 1s'}]}
";
/// Longer than the 3 seconds for which daprd waits for the app's bindings by default.
const STARTUP_TIME: Duration = Duration::from_secs(4);

/// Responds as a gRPC app that has the input binding `tick`.
async fn grpc_app(request: Request<Incoming>) -> Reply {
    let message: &[u8] = if request.uri().path().ends_with("/ListInputBindings") {
        b"\0\0\0\0\x06\x0a\x04tick"
    } else {
        &[0; 5]
    };
    let trailers = HeaderMap::from_iter([("grpc-status".parse().unwrap(), HeaderValue::from(0))]);
    let body = reply(200, message)
        .into_body()
        .with_trailers(async { Some(Ok(trailers)) });
    let response = Response::builder().header("content-type", "application/grpc");
    response.body(body.boxed()).unwrap()
}

/// Starts daprd with the components in `folder`, which also gets its log.
pub(crate) fn start_daprd(flags: CommandLine, folder: &Path) -> Process {
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../.cache/bin/daprd");
    let mut command = Command::new(program);
    command
        .args(flags.resources(folder).with(["--enable-metrics=false"]))
        .env_clear()
        .env("DAPR_HOST_IP", "127.0.0.1");
    // daprd would reload its components after each line of a log next to them.
    let logs = folder.join("logs");
    fs::create_dir_all(&logs).unwrap();
    Process::start(&mut command, &logs.join("daprd.log")).unwrap()
}

#[tokio::test]
#[ignore = "needs daprd"]
async fn grpc_app_that_starts_slowly_gets_its_binding_events_and_invocations() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("tick.yaml"), CRON).unwrap();
    let [http, grpc, internal] = free_ports().unwrap();
    let api = SocketAddr::from(([127, 0, 0, 1], http));
    let proxy = Supervised::start(api, DEADLINE, &[]).await;
    let flags = CommandLine::daprd("slow")
        .sidecar_ports(http, grpc, internal)
        .app_port(proxy.app_port.port())
        .flag("app-channel-address", proxy.app_port.ip())
        .flag("app-binding-options-timeout", BINDING_QUERY_TIMEOUT)
        .with(["--app-protocol=grpc"]);
    let _daprd = start_daprd(flags, folder.path());

    let pending = async |count| proxy.forwarder.pending() == count;
    until("an autoscaler sees a reason to start the app", async || {
        pending(1).await
    })
    .await;
    sleep(STARTUP_TIME).await;
    let client = Caller::new(api, Http::One);
    assert_eq!(client.get("/v1.0/healthz/outbound").await.status, 204);
    let invocation = tokio::spawn(async move { client.get("/v1.0/invoke/slow/method/a").await });
    until("the invocation is held too", async || pending(2).await).await;

    let app = Backend::start(grpc_app).await;
    proxy.set_pod(app.address, State::Ready);
    assert_eq!(invocation.await.unwrap().status, 200);
    let has_event = async || {
        app.paths()
            .iter()
            .any(|path| path.ends_with("/OnBindingEvent"))
    };
    until("the app gets an event", has_event).await;
}
