use std::{
    collections::HashSet,
    net::SocketAddr,
    pin::pin,
    process::{Command, Stdio},
    sync::{Arc, Mutex},
};

use futures::{StreamExt, stream};
use http::Request;
use hyper::{body::Incoming, service::service_fn};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    time::timeout,
};
use trilby_net::http2::Windows;
use trilby_test_process::{Process, Signal};

use crate::{
    backend::{Backend, reply, unused_address},
    client::{Caller, Http},
    setup::{DEADLINE, until},
};

/// Returns a loopback address whose port was recently free.
async fn port() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], unused_address().await.port()))
}

fn program() -> Command {
    let mut command = Command::new(trilby_test_process::program("proxy"));
    command.env_clear().stdout(Stdio::null());
    command
}

#[tokio::test]
async fn runs_drains_and_stops() {
    let app = Backend::echo().await;
    let [forwarder, guard, health] = [port().await, port().await, port().await];
    let mut command = program();
    command
        .arg(format!("--app-address={}", app.address))
        .arg(format!("--forwarder-port={}", forwarder.port()))
        .arg(format!("--http-port={}", guard.port()))
        .arg(format!("--daprd-http-port={}", forwarder.port()))
        .arg(format!("--healthz-port={}", health.port()))
        .args([
            "--guard-listen-address=127.0.0.1",
            "--grpc-port=0",
            "--enable-metrics=false",
        ]);
    let mut running = Process::spawn(&mut command).unwrap();
    let connects = async |to| TcpStream::connect(to).await.is_ok();
    until("the ports are open", async || {
        connects(guard).await && connects(health).await
    })
    .await;
    let health = Caller::new(health, Http::One);
    until("the proxy is ready", async || {
        health.get("/healthz").await.status == 200
    })
    .await;

    // The request passes through the guard and then the forwarder to the app.
    let caller = Caller::new(guard, Http::Two);
    assert_eq!(caller.get("/orders").await.status, 207);
    // The call counts until the proxy has dropped its response, which the caller already has.
    until("the call is no longer outstanding", async || {
        let scale: Value = serde_json::from_slice(&health.get("/scale").await.body).unwrap();
        scale == json!({ "pending": 0, "outstanding": 0, "ready": 1 })
    })
    .await;

    let client = Caller::new(guard, Http::One);
    let is_asked_to_leave = async || {
        client
            .get("/orders")
            .await
            .headers
            .contains_key("connection")
    };
    assert!(!is_asked_to_leave().await);
    let process = running.pid();
    let drain_status = program()
        .arg(format!("--drain={process}"))
        .status()
        .unwrap();
    assert!(drain_status.success());
    until("the proxy drains", is_asked_to_leave).await;
    assert_eq!(
        health.get("/healthz").await.status,
        200,
        "the Service needs the only replica until its replacement is ready"
    );
    assert_eq!(
        caller.get("/orders").await.status,
        207,
        "the proxy still serves while draining"
    );

    running.signal(Signal::TERM).unwrap();
    assert!(running.exited(DEADLINE).await.unwrap().success());
}

/// Serves an app that sends a GOAWAY frame after a few calls on each connection. It responds with status
/// 409 to a path that it has seen before.
async fn serve_with_short_connections(listener: TcpListener) {
    let seen = Arc::new(Mutex::new(HashSet::new()));
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        stream.set_nodelay(true).unwrap();
        let seen = seen.clone();
        tokio::spawn(async move {
            let calls = Semaphore::new(0);
            let service = service_fn(|request: Request<Incoming>| {
                calls.add_permits(1);
                let is_new = seen.lock().unwrap().insert(request.uri().path().to_owned());
                async move { Ok::<_, !>(reply(if is_new { 200 } else { 409 }, "")) }
            });
            let builder = Windows::streaming(64 << 10, 100).server();
            let mut served = pin!(builder.serve_connection(TokioIo::new(stream), service));
            tokio::select! {
                _ = &mut served => return,
                _ = calls.acquire_many(5) => served.as_mut().graceful_shutdown(),
            }
            served.await.ok();
        });
    }
}

#[tokio::test]
async fn call_that_meets_a_goaway_frame_is_sent_once() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let [forwarder, health] = [port().await, port().await];
    let mut command = program();
    command
        .arg(format!("--app-address={}", listener.local_addr().unwrap()))
        .arg(format!("--forwarder-port={}", forwarder.port()))
        .arg(format!("--healthz-port={}", health.port()))
        .args(["--http-port=0", "--grpc-port=0", "--enable-metrics=false"]);
    let _running = Process::spawn(&mut command).unwrap();
    tokio::spawn(serve_with_short_connections(listener));
    until("the forwarder listens", async || {
        TcpStream::connect(forwarder).await.is_ok()
    })
    .await;
    let daprd = Caller::new(forwarder, Http::Two);
    let call = async |number: u32| {
        let response = timeout(DEADLINE, daprd.get(&format!("/{number}"))).await;
        let response = response.unwrap();
        assert_eq!(response.status, 200, "{response:?}");
    };
    stream::iter(0..2_000).for_each_concurrent(8, call).await;
}

/// Starts a proxy in a network whose outgoing connections can use only the ports 50002 and 50003. Returns
/// true if a server can listen on 50002 after the proxy has connected to its app.
fn port_of_daprd_stays_free(flags: &str) -> bool {
    let script = r#"
        set -e
        ip link set lo up
        echo 50002 50003 > /proc/sys/net/ipv4/ip_local_port_range
        exec python3 -c '
import socket, subprocess, sys
app = socket.create_server(("127.0.0.1", 3000))
app.settimeout(20)
proxy = subprocess.Popen(sys.argv[1:])
try:
    connection = app.accept()
    socket.create_server(("", 50002))
finally:
    proxy.kill()
' "$@""#;
    let mut command = Command::new("unshare");
    command
        .args(["--net", "sh", "-c", script, "sh"])
        .arg(trilby_test_process::program("proxy"))
        .args(["--app-address=127.0.0.1:3000", "--enable-app-health-check"])
        .args(["--app-health-probe-timeout=1m", flags])
        .stdout(Stdio::null());
    command.status().unwrap().success()
}

#[test]
#[ignore = "needs root"]
fn own_connections_do_not_take_a_port_of_daprd() {
    assert!(port_of_daprd_stays_free("--reserved-ports=50001,50002"));
    assert!(!port_of_daprd_stays_free("--reserved-ports=50001"));
}

#[test]
fn rejects_invalid_flags() {
    for wrong in ["--app-address=http://orders", "--tls-cert-file=a"] {
        let output = program().arg(wrong).stderr(Stdio::null()).status().unwrap();
        assert_eq!(output.code(), Some(2), "{wrong}");
    }
}

#[test]
fn drain_fails_for_invalid_process_id() {
    let status = program().arg("--drain=0").stderr(Stdio::null()).status();
    assert_eq!(status.unwrap().code(), Some(1));
}
