use anyhow::{Context, Result};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::process::Command;
use trilby_packaging::command::output;
use trilby_packaging::files::write;

/// CIDR range of Service IPs.
pub(crate) const SERVICES: &str = "10.96.0.0/16";
/// First Service IP, which belongs to the API server.
pub(crate) const SERVICE_GATEWAY: &str = "10.96.0.1";
/// Cluster IP of the DNS Service.
pub(crate) const DNS: &str = "10.96.0.10";

/// Maximum number of nodes for which IP ranges are defined.
pub const MAX_NODES: u8 = 4;
/// Address on the first node from which all nodes pull images without TLS, if a test serves them.
pub const REGISTRY: &str = "10.244.0.1:5005";

/// A node's network, identified by the node's index. The first node uses the host's network. Every
/// other node has its own network namespace, connected to the host by a veth pair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeNetwork(u8);

/// Returns the networks of the first `count` nodes.
pub(crate) fn node_networks(count: u8) -> impl Iterator<Item = NodeNetwork> {
    (0..count.min(MAX_NODES)).map(NodeNetwork)
}

/// Returns the addresses at which the nodes and their pods reach the API server.
pub(crate) fn nodes_gateways() -> impl Iterator<Item = String> {
    node_networks(MAX_NODES).map(NodeNetwork::api_server)
}

impl NodeNetwork {
    pub(crate) const FIRST: Self = Self(0);

    pub(crate) fn name(self) -> String {
        format!("node-{}", self.0 + 1)
    }

    /// Returns the node's IP address, which is the address of the node's bridge.
    pub(crate) fn address(self) -> String {
        format!("10.244.{}.1", self.0)
    }

    /// Returns the node's pod CIDR.
    pub(crate) fn pods(self) -> String {
        format!("10.244.{}.0/24", self.0)
    }

    /// Returns the API server's address as seen from this node.
    pub(crate) fn api_server(self) -> String {
        if self.0 == 0 {
            self.address()
        } else {
            self.link(1)
        }
    }

    /// Returns the path of the node's network namespace, or `None` if it uses the host's network.
    pub(crate) fn netns(self) -> Option<PathBuf> {
        (self.0 > 0).then(|| Path::new("/run/netns").join(self.namespace()))
    }

    fn namespace(self) -> String {
        format!("trilby-{}", self.name())
    }

    /// Returns the interface name of the host end of the veth pair.
    pub(crate) fn host_interface(self) -> String {
        format!("trilby-{}", self.0 + 1)
    }

    /// Returns the IP address of one end of the veth pair. `end` is 1 for the host's end, and 2 for
    /// the end in the network namespace.
    fn link(self, end: u8) -> String {
        format!("10.245.{}.{end}", self.0 - 1)
    }

    /// Creates the node's network: the namespace and veth pair if needed, then the bridge and
    /// routes.
    pub(crate) fn create(self) -> Result<()> {
        if self.0 > 0 {
            self.create_namespace()?;
        }
        let ip = self.ip();
        run_line(&format!("{ip} link add cni0 type bridge"))?;
        run_line(&format!("{ip} addr add {}/24 dev cni0", self.address()))?;
        run_line(&format!("{ip} link set cni0 up"))?;
        // Make Services reachable without a default route, from a source address that pods can
        // reply to.
        run_line(&format!("{ip} route add {SERVICES} dev cni0"))?;
        self.set("net/ipv4/ip_forward")?;
        // Replies between pods on the same bridge must go through the NAT for Service IPs.
        self.set("net/bridge/bridge-nf-call-iptables")
    }

    fn create_namespace(self) -> Result<()> {
        let namespace = self.namespace();
        let host_interface = self.host_interface();
        run_line(&format!("ip netns add {namespace}"))?;
        run_line(&format!(
            "ip link add {host_interface} type veth peer name eth0 netns {namespace}"
        ))?;
        run_line(&format!(
            "ip addr add {}/30 dev {host_interface}",
            self.link(1)
        ))?;
        run_line(&format!("ip link set {host_interface} up"))?;
        run_line(&format!(
            "ip route add {} via {}",
            self.pods(),
            self.link(2)
        ))?;
        let ip = self.ip();
        run_line(&format!("{ip} link set lo up"))?;
        run_line(&format!("{ip} addr add {}/30 dev eth0", self.link(2)))?;
        run_line(&format!("{ip} link set eth0 up"))?;
        run_line(&format!("{ip} route add default via {}", self.link(1))).map(drop)
    }

    /// Returns the `ip` command prefix for this node's network.
    fn ip(self) -> String {
        if self.0 == 0 {
            "ip".to_owned()
        } else {
            format!("ip -n {}", self.namespace())
        }
    }

    /// Enables a sysctl in this node's network.
    fn set(self, key: &str) -> Result<()> {
        match self.netns() {
            None => write(Path::new("/proc/sys").join(key).as_path(), "1"),
            // Network sysctls are per namespace, so write the value from inside the namespace.
            Some(file) => output(
                Command::new("nsenter")
                    .arg(format!("--net={}", file.display()))
                    .args(["sh", "-c", &format!("echo 1 > /proc/sys/{key}")]),
            )
            .map(drop),
        }
    }

    /// Returns the CNI configuration for containerd. `addresses` is the directory for IP
    /// allocations.
    pub(crate) fn cni(self, addresses: &Path) -> serde_json::Value {
        json!({
            "cniVersion": "1.0.0",
            "name": self.namespace(),
            "plugins": [
                {
                    "type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
                    "ipam": {
                        "type": "host-local",
                        "dataDir": addresses,
                        "ranges": [[{"subnet": self.pods()}]],
                        "routes": [{"dst": "0.0.0.0/0"}],
                    },
                },
                {"type": "portmap", "capabilities": {"portMappings": true}},
            ],
        })
    }

    /// Removes everything that [`NodeNetwork::create`] and kube-proxy created. Skips resources that
    /// do not exist.
    pub(crate) fn remove(self) {
        let mut lines = vec![format!("{} link del cni0", self.ip())];
        match self.netns() {
            // Deleting a namespace also deletes its nftables tables.
            Some(_) => lines.extend([
                format!("ip link del {}", self.host_interface()),
                format!("ip netns del {}", self.namespace()),
            ]),
            None => lines.extend([
                "nft delete table ip kube-proxy".to_owned(),
                "nft delete table ip6 kube-proxy".to_owned(),
            ]),
        }
        for line in lines {
            run_line(&line).ok();
        }
    }
}

/// Splits a command line at whitespace and runs it with [`output`]. Quoting is not supported.
fn run_line(line: &str) -> Result<String> {
    let mut words = line.split_whitespace();
    let program = words.next().context("the command line is empty")?;
    output(Command::new(program).args(words))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_networks_do_not_overlap() {
        let [first, second] = [NodeNetwork(0), NodeNetwork(1)];
        assert_eq!(
            [first.pods(), second.pods()],
            ["10.244.0.0/24", "10.244.1.0/24"]
        );
        assert_eq!(
            [first.api_server(), second.api_server()],
            ["10.244.0.1", "10.245.0.1"]
        );
        assert_eq!(first.netns(), None);
        assert_eq!(
            second.netns().unwrap(),
            Path::new("/run/netns/trilby-node-2")
        );
    }
}
