//! The hosts of the testbed and their addresses.

use std::{fmt, net::Ipv4Addr};

/// The ports of the services. All nodes use the same ports, because each node has its own address.
pub mod port {
    /// Sentry's gRPC port.
    pub const SENTRY: u16 = 50001;
    /// Placement's gRPC port.
    pub const PLACEMENT: u16 = 50005;
    /// The scheduler's gRPC port.
    pub const SCHEDULER: u16 = 50006;
    /// etcd's client port.
    pub const ETCD: u16 = 2379;
    /// daprd's HTTP API.
    pub const SIDECAR_HTTP: u16 = 3500;
    /// daprd's gRPC API.
    pub const SIDECAR_GRPC: u16 = 50001;
    /// The health endpoint of a control plane service.
    pub const HEALTH: u16 = 8080;
    /// The metrics endpoint of a control plane service.
    pub const METRICS: u16 = 9090;
}

/// A simulated host that runs one process. The number in a variant is the replica's index, from 0
/// to 2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Node {
    /// The CA.
    Sentry,
    /// A scheduler replica, with its etcd unless it uses PostgreSQL.
    Scheduler(u8),
    /// A placement replica.
    Placement(u8),
    /// A daprd. All sidecars belong to one app.
    Sidecar(u8),
    /// A PostgreSQL server, which belongs to the testbed's [`Databases`](crate::Databases).
    Database(u8),
}

impl Node {
    /// All scheduler replicas.
    pub const SCHEDULERS: [Self; 3] = [Self::Scheduler(0), Self::Scheduler(1), Self::Scheduler(2)];
    /// All placement replicas.
    pub const PLACEMENTS: [Self; 3] = [Self::Placement(0), Self::Placement(1), Self::Placement(2)];
    /// All sidecars.
    pub const SIDECARS: [Self; 3] = [Self::Sidecar(0), Self::Sidecar(1), Self::Sidecar(2)];
    /// All PostgreSQL servers.
    pub const DATABASES: [Self; 2] = [Self::Database(0), Self::Database(1)];

    /// Returns the third byte of the node's IPv4 subnet. Each node has its own subnet, which
    /// connects the node to the router.
    fn subnet(self) -> u8 {
        match self {
            Self::Sentry => 1,
            Self::Scheduler(index) => 10 + index,
            Self::Placement(index) => 20 + index,
            Self::Sidecar(index) => 30 + index,
            Self::Database(index) => 40 + index,
        }
    }

    /// Returns the node's address.
    pub fn ip(self) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, self.subnet(), 2)
    }

    /// Returns the router's address in the node's subnet. For a sidecar node, the sidecar's app
    /// also listens on this address.
    pub fn gateway(self) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, self.subnet(), 1)
    }

    /// Returns the port on which the app of this sidecar listens.
    pub fn app_port(self) -> u16 {
        3000 + u16::from(self.subnet())
    }

    /// Returns `host:port`.
    pub fn address(self, port: u16) -> String {
        format!("{}:{port}", self.ip())
    }

    /// Returns an HTTP URL on this node.
    pub fn url(self, port: u16, path: &str) -> String {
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
            Self::Database(index) => write!(f, "database-{index}"),
        }
    }
}
