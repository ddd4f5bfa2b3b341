//! Tests of the relay as a process: its probes, its sockets, its keys and its shutdown.

use std::{
    fs,
    net::SocketAddr,
    path::PathBuf,
    process::{Command, Stdio},
    time::Duration,
};

use tempfile::TempDir;
use tokio::{
    io::AsyncWriteExt,
    net::{TcpStream, UnixStream},
    time::sleep,
};
use trilby_net::Listener;
use trilby_proxy::heartbeats::Heartbeats;
use trilby_test_process::{Process, Signal, free_ports};

use crate::{
    backend::{Backend, echo, unused_address},
    client::{Caller, Http},
    relay::{KEYS, forwarder_to, read_head, replica_at, serve_relays},
    setup::{DEADLINE, ForwarderOptions, forwarder, no_max_age, port, replicas, until},
};

struct Relay {
    process: Process,
    folder: TempDir,
    api: SocketAddr,
    inbound: SocketAddr,
    health: SocketAddr,
}

impl Relay {
    async fn start(instance: SocketAddr, app: SocketAddr) -> Self {
        Self::with_flags(instance, app, &[]).await
    }

    async fn with_flags(instance: SocketAddr, app: SocketAddr, flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("keys"), KEYS).unwrap();
        let [http, grpc, inbound, health] = free_ports().unwrap();
        let mut command = Command::new(trilby_test_process::program("proxy"));
        command.env_clear().stdout(Stdio::null()).args([
            "relay".to_owned(),
            format!("--instance={}", instance.ip()),
            format!("--instance-port={}", instance.port()),
            format!("--app-host={}", app.ip()),
            format!("--app-port={}", app.port()),
            format!("--keys-file={}/keys", folder.path().display()),
            format!("--socket-prefix={}/dapr-shop", folder.path().display()),
            format!("--http-port={http}"),
            format!("--grpc-port={grpc}"),
            format!("--relay-port={inbound}"),
            format!("--healthz-port={health}"),
            "--enable-metrics=false".to_owned(),
        ]);
        command.args(flags);
        let process = Process::spawn(&mut command).unwrap();
        let [api, inbound, health] =
            [http, inbound, health].map(|port| ([127, 0, 0, 1], port).into());
        let listens = async || TcpStream::connect(inbound).await.is_ok();
        until("the relay listens", listens).await;
        Self {
            process,
            folder,
            api,
            inbound,
            health,
        }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Waits until the readiness probe's response contains `reason`, or succeeds if that is `None`.
    async fn probe_reports(&self, reason: Option<&str>) {
        let kubelet = Caller::new(self.health, Http::One);
        until(reason.unwrap_or("ready"), async || {
            let response = kubelet.get("/v1.0/healthz").await;
            let text = String::from_utf8_lossy(&response.body);
            let fails_for = |reason| response.status == 503 && text.contains(reason);
            reason.map_or(response.status == 204, fails_for)
        })
        .await;
    }
}

#[tokio::test]
async fn pod_is_ready_only_while_its_app_listens_and_its_instance_responds() {
    let instance = unused_address().await;
    let app = unused_address().await;
    let relay = Relay::start(instance, app).await;
    relay.probe_reports(Some("dapr.io/app-port")).await;
    let app = Backend::at(app, echo).await;
    relay.probe_reports(Some("does not respond")).await;
    let daprd = Backend::echo().await;
    let listener = Listener::bind(&[instance], 100).unwrap();
    let forwarder = forwarder(ForwarderOptions::default());
    let replicas = replicas(daprd.address, "", None, forwarder);
    let heartbeats = Heartbeats::new(replicas.clone(), no_max_age());
    tokio::spawn(heartbeats.clone().check(daprd.address, daprd.address));
    serve_relays(listener, replicas, heartbeats, KEYS, no_max_age());
    relay.probe_reports(None).await;
    daprd.stop();
    relay.probe_reports(Some("does not respond")).await;
    app.stop();
    relay.probe_reports(Some("dapr.io/app-port")).await;
}

#[tokio::test]
async fn serves_the_api_on_unix_domain_sockets() {
    let daprd = Backend::echo().await;
    let instance = replica_at(port(100), daprd.address, KEYS);
    let relay = Relay::start(instance, unused_address().await).await;
    for name in ["dapr-shop-http.socket", "dapr-shop-grpc.socket"] {
        let mut app = UnixStream::connect(relay.file(name)).await.unwrap();
        let request = b"GET /v1.0/metadata HTTP/1.1\r\nHost: a\r\n\r\n";
        app.write_all(request).await.unwrap();
        assert!(read_head(&mut app).await.starts_with("HTTP/1.1 207"));
    }
}

#[tokio::test]
async fn follows_a_rotation_of_the_keys_without_a_failed_call() {
    let app = Backend::echo().await;
    let relay = Relay::start(unused_address().await, app.address).await;
    // Each new forwarder makes a new handshake.
    let status_with = async |keys| {
        let forwarder = forwarder_to(&[relay.inbound], keys, 1).await;
        Caller::new(forwarder, Http::One).get("/").await.status
    };
    fs::write(relay.file("next"), "d\nc\nb\n").unwrap();
    fs::rename(relay.file("next"), relay.file("keys")).unwrap();
    until("the relay has the new keys", async || {
        for keys in [KEYS, "d c b"] {
            assert_eq!(status_with(keys).await, 207);
        }
        status_with("e d c").await == 207
    })
    .await;
    assert_ne!(status_with("b a z").await, 207, "a dropped key");
}

#[tokio::test]
async fn serves_a_silent_app_after_sigterm() {
    let daprd = Backend::echo().await;
    let instance = replica_at(port(100), daprd.address, KEYS);
    let closed_port = unused_address().await;
    let relay = Relay::with_flags(instance, closed_port, &["--exit-delay=1h"]).await;
    relay.process.signal(Signal::TERM).unwrap();
    sleep(Duration::from_secs(3)).await;
    let late_call = Caller::new(relay.api, Http::One);
    assert_eq!(late_call.get("/v1.0/metadata").await.status, 207);
}

#[tokio::test]
async fn exits_after_its_delay() {
    let unused = unused_address().await;
    let mut relay = Relay::with_flags(unused, unused, &["--exit-delay=1s"]).await;
    relay.process.signal(Signal::TERM).unwrap();
    assert!(relay.process.exited(DEADLINE).await.unwrap().success());
}
