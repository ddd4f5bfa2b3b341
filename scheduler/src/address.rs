//! Determines the address that this replica advertises to sidecars.

use std::{
    env,
    net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket},
};

use anyhow::{Context, Result};
use axum::http::Request;

use crate::flags::Flags;

/// Pairs of bind address and destination, used to find the source address of the default route. The
/// destinations are reserved for documentation (RFC 5737, RFC 3849). No packet is sent.
const ROUTE_PROBES: [(&str, &str); 2] = [
    ("0.0.0.0:0", "192.0.2.1:80"),
    ("[::]:0", "[2001:db8::1]:80"),
];

/// The host:port that a sidecar has dialed. Unlike an address of this host, it also works through NAT,
/// without a default route, and after the host's address has changed.
#[derive(Clone, Debug)]
pub(crate) struct Dialed(pub(crate) String);

/// Adds [`Dialed`] to the extensions of a request.
pub(crate) fn record_dialed<B>(mut request: Request<B>) -> Request<B> {
    let authority = request.uri().authority();
    let authority = authority.filter(|authority| authority.port().is_some());
    if let Some(dialed) = authority.map(|authority| Dialed(authority.to_string())) {
        request.extensions_mut().insert(dialed);
    }
    request
}

/// Returns the host:port at which sidecars can reach this replica's gRPC server.
pub(crate) fn broadcast(flags: &Flags) -> Result<String> {
    if let Some(address) = &flags.override_broadcast_host_port {
        return Ok(address.clone());
    }
    let listen = &*flags.listen_address;
    let port = flags.port;
    if listen == "localhost" {
        return Ok(format!("{listen}:{port}"));
    }
    let bound_ip: Option<IpAddr> = listen.trim_matches(['[', ']']).parse().ok();
    let bound_ip = bound_ip.filter(|address| !address.is_unspecified());
    if let Some(loopback) = bound_ip.filter(IpAddr::is_loopback) {
        return Ok(SocketAddr::new(loopback, port).to_string());
    }
    let host_ip = env::var("DAPR_HOST_IP")
        .ok()
        .filter(|host_ip| !host_ip.is_empty());
    let host = match host_ip {
        Some(host_ip) => host_ip
            .parse()
            .context("DAPR_HOST_IP is not a valid IP address")?,
        None if flags.advertise_dialed_address => bound_ip.unwrap_or(Ipv4Addr::LOCALHOST.into()),
        None if flags.store.requirements().allows_loopback => bound_ip
            .or_else(default_route_address)
            .unwrap_or_else(loopback),
        None => bound_ip.or_else(default_route_address).context(
            "failed to find a routable address for this host; set --override-broadcast-host-port",
        )?,
    };
    Ok(SocketAddr::new(host, port).to_string())
}

fn loopback() -> IpAddr {
    tracing::warn!(
        "this host has no default route, so only local sidecars receive jobs; to serve remote \
         sidecars, listen on an address that they can reach"
    );
    Ipv4Addr::LOCALHOST.into()
}

fn default_route_address() -> Option<IpAddr> {
    let source = |(from, to)| {
        let socket = UdpSocket::bind(from).ok()?;
        socket.connect(to).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    ROUTE_PROBES.into_iter().find_map(source)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case(&["--listen-address=127.0.0.1"], "127.0.0.1:50006")]
    #[case(&["--listen-address=localhost", "--port=1"], "localhost:1")]
    #[case(&["--listen-address=::1"], "[::1]:50006")]
    #[case(&["--listen-address=192.0.2.7"], "192.0.2.7:50006")]
    #[case(&["--override-broadcast-host-port=there:2", "--listen-address=::1"], "there:2")]
    fn advertises_the_configured_address(#[case] args: &[&str], #[case] expected: &str) {
        let args = ["scheduler"].iter().chain(args).map(Into::into);
        let flags = trilby_config::args::parse_from(args).unwrap();
        assert_eq!(broadcast(&flags).unwrap(), expected);
    }
}
