//! Silently drops network packets with nftables.

use std::{
    io::Write,
    process::{Command, Stdio},
};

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
}

impl Drop for PacketDrop {
    fn drop(&mut self) {
        let args = ["delete", "table", "inet", TABLE];
        let _ = Command::new("nft").args(args).status();
    }
}
