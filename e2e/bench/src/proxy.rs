//! Measures the latency that the shared-instance proxy adds to a call.
//!
//! Calls are sent to an app over loopback at a fixed rate, either directly or through a separate
//! proxy process. The proxy has two listeners. The "forwarder" handles calls from daprd to the app,
//! and the "guard" handles calls to daprd's API. Dapr has no such proxy to compare with.

mod hosted;

use std::{
    convert::Infallible,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    process::{Child, Command},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::{TokioExecutor, TokioIo},
    server::conn::auto::Builder,
};
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep},
};
use trilby_cluster::free_ports;

use crate::usage;

type Caller = Client<HttpConnector, Full<Bytes>>;

/// The request body, which has the size of a small event.
const BODY: &[u8] = &[b'x'; 256];
const LOCAL: Ipv4Addr = Ipv4Addr::LOCALHOST;
/// Calls per second.
const RATE: u32 = 1_000;
/// Number of unmeasured calls before each measurement.
const WARM_UP_CALLS: usize = 200;
/// Number of times that each route is measured. The measurement with the lowest median is reported,
/// because other activity on the host can only add latency.
const ROUNDS: usize = 3;

/// One route to the app: direct, or through one of the proxy's listeners.
struct Route {
    name: &'static str,
    address: SocketAddr,
}

/// Measures the latency of each route to the app, and prints a table. Each measurement lasts
/// `seconds` seconds.
pub(crate) async fn run(workspace: &Path, seconds: u64) -> Result<()> {
    let app = TcpListener::bind("127.0.0.1:0").await?;
    let app_address = app.local_addr()?;
    let mut tasks = JoinSet::new();
    tasks.spawn(serve(app));
    let proxy = Proxy::start(&workspace.join("target/release/proxy"), app_address).await?;
    println!("RSS when idle: {} KiB", proxy.process.resident()?);
    let routes = [
        ("direct", app_address),
        ("forwarder", proxy.forwarder),
        ("guard", proxy.guard),
    ];
    let routes = routes.map(|(name, address)| Route { name, address });
    compare(&routes, seconds).await?;
    println!("RSS after load: {} KiB", proxy.process.resident()?);
    hosted::run(workspace, app_address, seconds).await
}

/// Prints the latency of each route, and how much it adds to the first route.
async fn compare(routes: &[Route], seconds: u64) -> Result<()> {
    println!(
        "{:<22}{:>9}{:>9}{:>9}{:>9}  microseconds",
        "", "median", "p90", "p99", "added"
    );
    for (http2, version) in [(false, "HTTP/1.1"), (true, "HTTP/2")] {
        let mut direct = None;
        for route in routes {
            let [median, p90, p99] = best(route, http2, seconds).await?;
            let direct = *direct.get_or_insert(median);
            let name = format!("{version} {}", route.name);
            println!(
                "{name:<22}{median:>9}{p90:>9}{p99:>9}{:>9}",
                median.saturating_sub(direct)
            );
        }
    }
    Ok(())
}

/// Measures a route several times and selects the run with the lowest median latency. Returns that
/// run's p50, p90 and p99 latency, in microseconds.
async fn best(route: &Route, http2: bool, seconds: u64) -> Result<[u128; 3]> {
    let mut rounds = Vec::with_capacity(ROUNDS);
    for _ in 0..ROUNDS {
        let mut latencies = measure(route.address, http2, seconds).await?;
        latencies.sort_unstable();
        let percentile = |percent: usize| {
            latencies
                .get(latencies.len() * percent / 100)
                .map_or(0, Duration::as_micros)
        };
        rounds.push([percentile(50), percentile(90), percentile(99)]);
    }
    rounds.into_iter().min().context("no round was measured")
}

/// Sends calls at a fixed rate without waiting for earlier responses, and returns the latency of
/// each call.
async fn measure(address: SocketAddr, http2: bool, seconds: u64) -> Result<Vec<Duration>> {
    let client = client(http2);
    for _ in 0..WARM_UP_CALLS {
        call(client.clone(), address).await?;
    }
    let mut ticks = interval(Duration::from_secs(1) / RATE);
    let mut calls = JoinSet::new();
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for _ in 0..u64::from(RATE) * seconds {
        ticks.tick().await;
        calls.spawn(call(client.clone(), address));
    }
    calls.join_all().await.into_iter().collect()
}

fn client(http2: bool) -> Caller {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    Client::builder(TokioExecutor::new())
        .http2_only(http2)
        .build(connector)
}

async fn call(client: Caller, address: SocketAddr) -> Result<Duration> {
    let request = Request::post(format!("http://{address}/v1.0/state/store"));
    let request = request
        .header("dapr-api-token", hosted::token(1))
        .body(Full::from(BODY))?;
    let started_at = Instant::now();
    let response = client.request(request).await?;
    ensure!(
        response.status().is_success(),
        "{address} responded with {}",
        response.status()
    );
    response.into_body().collect().await?;
    Ok(started_at.elapsed())
}

/// Serves an app that responds immediately.
async fn serve(listener: TcpListener) -> Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        connections.spawn(async move {
            let builder = Builder::new(TokioExecutor::new());
            let served = builder.serve_connection(TokioIo::new(stream), service_fn(respond));
            served.await.map_err(|error| eprintln!("{error}"))
        });
    }
}

async fn respond(request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    let _ = request.into_body().collect().await;
    Ok(Response::new(Full::from("{}")))
}

/// A process that is killed when this value is dropped.
struct Process(Child);

/// The proxy's process and listeners.
struct Proxy {
    process: Process,
    forwarder: SocketAddr,
    guard: SocketAddr,
}

// === impl Proxy ===

impl Proxy {
    async fn start(program: &Path, app: SocketAddr) -> Result<Self> {
        let [forwarder, guard, health, metrics] = free_ports()?;
        let port = |name: &str, port: u16| format!("--{name}={port}");
        let mut command = Command::new(program);
        command
            .arg(format!("--app-address={app}"))
            .args([port("forwarder-port", forwarder), port("http-port", guard)])
            .args([
                port("daprd-http-port", app.port()),
                port("healthz-port", health),
            ])
            .args([port("metrics-port", metrics), "--grpc-port=0".into()])
            .args(["--log-level=warn", "--guard-listen-address=127.0.0.1"]);
        let proxy = Self {
            process: Process::start(&mut command)?,
            forwarder: SocketAddr::from((LOCAL, forwarder)),
            guard: SocketAddr::from((LOCAL, guard)),
        };
        while TcpStream::connect(proxy.guard).await.is_err() {
            sleep(Duration::from_millis(20)).await;
        }
        sleep(Duration::from_secs(1)).await;
        Ok(proxy)
    }
}

// === impl Process ===

impl Process {
    fn start(command: &mut Command) -> Result<Self> {
        let child = command.spawn();
        Ok(Self(child.with_context(|| {
            format!("failed to start {}", command.get_program().display())
        })?))
    }

    fn resident(&self) -> Result<u64> {
        Ok(usage::memory(self.0.id())?.resident)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
