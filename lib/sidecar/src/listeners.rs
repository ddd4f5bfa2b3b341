//! The TCP ports on which daprd listens, read from its command line (Dapr: `cmd/daprd/options`).

use k8s_openapi::api::core::v1::Container;

use crate::sidecar::HTTP_PORT;

/// Ports that daprd uses if the corresponding flag is not set.
const DEFAULT_GRPC_PORT: i32 = 50001;
const DEFAULT_METRICS_PORT: i32 = 9090;
const DEFAULT_PROFILE_PORT: i32 = 7777;

/// A TCP port on which daprd listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listener {
    /// The port number.
    pub port: i32,
    purpose: Purpose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Http,
    Grpc,
    Internal,
    Health,
    Metrics,
    /// The metrics server, when the command line does not set its port. The injector omits all
    /// metrics flags if `dapr.io/enable-metrics` is false, but daprd enables metrics by default.
    DefaultMetrics,
    Profiling,
    Debugger,
}

/// Returns the value of a flag that is written as `--flag value` or as `--flag=value`.
fn value<'a>(args: &'a [String], flag: &str) -> Option<&'a str> {
    args.iter()
        .enumerate()
        .find_map(|(index, arg)| match arg.strip_prefix(flag)? {
            "" => args.get(index + 1).map(String::as_str),
            rest => rest.strip_prefix('='),
        })
}

// === impl Listener ===

impl Listener {
    /// Returns the listeners of a daprd container.
    pub fn all(daprd: &Container) -> Vec<Self> {
        let args = daprd.args.as_deref().unwrap_or_default();
        let has = |flag: &str| args.iter().any(|arg| arg == flag);
        let port = |flag| value(args, flag)?.trim_start_matches(':').parse().ok();
        // A Unix domain socket replaces the ports of both APIs.
        let uses_tcp = value(args, "--unix-domain-socket").is_none();
        let api = |flag, default| uses_tcp.then(|| port(flag).unwrap_or(default));
        let metrics = port("--metrics-port");
        let has_default_metrics = metrics.is_none() && !has("--enable-metrics=false");
        let ports = [
            (Purpose::Http, api("--dapr-http-port", HTTP_PORT)),
            (Purpose::Grpc, api("--dapr-grpc-port", DEFAULT_GRPC_PORT)),
            (Purpose::Internal, port("--dapr-internal-grpc-port")),
            (Purpose::Health, port("--dapr-public-port")),
            (Purpose::Metrics, metrics),
            (
                Purpose::DefaultMetrics,
                has_default_metrics.then_some(DEFAULT_METRICS_PORT),
            ),
            (
                Purpose::Profiling,
                has("--enable-profiling").then_some(DEFAULT_PROFILE_PORT),
            ),
            (Purpose::Debugger, port("--listen")),
        ];
        let listener = |(purpose, port): (Purpose, Option<i32>)| {
            Some(Self {
                port: port.filter(|port| *port > 0)?,
                purpose,
            })
        };
        ports.into_iter().filter_map(listener).collect()
    }

    /// Returns the remedy for a conflict with another process that uses the same port.
    pub const fn remedy(self) -> &'static str {
        match self.purpose {
            Purpose::Http | Purpose::Health => {
                "move the other listener to a free port, because no annotation moves this port of daprd"
            }
            Purpose::Grpc => "set `dapr.io/grpc-port` to a free port",
            Purpose::Internal => "set `dapr.io/internal-grpc-port` to a free port",
            Purpose::Metrics => "set `dapr.io/metrics-port` to a free port",
            Purpose::DefaultMetrics => {
                "set `dapr.io/metrics-port` to a free port and `dapr.io/enable-metrics` to \"true\". \
                 Otherwise, daprd listens on its default metrics port"
            }
            Purpose::Profiling => "set `dapr.io/enable-profiling` to \"false\"",
            Purpose::Debugger => "set `dapr.io/debug-port` to a free port",
        }
    }
}
