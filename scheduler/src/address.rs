//! What sidecars are told to connect to.

use std::{
    env,
    net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket},
};

use anyhow::{Context, Result};

use crate::flags::Flags;

/// From where the kernel would send to addresses that are nobody's (RFC 5737, RFC 3849). Nothing is sent.
const ROUTES: [(&str, &str); 2] = [
    ("0.0.0.0:0", "192.0.2.1:80"),
    ("[::]:0", "[2001:db8::1]:80"),
];

/// The address of this replica's rpcs, as host:port.
pub(crate) fn broadcast(flags: &Flags) -> Result<String> {
    if let Some(address) = &flags.override_broadcast_host_port {
        return Ok(address.clone());
    }
    let (listen, port) = (&*flags.listen_address, flags.port);
    if listen == "localhost" {
        return Ok(format!("{listen}:{port}"));
    }
    let only: Option<IpAddr> = listen.trim_matches(['[', ']']).parse().ok();
    let only = only.filter(|address| !address.is_unspecified());
    if let Some(loopback) = only.filter(IpAddr::is_loopback) {
        return Ok(SocketAddr::new(loopback, port).to_string());
    }
    let given = env::var("DAPR_HOST_IP")
        .ok()
        .filter(|given| !given.is_empty());
    let host = match given {
        Some(given) => given.parse().context("DAPR_HOST_IP is not an address")?,
        None if flags.etcd.etcd_in_process => only.or_else(own_address).unwrap_or_else(loopback),
        None => only.or_else(own_address).context(
            "this machine has no address that others reach; set --override-broadcast-host-port",
        )?,
    };
    Ok(SocketAddr::new(host, port).to_string())
}

fn loopback() -> IpAddr {
    tracing::warn!(
        "this machine has no default route, so only its own sidecars get jobs; \
         for others, listen on the address that they reach"
    );
    Ipv4Addr::LOCALHOST.into()
}

fn own_address() -> Option<IpAddr> {
    let source = |(from, to)| {
        let socket = UdpSocket::bind(from).ok()?;
        socket.connect(to).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    ROUTES.into_iter().find_map(source)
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
    fn the_only_address_is_told_as_it_is(#[case] args: &[&str], #[case] expected: &str) {
        let args = ["scheduler"].iter().chain(args).map(Into::into);
        let flags = trilby_config::args::parse_from(args).unwrap();
        assert_eq!(broadcast(&flags).unwrap(), expected);
    }
}
