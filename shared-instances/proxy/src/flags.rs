//! Command-line flags of the proxy.
//!
//! The controller derives the visible flags from the `SharedInstance`. The hidden flags exist for tests.

use std::{net::IpAddr, num::NonZeroU32, path::PathBuf};

use clap::{Args, Parser, Subcommand};
use trilby_config::GoDuration;
use trilby_model::{
    pod::PUBLIC_PORT,
    shared::{KEY_PORT, Names, PORT_FORWARD_PORT, RELAY_PORT, REPLICA_PORT},
};

use crate::{endpoints::Host, forwarder::Protocol, relay};

/// Proxy for a shared daprd. It load-balances calls to the app's pods and controls access to the
/// Dapr API
#[derive(Clone, Debug, Parser)]
#[command(name = "proxy", version, args_conflicts_with_subcommands = true)]
// The common flags already define a group with this name.
#[group(skip)]
pub struct Flags {
    /// The program to run instead of the proxy.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// Flags for calls from daprd to the app.
    #[command(flatten)]
    pub app: AppFlags,
    /// Flags for calls from apps to daprd.
    #[command(flatten)]
    pub guard: GuardFlags,
    /// Flags for clients that use API keys or port forwarding.
    #[command(flatten)]
    pub hosted: HostedFlags,
    /// Wait this long for calls in flight on shutdown (must be less than 20s)
    #[arg(long, hide = true, default_value = "15s")]
    pub drain_timeout: GoDuration,
    /// Tell a running proxy to drain its clients, then exit. The value is that proxy's process ID
    /// (1 if omitted). Intended for a preStop hook
    #[arg(long, num_args = 0..=1, default_missing_value = "1")]
    pub drain: Option<i32>,
    /// Flags for logging, health checks and metrics.
    #[command(flatten)]
    pub process: trilby_runtime::Flags,
}

/// The other programs in the proxy's image.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Run in a pod of the app, and connect the app to its shared instance through loopback
    Relay(relay::Flags),
}

/// Flags that locate the app and control how calls are forwarded to it.
#[derive(Args, Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct AppFlags {
    /// Forward calls to the pods of this Service, which must be in --namespace
    #[arg(long, conflicts_with = "app_address")]
    pub app_service: Option<String>,
    /// Forward calls to this host:port instead of a Service. The host is resolved periodically, and
    /// is sent in the Host header
    #[arg(long)]
    pub app_address: Option<Host>,
    /// Forward calls only to clients that connect with `trilby connect`
    #[arg(long, conflicts_with_all = ["app_service", "app_address"])]
    pub clients_only: bool,
    /// Maximum time for which daprd's startup requests wait for an expected client
    #[arg(long, hide = true, default_value = "30s")]
    pub client_wait: GoDuration,
    /// Treat --app-address as a Knative Service, whose ingress may have no route or no ready pod
    #[arg(long, requires = "app_address")]
    pub knative: bool,
    /// Port of the app's pods; 0 uses the Service's target port
    #[arg(long, default_value_t = 0)]
    pub app_port: u16,
    /// Name of the Lease in --namespace with which the replicas elect a leader for exclusive bindings
    #[arg(long)]
    pub lease: Option<String>,
    /// Revision of the app's configuration at the time when this replica started
    #[arg(long, env = "APP_REVISION", default_value = "")]
    pub app_revision: String,
    /// Protocol of the app, used for health checks
    #[arg(long, value_enum, default_value_t = Protocol::Http)]
    pub app_protocol: Protocol,
    /// Call the app's pods that have no relay over TLS, without checking their certificates
    #[arg(long)]
    pub app_tls: bool,
    /// Maximum number of concurrent calls to the app's pods that have no relay [default: no limit]
    #[arg(long)]
    pub app_max_concurrency: Option<NonZeroU32>,
    /// Interval between DNS lookups of --app-address
    #[arg(long, hide = true, default_value = "5s")]
    pub app_resolve_interval: GoDuration,
    /// Port on which the proxy receives daprd's calls to the app (daprd's --app-port)
    #[arg(long, hide = true, default_value_t = 3510)]
    pub forwarder_port: u16,
    /// Listen address for --forwarder-port
    #[arg(long, hide = true, default_value = "127.0.0.1")]
    pub forwarder_listen_address: String,
    /// Timeout for connecting to the app or to daprd
    #[arg(long, hide = true, default_value = "1s")]
    pub connect_timeout: GoDuration,
    /// Stop daprd this long after the last pod of an app that has moved to sidecars begins to terminate
    #[arg(long, default_value = "3s")]
    pub handover_delay: GoDuration,
    /// Reject invocations and actor calls once this many calls wait for a ready pod
    #[arg(long, hide = true, default_value_t = 1_000)]
    pub hold_limit: usize,
    /// Maximum time that an invocation or an actor call waits for a ready pod. If an event has waited
    /// this long and no pod listens, daprd is restarted. Keep it below the timeout of the broker.
    /// The value comes from spec.holdTimeout of the instance
    #[arg(long, default_value = "45s")]
    pub hold_timeout: GoDuration,
    /// Maximum waiting time for the calls that daprd makes only once. These calls read the app's
    /// subscriptions, bindings and configuration
    #[arg(long, hide = true, default_value = "1h")]
    pub hold_subscriptions_timeout: GoDuration,
    /// Prefer a farther pod once every nearer pod has this many more calls in flight. From near to
    /// far: same node, same zone, any pod
    #[arg(long, hide = true, default_value_t = 8)]
    pub spill: u32,
    /// Name of the node on which this pod runs
    #[arg(long, env = "NODE_NAME")]
    pub node_name: Option<String>,
    /// Zone in which this pod runs [default: the zone of an app pod on the same node]
    #[arg(long, hide = true, env = "ZONE")]
    pub zone: Option<String>,
    /// Check the health of each app pod, and respond to daprd's health checks with the combined
    /// result
    #[arg(long)]
    pub enable_app_health_check: bool,
    /// HTTP path of the app's health check; ignored for gRPC
    #[arg(long, default_value = "/healthz")]
    pub app_health_check_path: String,
    /// Interval between health checks of the app's pods
    #[arg(long, default_value = "5s")]
    pub app_health_probe_interval: GoDuration,
    /// Timeout for each health check of an app pod
    #[arg(long, default_value = "500ms")]
    pub app_health_probe_timeout: GoDuration,
    /// Number of consecutive failed health checks after which an app pod is unhealthy
    #[arg(long, default_value_t = 3)]
    pub app_health_threshold: u32,
    /// Namespace of the shared instance and its app
    #[arg(long, env = "NAMESPACE", default_value = "default")]
    pub namespace: String,
    /// Path to a kubeconfig file, for running outside a cluster
    #[arg(long, hide = true)]
    pub kubeconfig: Option<PathBuf>,
}

/// Flags that control access to daprd's API.
#[derive(Args, Clone, Debug)]
pub struct GuardFlags {
    /// Listen address for the Dapr API; empty listens on all addresses
    #[arg(long, env = "POD_IP", default_value = "")]
    pub guard_listen_address: String,
    /// Port on which apps reach daprd's HTTP API through the proxy; 0 disables it
    #[arg(long, hide = true, default_value_t = 3500)]
    pub http_port: u16,
    /// Port on which apps reach daprd's gRPC API through the proxy; 0 disables it
    #[arg(long, hide = true, default_value_t = 50001)]
    pub grpc_port: u16,
    /// File with the keys for mutual TLS with the relays in the app's pods
    #[arg(long)]
    pub relay_keys_file: Option<PathBuf>,
    /// Port on which relays reach both of daprd's APIs through the proxy
    #[arg(long, hide = true, default_value_t = RELAY_PORT)]
    pub relay_port: u16,
    /// Maximum size of a request's headers that daprd accepts, in bytes
    #[arg(long)]
    pub read_buffer_size: Option<u32>,
    /// IP address on which daprd listens
    #[arg(long, hide = true, default_value = "127.0.0.1")]
    pub daprd_address: IpAddr,
    /// Port of daprd's HTTP API
    #[arg(long, hide = true, default_value_t = 3500)]
    pub daprd_http_port: u16,
    /// Port of daprd's health checks
    #[arg(long, hide = true, default_value_t = PUBLIC_PORT)]
    pub daprd_public_port: u16,
    /// Port of daprd's gRPC API
    #[arg(long, default_value_t = 50001)]
    pub daprd_grpc_port: u16,
    /// Keep the proxy's outgoing connections off these comma-separated ports, on which daprd listens
    #[arg(long, value_delimiter = ',')]
    pub reserved_ports: Vec<u16>,
    /// File with the accepted API tokens, one per line. Apps must send one of these tokens. Can be
    /// repeated [default: no token is required]
    #[arg(long)]
    pub api_token_file: Vec<PathBuf>,
    /// Keep accepting an API token for this long after it is removed from --api-token-file
    #[arg(long, hide = true, default_value = "10m")]
    pub api_token_grace: GoDuration,
    /// Maximum number of open connections per client IP address. It exceeds --client-requests, so
    /// that a client at that limit gets a response
    #[arg(long, hide = true, default_value_t = 1_500)]
    pub client_connections: u32,
    /// Maximum number of concurrent requests and streams per client IP address
    #[arg(long, hide = true, default_value_t = 500)]
    pub client_requests: u32,
    /// Memory limit of daprd in bytes, which bounds the data of the calls in flight; 0 means no limit
    #[arg(long, env = "DAPRD_MEMORY_LIMIT", default_value_t = 0)]
    pub daprd_memory_limit: u64,
    /// Memory limit of the proxy in bytes, which bounds the responses that pods do not read; 0 means no
    /// limit
    #[arg(long, env = "PROXY_MEMORY_LIMIT", default_value_t = 0)]
    pub proxy_memory_limit: u64,
    /// Close client connections gracefully after about this long, to rebalance clients across
    /// replicas; 0 disables the limit
    #[arg(long, hide = true, default_value = "5m")]
    pub max_connection_age: GoDuration,
    /// PEM file with the certificate chain; enables TLS for the Dapr API
    #[arg(long, requires = "tls_key_file")]
    pub tls_cert_file: Option<PathBuf>,
    /// PEM file with the private key for --tls-cert-file
    #[arg(long, requires = "tls_cert_file")]
    pub tls_key_file: Option<PathBuf>,
}

/// Flags for clients that use API keys or port forwarding.
#[derive(Args, Clone, Debug)]
pub struct HostedFlags {
    /// Accept the API keys of this app ID, and the tunnels of `trilby connect`
    #[arg(long, value_name = "APP_ID", value_parser = Names::of)]
    pub instance: Option<Names>,
    /// Watch the API keys of --instance, and open the port for their clients
    #[arg(long, default_value_t = true)]
    pub api_keys: bool,
    /// Name of this pod
    #[arg(long, env = "POD_NAME", default_value = "proxy")]
    pub pod_name: String,
    /// Port for clients with API keys, on --guard-listen-address
    #[arg(long, hide = true, default_value_t = KEY_PORT)]
    pub key_port: u16,
    /// Loopback port for clients that use port forwarding, such as `trilby connect`
    #[arg(long, hide = true, default_value_t = PORT_FORWARD_PORT)]
    pub port_forward_port: u16,
    /// Port for the other replicas of the instance, on --guard-listen-address
    #[arg(long, hide = true, default_value_t = REPLICA_PORT)]
    pub replica_port: u16,
    /// Maximum size of a request with an API key, in bytes
    #[arg(long, default_value_t = 4 << 20)]
    pub max_body_bytes: usize,
}
