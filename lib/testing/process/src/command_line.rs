//! The flags of the control plane's services, daprd and etcd.

use std::{fmt::Display, path::Path, vec};

/// The arguments of a program, without the program's name. Trilby's services and Dapr's accept the
/// same flags, unless a method's description says otherwise.
///
/// A flag that no method sets keeps the program's default. If a flag occurs twice, the programs use
/// the later value.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct CommandLine(Vec<String>);

/// The flags that several services have.
impl CommandLine {
    /// Appends `--name=value`.
    pub fn flag(mut self, name: &str, value: impl Display) -> Self {
        self.0.push(format!("--{name}={value}"));
        self
    }

    /// Appends complete arguments, or another command line.
    pub fn with(mut self, arguments: impl IntoIterator<Item: ToString>) -> Self {
        let arguments = arguments.into_iter();
        self.0
            .extend(arguments.map(|argument| argument.to_string()));
        self
    }

    /// Sets the ID of a replica of placement or the scheduler.
    pub fn id(self, id: &str) -> Self {
        self.flag("id", id)
    }

    /// Sets the port of the service's API.
    pub fn port(self, port: u16) -> Self {
        self.flag("port", port)
    }

    /// Sets the address and the port of the service's API.
    pub fn listen(self, host: impl Display, port: u16) -> Self {
        self.flag("listen-address", host).port(port)
    }

    /// Sets the ports of the health and metrics endpoints. With 0, the kernel selects a port.
    pub fn monitoring_ports(self, health: u16, metrics: u16) -> Self {
        self.flag("healthz-port", health)
            .flag("metrics-port", metrics)
    }

    /// Serves the health and metrics endpoints only on loopback.
    pub fn local_monitoring(self) -> Self {
        self.flag("healthz-listen-address", "127.0.0.1")
            .flag("metrics-listen-address", "127.0.0.1")
    }

    /// Sets the trust domain of the control plane.
    pub fn trust_domain(self, domain: &str) -> Self {
        self.flag("trust-domain", domain)
    }

    /// Sets the file with sentry's root certificates.
    pub fn trust_anchors(self, file: &Path) -> Self {
        self.flag("trust-anchors-file", file.display())
    }

    /// Makes placement or the scheduler use mTLS, with a certificate from sentry.
    pub fn mtls(self, sentry: &str, anchors: &Path) -> Self {
        self.with(["--tls-enabled"])
            .flag("sentry-address", sentry)
            .trust_anchors(anchors)
    }

    /// Sets the kubeconfig with which the service connects to the API server.
    pub fn kubeconfig(self, file: &Path) -> Self {
        self.flag("kubeconfig", file.display())
    }
}

/// Sentry, the operator and placement.
impl CommandLine {
    /// Returns the flags of a sentry in standalone mode, which keeps its CA in the directory
    /// `credentials`. The file `config` must exist, but may be empty.
    pub fn sentry(credentials: &Path, config: &Path) -> Self {
        Self::default()
            .flag("issuer-credentials", credentials.display())
            .flag("config", config.display())
    }

    /// Returns the flags of an operator that is the only replica.
    pub fn operator(webhook_port: u16) -> Self {
        Self::default()
            .flag("webhook-server-port", webhook_port)
            .flag("disable-leader-election", true)
    }

    /// Returns the flags of a placement replica. `peers` has the ID and the `host:port` of every
    /// replica, including this one.
    pub fn placement(id: &str, peers: impl IntoIterator<Item = (impl Display, String)>) -> Self {
        Self::default()
            .id(id)
            .flag("initial-cluster", members(peers))
    }
}

/// The scheduler.
impl CommandLine {
    /// Sets the directory of the scheduler's etcd.
    pub fn etcd_data(self, directory: &Path) -> Self {
        self.flag("etcd-data-dir", directory.display())
    }

    /// Sets the client port of the scheduler's etcd.
    pub fn etcd_client_port(self, port: u16) -> Self {
        self.flag("etcd-client-port", port)
    }

    /// Sets the ID and the peer URL of every scheduler replica, including this one.
    pub fn etcd_peers(self, peers: impl IntoIterator<Item = (impl Display, String)>) -> Self {
        self.flag("etcd-initial-cluster", members(peers))
    }

    /// Sets the directory to which the scheduler writes the certificate for its etcd.
    pub fn identity_directory(self, directory: &Path) -> Self {
        self.flag("identity-directory-write", directory.display())
    }

    /// Makes the scheduler advertise a loopback port to sidecars.
    pub fn advertise_local(self, port: u16) -> Self {
        self.flag("override-broadcast-host-port", format!("127.0.0.1:{port}"))
    }

    /// Makes Trilby's scheduler store its jobs in PostgreSQL.
    pub fn postgres(self, url_file: &Path, ca_file: &Path) -> Self {
        self.flag("postgres-url-file", url_file.display())
            .flag("postgres-ca-file", ca_file.display())
    }

    /// Makes Trilby's scheduler serve the API of `trilby scheduler` on a Unix socket.
    pub fn admin_socket(self, socket: &Path) -> Self {
        self.flag("admin-socket", socket.display())
    }
}

/// daprd.
impl CommandLine {
    /// Returns the flags of the sidecar of an app.
    pub fn daprd(app_id: &str) -> Self {
        Self::default().flag("app-id", app_id)
    }

    /// Sets the ports of daprd's HTTP API, its gRPC API and its API for other sidecars.
    pub fn sidecar_ports(self, http: u16, grpc: u16, internal: u16) -> Self {
        self.flag("dapr-http-port", http)
            .flag("dapr-grpc-port", grpc)
            .flag("dapr-internal-grpc-port", internal)
    }

    /// Sets the port of the sidecar's app.
    pub fn app_port(self, port: u16) -> Self {
        self.flag("app-port", port)
    }

    /// Sets the directory of the sidecar's Components.
    pub fn resources(self, directory: &Path) -> Self {
        self.flag("resources-path", directory.display())
    }

    /// Sets the `host:port` of the placement replicas to which the sidecar connects.
    pub fn placement_addresses(self, addresses: &[String]) -> Self {
        self.flag("placement-host-address", addresses.join(","))
    }

    /// Sets the `host:port` of the scheduler replicas to which the sidecar connects first.
    pub fn scheduler_addresses(self, addresses: &[String]) -> Self {
        self.flag("scheduler-host-address", addresses.join(","))
    }

    /// Makes the sidecar use mTLS, with a certificate from sentry.
    pub fn sidecar_mtls(self, sentry: &str) -> Self {
        self.with(["--enable-mtls"]).flag("sentry-address", sentry)
    }
}

/// etcd, if it runs without a scheduler.
impl CommandLine {
    /// Returns the flags of an etcd that is the only member, and that listens on loopback.
    pub fn etcd(data: &Path, client_port: u16, peer_port: u16) -> Self {
        let clients = format!("http://127.0.0.1:{client_port}");
        let peers = format!("http://127.0.0.1:{peer_port}");
        Self::default()
            .flag("data-dir", data.display())
            .flag("listen-client-urls", &clients)
            .flag("advertise-client-urls", clients)
            .flag("listen-peer-urls", &peers)
            .flag("initial-advertise-peer-urls", &peers)
            .flag("initial-cluster", members([("default", peers)]))
    }
}

impl IntoIterator for CommandLine {
    type Item = String;
    type IntoIter = vec::IntoIter<String>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

/// Returns the environment variables that the injector needs. It has no flags for these settings.
pub fn injector_environment(
    sidecar_image: &str,
    trust_domain: &str,
    sentry: &str,
    anchors: &Path,
) -> [(String, String); 4] {
    [
        ("SIDECAR_IMAGE", sidecar_image),
        ("DAPR_CONTROL_PLANE_TRUST_DOMAIN", trust_domain),
        ("DAPR_SENTRY_ADDRESS", sentry),
        ("DAPR_TRUST_ANCHORS_FILE", &anchors.to_string_lossy()),
    ]
    .map(|(name, value)| (name.to_owned(), value.to_owned()))
}

fn members(peers: impl IntoIterator<Item = (impl Display, String)>) -> String {
    let entries = peers
        .into_iter()
        .map(|(id, address)| format!("{id}={address}"));
    entries.collect::<Vec<_>>().join(",")
}
