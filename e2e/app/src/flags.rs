use std::net::IpAddr;

use clap::{ArgAction, Parser, ValueEnum};

/// Protocol that the sidecar uses to call this app.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Protocol {
    Http,
    Grpc,
}

/// Sample app that runs with a Dapr sidecar and is controlled over HTTP
#[derive(Debug, Parser)]
#[command(name = "testapp")]
pub(crate) struct Flags {
    /// Port on which the sidecar calls the app
    #[arg(long, env, default_value_t = 3000)]
    pub(crate) app_port: u16,
    /// Address on which the app listens
    #[arg(long, env, default_value = "::")]
    pub(crate) listen_address: IpAddr,
    /// Protocol that the sidecar uses to call the app
    #[arg(long, env, value_enum, default_value_t = Protocol::Http)]
    pub(crate) protocol: Protocol,
    /// Port of the HTTP control API if --protocol is grpc. Otherwise the control API uses
    /// --app-port
    #[arg(long, env, default_value_t = 3001)]
    pub(crate) driver_port: u16,
    /// HTTP port of the sidecar on localhost
    #[arg(long, env, default_value_t = 3500)]
    pub(crate) dapr_http_port: u16,
    /// gRPC port of the sidecar on localhost, used for workflows
    #[arg(long, env, default_value_t = 50001)]
    pub(crate) dapr_grpc_port: u16,
    /// URL of daprd's HTTP API, if it is not on localhost
    #[arg(long, env)]
    pub(crate) dapr_http_endpoint: Option<String>,
    /// URL of daprd's gRPC API, if it is not on localhost
    #[arg(long, env)]
    pub(crate) dapr_grpc_endpoint: Option<String>,
    /// API token to send to daprd
    #[arg(long, env, hide_env_values = true)]
    pub(crate) dapr_api_token: Option<String>,
    /// Name of the state store component
    #[arg(long, env, default_value = "statestore")]
    pub(crate) state_store: String,
    /// Name of the pub/sub component
    #[arg(long, env, default_value = "pubsub")]
    pub(crate) pubsub: String,
    /// Comma-separated topics to subscribe to
    #[arg(long, env, value_delimiter = ',')]
    pub(crate) topics: Vec<String>,
    /// Host actors of the type given by --actor-type
    #[arg(long, env, action = ArgAction::Set, default_value_t = true)]
    pub(crate) host_actors: bool,
    /// Actor type to host and call
    #[arg(long, env, default_value = "counter")]
    pub(crate) actor_type: String,
    /// Run workflows. Requires an actor state store
    #[arg(long, env, action = ArgAction::Set, default_value_t = false)]
    pub(crate) host_workflows: bool,
    /// Send a GET request to this URL, print the response and exit. Exits non-zero if the request
    /// fails
    #[arg(long)]
    pub(crate) get: Option<String>,
    /// Start only after a GET request to this URL has succeeded
    #[arg(long, env)]
    pub(crate) wait_for: Option<String>,
    /// Shut down the sidecar after the --get request, as a Kubernetes Job would
    #[arg(long, requires = "get")]
    pub(crate) shutdown: bool,
    /// URL of another testapp that keeps a copy of each event. This app acknowledges an event only
    /// after that app has recorded it
    #[arg(long, env)]
    pub(crate) ledger: Option<String>,
    /// Wait this many milliseconds before recording and acknowledging an event
    #[arg(long, env, default_value_t = 0)]
    pub(crate) event_delay_ms: u64,
    /// Wait this many milliseconds after SIGTERM before exiting, like an app that saves its work
    #[arg(long, env, default_value_t = 0)]
    pub(crate) stop_delay_ms: u64,
    /// Save the app's name under the key `last-words` this many milliseconds after closing its ports
    #[arg(long, env)]
    pub(crate) late_save_ms: Option<u64>,
    /// Name that `/hello` returns. In a pod, the default is the pod's name
    #[arg(long, env, default_value = "testapp")]
    pub(crate) hostname: String,
}

impl Flags {
    /// Returns the port of the HTTP server.
    pub(crate) fn http_port(&self) -> u16 {
        match self.protocol {
            Protocol::Http => self.app_port,
            Protocol::Grpc => self.driver_port,
        }
    }
}
