//! The testbed's network, which has a star topology. The test's own network namespace is the
//! router, and each node has one link to the router.
//!
//! A network partition drops only the packets that the router forwards between nodes. The test can
//! therefore always reach every node, and a sidecar can always reach its app.

use std::{fs, process::Command};

use anyhow::{Context, Result};
use trilby_cluster::output;

use crate::node::Node;

/// Configures the current network namespace as a router.
pub(super) fn create_router() -> Result<()> {
    // `ip netns` stores namespace names under /run, so hide the host's /run with a tmpfs.
    output(Command::new("mount").args(["-t", "tmpfs", "tmpfs", "/run"]))?;
    fs::write("/proc/sys/net/ipv4/ip_forward", "1").context("failed to enable IP forwarding")?;
    ip("link set lo up")
}

/// Creates a network namespace for a node and connects the namespace to the router. The namespace
/// has the node's name.
pub(super) fn attach(node: Node) -> Result<()> {
    let (address, gateway) = (node.ip(), node.gateway());
    let commands = [
        format!("netns add {node}"),
        format!("link add name {node} type veth peer name eth0 netns {node}"),
        format!("address add {gateway}/24 dev {node}"),
        format!("link set dev {node} up"),
        format!("-n {node} address add {address}/24 dev eth0"),
        format!("-n {node} link set dev lo up"),
        format!("-n {node} link set dev eth0 up"),
        format!("-n {node} route add default via {gateway}"),
    ];
    commands.iter().try_for_each(|command| ip(command))
}

/// Silently drops all packets between two nodes, in both directions.
pub(crate) fn cut(one: Node, other: Node) -> Result<()> {
    blackhole("add", one, other)
}

/// Reverts [`cut`].
pub(crate) fn restore(one: Node, other: Node) -> Result<()> {
    blackhole("delete", one, other)
}

fn blackhole(verb: &str, one: Node, other: Node) -> Result<()> {
    let (one, other) = (one.ip(), other.ip());
    ip(&format!("rule {verb} from {one} to {other} blackhole"))?;
    ip(&format!("rule {verb} from {other} to {one} blackhole"))
}

fn ip(arguments: &str) -> Result<()> {
    output(Command::new("ip").args(arguments.split(' '))).map(drop)
}
