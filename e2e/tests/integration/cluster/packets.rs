//! Silently drops network packets with nftables.

use std::{
    io::Write,
    process::{Command, Stdio},
};

use trilby_cluster::Cluster;

const TABLE: &str = "trilby-dropped";

/// A set of nftables rules that discard packets. The rules are removed when this value goes out of
/// scope.
pub(crate) struct PacketDrop;

// === impl PacketDrop ===

impl PacketDrop {
    /// Creates a table with these chains, given in `nft` syntax.
    pub(crate) fn new(chains: &str) -> Self {
        let table = format!("table inet {TABLE} {{\n{chains}}}\n");
        let mut nft = Command::new("nft");
        let mut nft = nft.args(["-f", "-"]).stdin(Stdio::piped()).spawn().unwrap();
        let mut input = nft.stdin.take().unwrap();
        input.write_all(table.as_bytes()).unwrap();
        drop(input);
        assert!(nft.wait().unwrap().success());
        Self
    }

    /// Drops all packets to and from a node other than the first. The network interface stays up,
    /// because disabling it would remove its routes.
    pub(crate) fn of_node(node: &str) -> Self {
        let link = Cluster::interface_to(node).unwrap();
        Self::new(&format!(
            "chain in {{ type filter hook prerouting priority -400; iifname \"{link}\" drop; }}\n\
             chain out {{ type filter hook postrouting priority 400; oifname \"{link}\" drop; }}\n"
        ))
    }
}

impl Drop for PacketDrop {
    fn drop(&mut self) {
        let args = ["delete", "table", "inet", TABLE];
        let _ = Command::new("nft").args(args).status();
    }
}
