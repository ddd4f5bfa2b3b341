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
    rt::TokioIo,
};
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep},
};
use trilby_net::http2::Windows;
use trilby_test_process::free_ports;

use crate::usage;

type Caller = Client<HttpConnector, Full<Bytes>>;

/// The request body, which has the size of a small event.
const BODY: &[u8] = &[b'x'; 256];
const LOCAL: Ipv4Addr = Ipv4Addr::LOCALHOST;
/// Calls per second.
const RATE: u32 = 1_000;
/// Number of unmeasured calls before each measurement.
const WARM_UP_CALLS: usize = 200;
/// Number of rounds of a comparison for each second of `--load-seconds`.
const ROUNDS_PER_SECOND: u64 = 6;

/// One route to the app: direct, or through one of the proxy's listeners.
struct Route {
    name: &'static str,
    address: SocketAddr,
}

/// Measures the latency of each route to the app, and prints a table. The length of each measurement is
/// proportional to `seconds`.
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
///
/// The routes take turns call by call, so that a change in the host's speed affects all of them. The
/// added latency is the mean difference between the medians of a round, with a 95% confidence interval.
async fn compare(routes: &[Route], seconds: u64) -> Result<()> {
    println!(
        "{:<22}{:>9}{:>9}{:>9}{:>9}  microseconds",
        "", "median", "p90", "p99", "added"
    );
    for (http2, version) in [(false, "HTTP/1.1"), (true, "HTTP/2")] {
        let mut turns = vec![Vec::new(); routes.len()];
        for _ in 0..ROUNDS_PER_SECOND * seconds {
            let round = measure(routes, http2, 1).await?;
            for (turns, latencies) in turns.iter_mut().zip(round) {
                turns.push(latencies);
            }
        }
        for (route, own) in routes.iter().zip(&turns) {
            let [median, p90, p99] = percentiles(&own.concat());
            let (added, margin) = mean_difference(own, &turns[0]);
            let name = format!("{version} {}", route.name);
            println!("{name:<22}{median:>9.0}{p90:>9.0}{p99:>9.0}{added:>9.0} ± {margin:.0}");
        }
    }
    Ok(())
}

/// Returns the p50, p90 and p99 latency, in microseconds.
fn percentiles(latencies: &[Duration]) -> [f64; 3] {
    let mut sorted = latencies.to_vec();
    sorted.sort_unstable();
    [50, 90, 99].map(|percent| {
        let latency = sorted.get(sorted.len() * percent / 100);
        latency.map_or(0.0, |latency| latency.as_secs_f64() * 1e6)
    })
}

/// Returns the mean difference between the medians of paired turns, and twice its standard error.
fn mean_difference(turns: &[Vec<Duration>], baseline: &[Vec<Duration>]) -> (f64, f64) {
    let pairs = turns.iter().zip(baseline);
    let differences = pairs.map(|(turn, base)| percentiles(turn)[0] - percentiles(base)[0]);
    let count: f64 = turns.iter().map(|_| 1.0).sum();
    let mean = differences.clone().sum::<f64>() / count;
    let squares: f64 = differences.map(|value| (value - mean).powi(2)).sum();
    (mean, 2.0 * (squares / (count * (count - 1.0))).sqrt())
}

/// Sends calls to the routes in turn, at a fixed total rate and without waiting for earlier responses.
/// Returns the latencies of each route.
async fn measure(routes: &[Route], http2: bool, seconds: u64) -> Result<Vec<Vec<Duration>>> {
    let client = client(http2);
    let mut turns = routes.iter().enumerate().cycle();
    for (_, route) in turns.by_ref().take(WARM_UP_CALLS) {
        call(client.clone(), route.address).await?;
    }
    let mut ticks = interval(Duration::from_secs(1) / RATE);
    let mut calls = JoinSet::new();
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for (_, (index, route)) in (0..u64::from(RATE) * seconds).zip(turns) {
        ticks.tick().await;
        let latency = call(client.clone(), route.address);
        calls.spawn(async move { (index, latency.await) });
    }
    let mut latencies = vec![Vec::new(); routes.len()];
    for (index, latency) in calls.join_all().await {
        latencies[index].push(latency?);
    }
    Ok(latencies)
}

fn client(http2: bool) -> Caller {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    Windows::CLIENT.client().http2_only(http2).build(connector)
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
            let builder = Windows::CLIENT.server();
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
