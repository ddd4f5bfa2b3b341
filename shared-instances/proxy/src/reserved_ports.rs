//! Keeps daprd's ports free while daprd is not listening on them.
//!
//! daprd's gRPC ports are in the range from which Linux takes the source ports of outgoing
//! connections. The proxy starts first, and its watches last for as long as the pod. If one of them
//! took such a port, daprd could never start in that pod.

use std::{io, net::Ipv4Addr};

use tokio::net::TcpSocket;

/// Reserves `ports` for as long as the returned sockets exist. A port on which daprd already listens
/// needs no reservation.
pub(crate) fn reserve(ports: &[u16]) -> Vec<TcpSocket> {
    let reserve = |port: &u16| {
        let log = |error: &io::Error| tracing::debug!(port, %error, "failed to reserve a port");
        bind(*port).inspect_err(log).ok()
    };
    ports.iter().filter_map(reserve).collect()
}

/// Linux gives no outgoing connection a port that is bound. With `SO_REUSEADDR`, a socket that does not
/// listen conflicts with no listener that is opened later.
fn bind(port: u16) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, port).into())?;
    Ok(socket)
}
