//! The hosts of the testbed and their addresses.

use std::{fmt, net::Ipv4Addr};

/// The ports of the services. All nodes use the same ports, because each node has its own address.
pub(crate) mod port {
    pub(crate) const SENTRY: u16 = 50001;
    pub(crate) const PLACEMENT: u16 = 50005;
    pub(crate) const SCHEDULER: u16 = 50006;
    pub(crate) const ETCD: u16 = 2379;
    pub(crate) const SIDECAR_HTTP: u16 = 3500;
    pub(crate) const HEALTH: u16 = 8080;
    pub(crate) const METRICS: u16 = 9090;
}

/// A simulated host that runs one process. The number in a variant is the replica's index, from 0
/// to 2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Node {
    Sentry,
    Scheduler(u8),
    Placement(u8),
    Sidecar(u8),
}

impl Node {
    pub(crate) const SCHEDULERS: [Self; 3] =
        [Self::Scheduler(0), Self::Scheduler(1), Self::Scheduler(2)];
    pub(crate) const PLACEMENTS: [Self; 3] =
        [Self::Placement(0), Self::Placement(1), Self::Placement(2)];
    pub(crate) const SIDECARS: [Self; 3] = [Self::Sidecar(0), Self::Sidecar(1), Self::Sidecar(2)];

    /// Returns the third byte of the node's IPv4 subnet. Each node has its own subnet, which
    /// connects the node to the router.
    fn subnet(self) -> u8 {
        match self {
            Self::Sentry => 1,
            Self::Scheduler(index) => 10 + index,
            Self::Placement(index) => 20 + index,
            Self::Sidecar(index) => 30 + index,
        }
    }

    pub(crate) fn ip(self) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, self.subnet(), 2)
    }

    /// Returns the router's address in the node's subnet. For a sidecar node, the sidecar's app
    /// also listens on this address.
    pub(crate) fn gateway(self) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, self.subnet(), 1)
    }

    /// Returns the port on which the app of this sidecar listens.
    pub(crate) fn app_port(self) -> u16 {
        3000 + u16::from(self.subnet())
    }

    /// Returns `host:port`.
    pub(crate) fn address(self, port: u16) -> String {
        format!("{}:{port}", self.ip())
    }

    pub(crate) fn url(self, port: u16, path: &str) -> String {
        format!("http://{}{path}", self.address(port))
    }

    pub(crate) fn readiness_url(self) -> String {
        match self {
            Self::Sidecar(_) => self.url(port::SIDECAR_HTTP, "/v1.0/healthz"),
            _ => self.url(port::HEALTH, "/healthz"),
        }
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sentry => write!(f, "sentry"),
            Self::Scheduler(index) => write!(f, "scheduler-{index}"),
            Self::Placement(index) => write!(f, "placement-{index}"),
            Self::Sidecar(index) => write!(f, "sidecar-{index}"),
        }
    }
}
