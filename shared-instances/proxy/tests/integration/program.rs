use std::{
    net::SocketAddr,
    process::{Child, Command, Stdio},
};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::{
    backend::{Backend, unused_address},
    client::{Caller, Http},
    setup::until,
};

/// A running proxy process, which is killed when this value is dropped.
struct Program(Child);

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns a loopback address whose port was recently free.
async fn port() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], unused_address().await.port()))
}

fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_proxy"));
    command.env_clear().stdout(Stdio::null());
    command
}

#[tokio::test]
async fn runs_drains_and_stops() {
    let app = Backend::echo().await;
    let [forwarder, guard, health] = [port().await, port().await, port().await];
    let child = program()
        .arg(format!("--app-address={}", app.address))
        .arg(format!("--forwarder-port={}", forwarder.port()))
        .arg(format!("--http-port={}", guard.port()))
        .arg(format!("--daprd-http-port={}", forwarder.port()))
        .arg(format!("--healthz-port={}", health.port()))
        .args([
            "--guard-listen-address=127.0.0.1",
            "--grpc-port=0",
            "--enable-metrics=false",
        ])
        .spawn()
        .unwrap();
    let mut running = Program(child);
    let connects = async |to| tokio::net::TcpStream::connect(to).await.is_ok();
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

    let process = running.0.id();
    let drain_status = program()
        .arg(format!("--drain={process}"))
        .status()
        .unwrap();
    assert!(drain_status.success());
    until("the proxy is not ready", async || {
        health.get("/healthz").await.status == 503
    })
    .await;
    assert_eq!(
        caller.get("/orders").await.status,
        207,
        "the proxy still serves while draining"
    );

    let pid = Pid::from_raw(i32::try_from(process).unwrap()).unwrap();
    kill_process(pid, Signal::TERM).unwrap();
    let exit = tokio::task::spawn_blocking(move || running.0.wait()).await;
    assert!(exit.unwrap().unwrap().success());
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
