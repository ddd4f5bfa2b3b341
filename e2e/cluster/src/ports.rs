//! Ports for programs that are told where to listen.

use std::{
    net::{Ipv4Addr, TcpListener, UdpSocket},
    ops::Range,
};

use anyhow::{Context, Result};

/// Below the ephemeral ports, of which the kernel may give any to a connection before the program
/// listens, and below node ports; above those of the kubelet.
const PORTS: Range<u16> = 11_000..30_000;

/// TCP ports of this machine that are free, and that no other caller gets while this process lives.
///
/// # Errors
/// If there are not so many.
pub fn free_ports<const N: usize>() -> Result<[u16; N]> {
    // Each process begins elsewhere: children of one that has ended may still call its ports.
    let first = usize::try_from(std::process::id())? * 101 % PORTS.len();
    let candidates = PORTS.cycle().skip(first).take(PORTS.len());
    let ports: Vec<_> = candidates.filter_map(reserve).take(N).collect();
    let ports = ports.try_into().ok();
    ports.with_context(|| format!("fewer than {N} ports of {PORTS:?} are free"))
}

/// The UDP port of the same number is the lock, which the kernel releases when the process ends.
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
    fn no_port_is_given_twice() {
        let ports = (0..200).flat_map(|_| free_ports::<2>().unwrap());
        assert_eq!(ports.collect::<BTreeSet<_>>().len(), 400);
    }

    #[test]
    fn a_port_in_use_is_not_given() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        assert_eq!(reserve(listener.local_addr().unwrap().port()), None);
    }
}
