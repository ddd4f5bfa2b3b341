//! Allocates free ports for processes whose listen port must be chosen before they start.

use std::{
    net::{Ipv4Addr, TcpListener, UdpSocket},
    ops::Range,
};

use anyhow::{Context, Result};

/// The range from which free ports are allocated. It is above the kubelet's ports, and below both
/// the node ports and the ephemeral ports. An ephemeral port would be unsafe, because the kernel
/// could give it to a connection before the process starts listening.
const PORTS: Range<u16> = 11_000..30_000;

/// Returns `N` free TCP ports. No other caller gets the same ports until this process exits.
///
/// # Errors
/// Fails if fewer than `N` ports are free.
pub fn free_ports<const N: usize>() -> Result<[u16; N]> {
    // Start at an offset based on the PID, because children of an exited process may still connect
    // to its ports.
    let first = usize::try_from(std::process::id())? * 101 % PORTS.len();
    let candidates = PORTS.cycle().skip(first).take(PORTS.len());
    let ports: Vec<_> = candidates.filter_map(reserve).take(N).collect();
    let ports = ports.try_into().ok();
    ports.with_context(|| format!("fewer than {N} ports in {PORTS:?} are free"))
}

/// Reserves a TCP port if it is free. The UDP port with the same number serves as a lock. The
/// kernel releases this lock when the process exits.
fn reserve(port: u16) -> Option<u16> {
    let lock = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
    TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).ok()?;
    std::mem::forget(lock);
    Some(port)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn never_returns_same_port_twice() {
        let ports = (0..200).flat_map(|_| free_ports::<2>().unwrap());
        assert_eq!(ports.collect::<BTreeSet<_>>().len(), 400);
    }

    #[test]
    fn skips_port_in_use() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        assert_eq!(reserve(listener.local_addr().unwrap().port()), None);
    }
}
