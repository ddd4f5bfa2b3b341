//! Measures the latency that the key check and the tunnel add, and the throughput of one tunnel.
//!
//! The key check is the difference between the key port and the port of the app's pods. It includes
//! the limits, the restrictions and the usage metrics.

use std::{
    convert::Infallible,
    net::SocketAddr,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use http::Request;
use http_body_util::{BodyExt, Full};
use serde_json::json;
use tokio::{
    task::JoinSet,
    time::{interval, sleep},
};
use trilby_model::shared::key::{self, TokenDigest};
use trilby_test_process::{free_ports, output};
use trilby_test_tools::ApiServer;

use super::{LOCAL, Process, Route, call, client, compare, measure, percentiles};
use crate::manifests;

/// Number of concurrent callers while the throughput is measured.
const CALLERS: usize = 64;

/// Rate limit of the key that exceeds its limit, in requests per second.
const NOISY_LIMIT: u32 = 100;

/// Returns the token of the key with this number. Every measured request carries that of key 1.
pub(super) fn token(number: u8) -> String {
    key::token("default", "bench", &[number; 32])
}

pub(super) async fn run(workspace: &Path, app: SocketAddr, seconds: u64) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let server = ApiServer::start(workspace, folder.path())?;
    server.create("CRDs", &manifests::crds(workspace)?)?;
    server.await_crds()?;
    create_key(&server, 1, 100_000)?;
    create_key(&server, 2, NOISY_LIMIT)?;
    let [keys, pods, port_forward, forwarder, health] = free_ports()?;
    let mut proxy = Command::new(workspace.join("target/release/proxy"));
    proxy.args([
        "--instance=bench",
        "--clients-only=true",
        "--client-wait=0s",
        "--log-level=error",
    ]);
    proxy.args([
        "--grpc-port=0",
        "--enable-metrics=false",
        "--guard-listen-address=127.0.0.1",
    ]);
    let ports = [
        ("key", keys),
        ("http", pods),
        ("port-forward", port_forward),
        ("forwarder", forwarder),
        ("healthz", health),
        ("daprd-http", app.port()),
    ];
    proxy.args(ports.map(|(name, port)| format!("--{name}-port={port}")));
    let proxy = Process::start(proxy.env("KUBECONFIG", server.kubeconfig()))?;
    let mut connect = Command::new(workspace.join("target/release/trilby"));
    connect.args(["connect", "bench", &format!("--app-port={}", app.port())]);
    connect.envs(
        [key::HTTP_ENDPOINT, key::GRPC_ENDPOINT]
            .map(|name| (name, format!("http://{LOCAL}:{keys}"))),
    );
    let connect = Process::start(connect.env(key::API_TOKEN, token(1)))?;
    sleep(Duration::from_secs(3)).await;
    println!(
        "\nRSS when idle, with a tunnel: proxy {} KiB, client {} KiB",
        proxy.resident()?,
        connect.resident()?
    );
    let route = |name, port| Route {
        name,
        address: (LOCAL, port).into(),
    };
    compare(
        &[route("without key", pods), route("with key", keys)],
        seconds,
    )
    .await?;
    compare(
        &[route("direct", app.port()), route("tunnel", forwarder)],
        seconds,
    )
    .await?;
    let rate = throughput((LOCAL, forwarder).into(), Duration::from_secs(seconds)).await?;
    println!("calls per second through one tunnel: {rate}");
    isolation(&route("with key", keys), seconds).await
}

/// Prints the latency of one key while another key is at its limit, and at ten times its limit.
async fn isolation(route: &Route, seconds: u64) -> Result<()> {
    for rate in [NOISY_LIMIT, 10 * NOISY_LIMIT].repeat(2) {
        let [median, _, p99] = tokio::select! {
            measured = measure(std::slice::from_ref(route), false, seconds) => percentiles(&measured?.concat()),
            Err(error) = flood(route.address, rate) => return Err(error),
        };
        println!(
            "another key sends {rate} calls per second: median {median:.0} µs, p99 {p99:.0} µs"
        );
    }
    Ok(())
}

async fn flood(address: SocketAddr, rate: u32) -> Result<Infallible> {
    let client = client(false);
    let mut ticks = interval(Duration::from_secs(1) / rate);
    loop {
        ticks.tick().await;
        let request = Request::get(format!("http://{address}/v1.0/metadata"))
            .header("dapr-api-token", token(2));
        let response = client.request(request.body(Full::default())?).await?;
        response.into_body().collect().await?;
    }
}

fn create_key(server: &ApiServer, number: u8, rate: u32) -> Result<()> {
    let name = format!("key-{number}");
    let key = json!({
        "apiVersion": "trilby.dev/v1alpha1", "kind": "ApiKey",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"appId": "bench", "receive": {}, "limits": {"requestsPerSecond": rate, "concurrent": 1_000}},
    });
    server.create("the key", &key.to_string())?;
    let status =
        json!({"status": {"digest": TokenDigest::of(token(number).as_bytes()).to_hexadecimal()}});
    let args = [
        "patch",
        "apikey",
        &name,
        "--subresource=status",
        "--type=merge",
        "--patch",
    ];
    output(server.kubectl().args(args).arg(status.to_string())).map(drop)
}

/// Returns the number of calls per second that [`CALLERS`] concurrent callers complete.
async fn throughput(address: SocketAddr, duration: Duration) -> Result<u64> {
    let client = client(false);
    let end = Instant::now() + duration;
    let mut callers = JoinSet::new();
    for _ in 0..CALLERS {
        let client = client.clone();
        callers.spawn(async move {
            let mut calls = 0;
            while Instant::now() < end {
                calls += call(client.clone(), address).await.map(|_| 1)?;
            }
            Ok(calls)
        });
    }
    let calls: Result<u64> = callers.join_all().await.into_iter().sum();
    calls?
        .checked_div(duration.as_secs())
        .context("the duration is zero")
}
