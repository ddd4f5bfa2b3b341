//! What `trilby server` runs on an app host. It keeps the list of servers current, and forwards the
//! connections of sidecars to a sentry, because daprd accepts only one address for that service. TLS
//! ends at sentry.

use std::{
    net::Ipv4Addr,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, bail};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::{sleep, timeout},
};
use trilby_runtime::{Process, Target};

use super::Credential;

/// The health check that fails while no server accepts this host.
pub(crate) const HEALTH_CHECK: &str = "app-host-servers";
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// daprd uses each connection for one certificate.
const CONNECTION_LIFETIME: Duration = Duration::from_secs(30);
const MAX_CONNECTIONS: usize = 256;

/// Starts the agent's tasks. `sentry_port` is the loopback port for the sidecars.
pub(crate) async fn start(process: &Process, data: PathBuf, sentry_port: u16) -> Result<()> {
    let accepted = process.health().target(HEALTH_CHECK);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, sentry_port)).await;
    let listener = listener.with_context(|| format!("failed to listen on port {sentry_port}"))?;
    process.spawn_until_stopping("servers", follow_servers(data.clone(), accepted));
    process.spawn_until_stopping("sentry", forward_all(data, listener));
    Ok(())
}

async fn follow_servers(data: PathBuf, accepted: Target) {
    loop {
        let result = refresh(&data).await;
        accepted.set(result.is_ok());
        if let Err(error) = result {
            let error = format!("{error:#}");
            tracing::warn!(error, "failed to query the servers");
        }
        sleep(CHECK_INTERVAL).await;
    }
}

async fn refresh(data: &Path) -> Result<()> {
    let asked = credential(data)?;
    let servers = asked.query(None).await?.servers;
    // The host may have joined again meanwhile.
    if servers != asked.servers && credential(data)?.grant == asked.grant {
        Credential { servers, ..asked }.write(data)?;
    }
    Ok(())
}

async fn forward_all(data: PathBuf, listener: TcpListener) {
    let mut connections = JoinSet::new();
    for turn in 0..usize::MAX {
        while connections.try_join_next().is_some() {}
        if connections.len() >= MAX_CONNECTIONS {
            connections.join_next().await;
        }
        let Ok((sidecar, _)) = listener.accept().await else {
            sleep(CONNECT_TIMEOUT).await;
            continue;
        };
        let data = data.clone();
        connections.spawn(timeout(CONNECTION_LIFETIME, async move {
            if let Err(error) = forward(&data, sidecar, turn).await {
                let error = format!("{error:#}");
                tracing::debug!(error, "failed to forward a connection to sentry");
            }
        }));
    }
}

/// Each `turn` starts with another server, so that a frozen one delays only one attempt of daprd.
async fn forward(data: &Path, mut sidecar: TcpStream, turn: usize) -> Result<()> {
    let servers = credential(data)?.servers;
    let count = servers.hosts.len();
    let hosts = servers.hosts.iter().cycle().skip(turn % count.max(1));
    for host in hosts.take(count) {
        let connecting = TcpStream::connect((&**host, servers.sentry_port));
        if let Ok(Ok(mut sentry)) = timeout(CONNECT_TIMEOUT, connecting).await {
            copy_bidirectional(&mut sidecar, &mut sentry).await?;
            return Ok(());
        }
    }
    bail!(
        "no server accepts connections on port {}",
        servers.sentry_port
    )
}

fn credential(data: &Path) -> Result<Credential> {
    Credential::read(data)?.context("this host is no longer an app host; restart trilby")
}
