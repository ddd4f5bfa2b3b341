//! Command-line flags of the relay. The injector sets them from the pod's annotations.

use std::{
    num::{NonZeroU16, NonZeroU32},
    path::PathBuf,
};

use clap::Args;
use trilby_config::GoDuration;
use trilby_model::shared::{GRPC_PORT, HTTP_PORT, RELAY_PORT};

/// Flags of `proxy relay`.
#[derive(Args, Clone, Debug)]
// The common flags already define a group with this name.
#[group(skip)]
pub struct Flags {
    /// Host name of the instance's Service
    #[arg(long, value_name = "HOST")]
    pub instance: String,
    /// Port on which the instance serves relays
    #[arg(long, default_value_t = RELAY_PORT, hide = true)]
    pub instance_port: u16,
    /// File with the keys for mutual TLS, from the instance's Secret
    #[arg(long)]
    pub keys_file: PathBuf,
    /// Loopback port for the Dapr HTTP API
    #[arg(long, default_value_t = HTTP_PORT, hide = true)]
    pub http_port: u16,
    /// Loopback port for the Dapr gRPC API
    #[arg(long, default_value_t = GRPC_PORT)]
    pub grpc_port: u16,
    /// Port on which the relay receives the instance's calls
    #[arg(long, default_value_t = RELAY_PORT, hide = true)]
    pub relay_port: u16,
    /// Also serve the Dapr API on the Unix domain sockets PREFIX-http.socket and PREFIX-grpc.socket
    #[arg(long, value_name = "PREFIX")]
    pub socket_prefix: Option<String>,
    /// Maximum size of a request's headers that the instance's daprd accepts, in bytes
    #[arg(long)]
    pub read_buffer_size: Option<u32>,
    /// Host name or IP address of the app
    #[arg(long, default_value = "127.0.0.1")]
    pub app_host: String,
    /// Port of the app [default: the port that the instance names]
    #[arg(long)]
    pub app_port: Option<NonZeroU16>,
    /// Call the app over TLS, without checking its certificate
    #[arg(long)]
    pub app_tls: bool,
    /// Maximum number of concurrent calls to the app [default: no limit]
    #[arg(long)]
    pub app_max_concurrency: Option<NonZeroU32>,
    /// Keep serving for this long after SIGTERM, because the app may still be running
    #[arg(long, value_name = "DURATION")]
    pub exit_delay: Option<GoDuration>,
    /// Flags for logging, health checks and metrics.
    #[command(flatten)]
    pub process: trilby_runtime::Flags,
}
