//! The testbed's network, which has a star topology. The test's own network namespace is the
//! router, and each node has one link to the router.
//!
//! A network partition drops only the packets that the router forwards between nodes. The test can
//! therefore always reach every node, and a sidecar can always reach its app.

use std::{fs, process::Command};

use anyhow::{Context, Result};
use trilby_test_process::output;

use crate::{names::dns_name, node::Node};

/// Keeps an outgoing connection from taking the port of a service that has not started yet. Each
/// network namespace has its own setting.
const RESERVE_PORTS: &str = "echo 50001-50006 >/proc/sys/net/ipv4/ip_local_reserved_ports";

/// Configures the current network namespace as a router.
pub(crate) fn create_router() -> Result<()> {
    // `ip netns` stores namespace names under /run, so hide the host's /run with a tmpfs.
    output(Command::new("mount").args(["-t", "tmpfs", "tmpfs", "/run"]))?;
    fs::write("/proc/sys/net/ipv4/ip_forward", "1").context("failed to enable IP forwarding")?;
    ip("link set lo up")?;
    output(Command::new("sh").args(["-c", RESERVE_PORTS]))?;
    name_schedulers()
}

/// Gives the schedulers the DNS names of their pods. Dapr's etcd accepts only peers with these names.
fn name_schedulers() -> Result<()> {
    let entries = Node::SCHEDULERS.map(|node| format!("{} {}\n", node.ip(), dns_name(node)));
    fs::write(
        "/run/hosts",
        format!("127.0.0.1 localhost\n{}", entries.concat()),
    )?;
    output(Command::new("mount").args(["--bind", "/run/hosts", "/etc/hosts"])).map(drop)
}

/// Creates a network namespace for a node and connects the namespace to the router. The namespace
/// has the node's name.
pub(crate) fn attach(node: Node) -> Result<()> {
    let address = node.ip();
    let gateway = node.gateway();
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
    commands.iter().try_for_each(|command| ip(command))?;
    let mut in_node = Command::new("ip");
    in_node.args(["netns", "exec", &node.to_string()]);
    output(in_node.args(["sh", "-c", RESERVE_PORTS])).map(drop)
}

/// Reverts [`attach`].
pub(crate) fn detach(node: Node) -> Result<()> {
    ip(&format!("link delete dev {node}"))?;
    ip(&format!("netns delete {node}"))
}

/// Silently drops all packets between two nodes, in both directions.
pub fn cut(one: Node, other: Node) -> Result<()> {
    blackhole("add", one, other)
}

/// Reverts [`cut`].
pub fn restore(one: Node, other: Node) -> Result<()> {
    blackhole("delete", one, other)
}

fn blackhole(verb: &str, one: Node, other: Node) -> Result<()> {
    let one = one.ip();
    let other = other.ip();
    ip(&format!("rule {verb} from {one} to {other} blackhole"))?;
    ip(&format!("rule {verb} from {other} to {one} blackhole"))
}

/// Runs `ip` in the router's namespace. `arguments` are separated by spaces.
pub(crate) fn ip(arguments: &str) -> Result<()> {
    output(Command::new("ip").args(arguments.split(' '))).map(drop)
}
