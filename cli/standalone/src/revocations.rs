//! Spreads revocations among the hosts of a control plane. Each host fetches and merges those of the
//! others, so a host that was down catches up by itself (ADR 16).

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use axum::{
    Router,
    extract::{self, ConnectInfo},
    routing::get,
};
use futures::future::join_all;
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};
use trilby_config::GoDuration;
use trilby_sentry_core::validator::jwks::Revocations;

use crate::{
    exchange,
    peers::Peers,
    tokens::{self, Tokens},
};

const PATH: &str = "/revocations";
const INTERVAL: Duration = Duration::from_secs(2);
/// The time for which a command waits until the other hosts have its revocation.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(15);

/// The settings with which a host reaches the revocations of the others.
#[derive(Clone)]
pub(crate) struct Replication {
    pub(crate) data: PathBuf,
    pub(crate) trust_domain: String,
    pub(crate) peers: Peers,
    pub(crate) healthz_port: u16,
}

/// Returns the endpoint for the other hosts, which is served on the health port.
pub(crate) fn routes(data: PathBuf) -> Router {
    let serve = async move |ConnectInfo::<SocketAddr>(caller), extract::Path::<String>(request)| {
        let handler = move || secret(&data)?.serve(&request, || tokens::revocations(&data));
        exchange::handle(caller, handler).await
    };
    Router::new().route(&format!("{PATH}/{{request}}"), get(serve))
}

fn secret(data: &Path) -> Result<exchange::Token> {
    Ok(tokens::shared_secret(data)?.derive(PATH))
}

// === impl Replication ===

impl Replication {
    /// Keeps merging the revocations of the other hosts.
    pub(crate) async fn follow(self) {
        let followers = self.others().map(async |(name, host)| {
            loop {
                if let Err(error) = self.merge(host).await {
                    let error = format!("{error:#}");
                    tracing::debug!(host = name, error, "failed to merge revocations");
                }
                sleep(INTERVAL).await;
            }
        });
        join_all(followers).await;
    }

    /// Waits until the other hosts have the revocations of this one. Returns the names of those that
    /// have not confirmed that in time.
    pub(crate) async fn unconfirmed(&self) -> Result<Vec<&str>> {
        let own = tokens::revocations(&self.data)?;
        let waits = self.others().map(async |(name, host)| {
            let confirmed = timeout(CONFIRMATION_TIMEOUT, async {
                while !self.fetch(host).await.is_ok_and(|all| all.includes(&own)) {
                    sleep(INTERVAL / 4).await;
                }
            });
            confirmed.await.err().map(|_| name)
        });
        Ok(join_all(waits).await.into_iter().flatten().collect())
    }

    fn others(&self) -> impl Iterator<Item = (&str, &str)> {
        let hosts = self.peers.iter();
        hosts.filter(|(name, _)| *name != self.peers.own)
    }

    async fn merge(&self, host: &str) -> Result<()> {
        let fetched = self.fetch(host).await?;
        if tokens::revocations(&self.data)?.includes(&fetched) {
            return Ok(());
        }
        let own = self.clone();
        let open = move || Tokens::open(&own.data, &own.trust_domain, GoDuration::from_secs(0));
        spawn_blocking(move || open()?.merge(&fetched)).await?
    }

    async fn fetch(&self, host: &str) -> Result<Revocations> {
        let secret = secret(&self.data)?;
        let fetched = secret.fetch(host, self.healthz_port, PATH).await?;
        fetched.context("the host has other keys, or runs an older version")
    }
}
