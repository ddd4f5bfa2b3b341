//! Measures the latency of legitimate clients during a flood of idle connections.
//!
//! If no target URLs are given, the benchmark starts Trilby's services itself. If target URLs are
//! given, the benchmark needs no other binaries and can also run in a pod: `bench flood
//! https://dapr-sentry.dapr-system:443`.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use http::Uri;
use rustls::{ClientConfig, RootCertStore, pki_types::ServerName};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream, lookup_host},
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep, timeout},
};
use tokio_rustls::TlsConnector;

use crate::{
    flags::FloodFlags,
    load::send_forged_reviews,
    service::{Implementation, Service},
    stage::Stage,
    usage,
};

/// Number of idle connections that are opened before the legitimate clients connect.
const IDLE_CONNECTIONS: u32 = 1_100;
/// Number of forged admission reviews to send to the injector. Each review names an app that does
/// not exist.
const FORGED_REVIEWS: u32 = 100_000;
/// Number of legitimate clients in each measurement.
const CLIENTS: u32 = 100;
/// How long a legitimate client waits for a response. After this time, the client counts as not
/// served.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(20);
/// Delay between opening the idle connections and the first legitimate client.
const SETTLE_TIME: Duration = Duration::from_secs(1);

/// A port under test.
struct Target {
    address: SocketAddr,
    tls: bool,
    sources: u8,
}

/// Measures all targets, and prints a table.
pub(crate) async fn run(workspace: &std::path::Path, flags: &FloodFlags) -> Result<()> {
    println!(
        "{:<32}{:>9}{:>14}{:>16}{:>10}",
        "slowest of 100 clients, ms", "baseline", "1,100 idle", "flood", "RSS, MiB"
    );
    for uri in &flags.targets {
        measure(flags, &uri.to_string(), uri, None).await?;
    }
    if !flags.targets.is_empty() {
        return Ok(());
    }
    let stage = Stage::start(workspace, &[Implementation::Trilby]).await?;
    for service in Service::ALL {
        let (launch, site) = stage.launch(service, Implementation::Trilby)?;
        let (running, _) = launch.start_healthy(site.healthz).await?;
        for (name, uri) in site.ports(service) {
            let name = format!("{} {name}", service.name());
            measure(flags, &name, &uri.parse()?, Some(running.pid())).await?;
        }
        running.interrupt().await?;
    }
    forged_reviews(&stage).await
}

/// Prints the memory usage of a newly started injector before and after the forged reviews.
async fn forged_reviews(stage: &Stage) -> Result<()> {
    let (launch, site) = stage.launch(Service::Injector, Implementation::Trilby)?;
    let (running, _) = launch.start_healthy(site.healthz).await?;
    let before = usage::memory(running.pid())?.resident;
    send_forged_reviews(stage, &site, FORGED_REVIEWS).await?;
    let after = usage::memory(running.pid())?.resident;
    println!(
        "injector's RSS before and after {FORGED_REVIEWS} forged reviews: {before} and {after} KiB"
    );
    running.interrupt().await
}

/// Measures the client latency of one target, and prints one table row. The latency is measured
/// three times: without an attack, while idle connections are open, and during a flood of new
/// connections.
async fn measure(flags: &FloodFlags, name: &str, uri: &Uri, pid: Option<u32>) -> Result<()> {
    let target = Arc::new(Target::find(uri, flags.sources).await?);
    let baseline = target.slowest(Duration::ZERO).await;
    let mut idle = JoinSet::new();
    for number in 0..IDLE_CONNECTIONS {
        idle.spawn(target.clone().hold(number));
    }
    sleep(SETTLE_TIME).await;
    let with_idle = target.slowest(Duration::ZERO).await;
    let time = Duration::from_secs(flags.seconds);
    let (during, ()) = tokio::join!(target.slowest(time / CLIENTS), async {
        let mut ticks = interval(time / flags.connections);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
        for number in 0..flags.connections {
            ticks.tick().await;
            idle.spawn(target.clone().hold(number));
        }
    });
    let memory = match pid {
        Some(pid) => (usage::memory(pid)?.resident / 1024).to_string(),
        None => "-".into(),
    };
    let [baseline, with_idle, during] = [baseline, with_idle, during].map(format_latency);
    println!("{name:<32}{baseline:>9}{with_idle:>14}{during:>16}{memory:>10}");
    Ok(())
}

fn format_latency(slowest: Option<Duration>) -> String {
    let time = slowest.map(|time| format!("{:.1}", time.as_secs_f64() * 1000.0));
    time.unwrap_or_else(|| "not served".into())
}

// === impl Target ===

impl Target {
    async fn find(uri: &Uri, sources: u8) -> Result<Self> {
        let tls = uri.scheme_str() == Some("https");
        let host = uri.host().with_context(|| format!("{uri} has no host"))?;
        let port = uri.port_u16().unwrap_or(if tls { 443 } else { 80 });
        let address = lookup_host((host, port)).await?.next();
        let address = address.with_context(|| format!("failed to resolve {host}"))?;
        Ok(Self {
            address,
            tls,
            sources,
        })
    }

    /// Runs the legitimate clients one at a time, with `pause` between them. Returns the highest
    /// latency, or `None` if a client was not served.
    async fn slowest(&self, pause: Duration) -> Option<Duration> {
        let mut slowest = Duration::ZERO;
        for _ in 0..CLIENTS {
            let started_at = Instant::now();
            timeout(CLIENT_TIMEOUT, self.probe()).await.ok()?.ok()?;
            slowest = slowest.max(started_at.elapsed());
            sleep(pause).await;
        }
        Some(slowest)
    }

    /// Connects as a legitimate client and disconnects when the server responds.
    async fn probe(&self) -> Result<()> {
        let mut stream = TcpStream::connect(self.address).await?;
        if self.tls {
            return probe_tls(stream).await;
        }
        stream
            .write_all(b"GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n")
            .await?;
        ensure!(
            stream.read(&mut [0; 64]).await? > 0,
            "the server closed the connection without a response"
        );
        Ok(())
    }

    /// Opens a connection and sends nothing until the server closes it.
    async fn hold(self: Arc<Self>, number: u32) {
        if let Ok(mut stream) = self.connect_from(number).await {
            while stream.read(&mut [0; 64]).await.is_ok_and(|bytes| bytes > 0) {}
        }
    }

    /// Opens one of the flood's connections. For a loopback target, the connection's source address
    /// differs from the address of the legitimate clients.
    async fn connect_from(&self, number: u32) -> io::Result<TcpStream> {
        if self.address.ip() != IpAddr::V4(Ipv4Addr::LOCALHOST) {
            return TcpStream::connect(self.address).await;
        }
        let socket = TcpSocket::new_v4()?;
        let source = 2 + u8::try_from(number % u32::from(self.sources)).unwrap_or_default();
        socket.bind(([127, 0, 0, source], 0).into())?;
        socket.connect(self.address).await
    }
}

/// Starts a TLS handshake and succeeds if the server presents a certificate. The client has no root
/// certificates, so a verification error is expected.
async fn probe_tls(stream: TcpStream) -> Result<()> {
    let config = ClientConfig::builder()
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    let name = ServerName::try_from("bench")?;
    let connector = TlsConnector::from(Arc::new(config));
    let Err(error) = connector.connect(name, stream).await else {
        return Ok(());
    };
    let reason = error.get_ref().and_then(|reason| reason.downcast_ref());
    let got_certificate = matches!(reason, Some(rustls::Error::InvalidCertificate(_)));
    ensure!(
        got_certificate,
        "failed to perform the TLS handshake: {error}"
    );
    Ok(())
}
