//! What silent connections take from others: honest clients are timed beside a flood.
//!
//! Without targets the services are started for it; with some it needs nothing but its own binary,
//! and runs in a pod, too: `bench flood https://dapr-sentry.dapr-system:443`.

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
    load::forge,
    service::{Maker, Service},
    stage::Stage,
    usage,
};

/// Silent connections that are there before honest clients come.
const HELD: u32 = 1_100;
/// Admission reviews of apps that there are not.
const FORGED: u32 = 100_000;
/// Honest clients of each measurement.
const HONEST: u32 = 100;
/// Who is not served by then is not waited for.
const PATIENCE: Duration = Duration::from_secs(20);
/// Between the flood and the first honest client.
const SETTLE: Duration = Duration::from_secs(1);

/// How large a flood, and of what.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Flood {
    /// Addresses such as <https://dapr-sentry.dapr-system:443>; the ports of all services, started
    /// for it, if there is none
    targets: Vec<Uri>,
    /// Silent connections that come one after the other while honest clients do
    #[arg(long, default_value_t = 20_000)]
    connections: u32,
    /// Seconds in which they come
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Addresses that they come from, on loopback
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..250))]
    sources: u8,
}

/// A port under test.
struct Target {
    address: SocketAddr,
    tls: bool,
    sources: u8,
}

/// Measures all targets, and prints a table.
pub(crate) async fn run(workspace: &std::path::Path, flood: &Flood) -> Result<()> {
    println!(
        "{:<32}{:>9}{:>14}{:>16}{:>10}",
        "slowest of 100 clients, ms", "alone", "1,100 silent", "flood", "RSS, MiB"
    );
    for uri in &flood.targets {
        flood.measure(&uri.to_string(), uri, None).await?;
    }
    if !flood.targets.is_empty() {
        return Ok(());
    }
    let stage = Stage::set(workspace, &[Maker::Ours]).await?;
    for service in Service::ALL {
        let (launch, site) = stage.launch(service, Maker::Ours)?;
        let (running, _) = launch.start_healthy(site.healthz).await?;
        for (name, uri) in site.ports(service) {
            let name = format!("{} {name}", service.name());
            flood
                .measure(&name, &uri.parse()?, Some(running.pid()))
                .await?;
        }
        running.interrupt().await?;
    }
    forged_reviews(&stage).await
}

/// Prints what they cost an injector that has just started.
async fn forged_reviews(stage: &Stage) -> Result<()> {
    let (launch, site) = stage.launch(Service::Injector, Maker::Ours)?;
    let (running, _) = launch.start_healthy(site.healthz).await?;
    let before = usage::memory(running.pid())?.resident;
    forge(stage, &site, FORGED).await?;
    let after = usage::memory(running.pid())?.resident;
    println!("injector's RSS before and after {FORGED} forged reviews: {before} and {after} KiB");
    running.interrupt().await
}

// === impl Flood ===

impl Flood {
    async fn measure(&self, name: &str, uri: &Uri, pid: Option<u32>) -> Result<()> {
        let target = Arc::new(Target::find(uri, self.sources).await?);
        let alone = target.slowest(Duration::ZERO).await;
        let mut silent = JoinSet::new();
        for number in 0..HELD {
            silent.spawn(target.clone().hold(number));
        }
        sleep(SETTLE).await;
        let beside = target.slowest(Duration::ZERO).await;
        let time = Duration::from_secs(self.seconds);
        let (during, ()) = tokio::join!(target.slowest(time / HONEST), async {
            let mut ticks = interval(time / self.connections);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
            for number in 0..self.connections {
                ticks.tick().await;
                silent.spawn(target.clone().hold(number));
            }
        });
        let memory = match pid {
            Some(pid) => (usage::memory(pid)?.resident / 1024).to_string(),
            None => "-".into(),
        };
        let [alone, beside, during] = [alone, beside, during].map(shown);
        println!("{name:<32}{alone:>9}{beside:>14}{during:>16}{memory:>10}");
        Ok(())
    }
}

fn shown(slowest: Option<Duration>) -> String {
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
        let address = address.with_context(|| format!("{host} has no address"))?;
        Ok(Self {
            address,
            tls,
            sources,
        })
    }

    /// The longest that one of the honest clients waited; none if one was not served.
    async fn slowest(&self, every: Duration) -> Option<Duration> {
        let mut slowest = Duration::ZERO;
        for _ in 0..HONEST {
            let begun = Instant::now();
            timeout(PATIENCE, self.greet()).await.ok()?.ok()?;
            slowest = slowest.max(begun.elapsed());
            sleep(every).await;
        }
        Some(slowest)
    }

    /// Comes as others do, and leaves when the server has answered.
    async fn greet(&self) -> Result<()> {
        let mut stream = TcpStream::connect(self.address).await?;
        if self.tls {
            return greet_by_tls(stream).await;
        }
        stream
            .write_all(b"GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n")
            .await?;
        ensure!(
            stream.read(&mut [0; 64]).await? > 0,
            "closed without an answer"
        );
        Ok(())
    }

    /// Says nothing until the server closes the connection.
    async fn hold(self: Arc<Self>, number: u32) {
        if let Ok(mut stream) = self.connect_from(number).await {
            while stream.read(&mut [0; 64]).await.is_ok_and(|bytes| bytes > 0) {}
        }
    }

    /// On loopback there are addresses to come from, none of which is that of honest clients.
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

/// A server that shows its certificate has served the client, which knows no root to verify it with.
async fn greet_by_tls(stream: TcpStream) -> Result<()> {
    let config = ClientConfig::builder()
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    let name = ServerName::try_from("bench")?;
    let connector = TlsConnector::from(Arc::new(config));
    let Err(error) = connector.connect(name, stream).await else {
        return Ok(());
    };
    let reason = error.get_ref().and_then(|reason| reason.downcast_ref());
    let shown = matches!(reason, Some(rustls::Error::InvalidCertificate(_)));
    ensure!(shown, "the handshake failed: {error}");
    Ok(())
}
