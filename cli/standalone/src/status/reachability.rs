//! Checks that this host reaches the ports to which its sidecars connect.

use std::{future::ready, net::UdpSocket, time::Duration};

use axum::{Json, Router, routing::get};
use futures::future::join_all;
use tokio::{net::TcpStream, time::timeout};

use crate::{app_host::Servers, peers::address, probe};

const PATH: &str = "/servers";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the endpoint on the health port that lists the servers. The status command needs it,
/// because an unprivileged user cannot read the credential of an app host.
pub(crate) fn routes(
    servers: impl Fn() -> Option<Servers> + Clone + Send + Sync + 'static,
) -> Router {
    Router::new().route(PATH, get(move || ready(Json(servers()))))
}

/// Describes a port of a ready server that the sidecars on `host` cannot reach, and the remedy.
pub(super) async fn problem(host: &str, healthz_port: u16) -> Option<String> {
    let servers = local_servers(host, healthz_port).await?;
    let ready = ready_hosts(&servers).await;
    // Any server can become the placement leader, and each scheduler owns some jobs.
    for (service, port, is_one_enough) in [
        ("placement", servers.placement_port, false),
        ("the scheduler", servers.scheduler_port, false),
        ("sentry", servers.sentry_port, true),
    ] {
        let attempts = join_all(ready.iter().map(|server| connect(server, port))).await;
        if is_one_enough && attempts.iter().any(Result::is_ok) {
            continue;
        }
        if let Some(failure) = attempts.into_iter().find_map(Result::err) {
            return Some(format!(
                "this host cannot reach {service} at {failure}; allow port {port} in the firewalls \
                 between the hosts"
            ));
        }
    }
    None
}

/// Returns `None` for `trilby dev`, and for a remote `host`, whose sidecars use other routes than
/// this command.
async fn local_servers(host: &str, healthz_port: u16) -> Option<Servers> {
    UdpSocket::bind((host, 0)).ok()?;
    let response = probe::get(host, healthz_port, PATH).await.ok()?;
    serde_json::from_slice(response.body()).ok()
}

/// Omits the servers that are down or starting, because sidecars work without them.
async fn ready_hosts(servers: &Servers) -> Vec<&str> {
    let checks = servers.hosts.iter().map(|host| async move {
        let unmet = probe::waiting_for(host, servers.healthz_port).await;
        matches!(unmet, Ok(None)).then_some(host.as_str())
    });
    join_all(checks).await.into_iter().flatten().collect()
}

/// The error is the address, followed by the cause.
async fn connect(host: &str, port: u16) -> Result<(), String> {
    let cause = match timeout(CONNECT_TIMEOUT, TcpStream::connect((host, port))).await {
        Ok(Ok(_)) => return Ok(()),
        Ok(Err(error)) => error.kind().to_string(),
        Err(_) => "timed out".to_owned(),
    };
    Err(format!("{} ({cause})", address(host, port)))
}
