//! Command-line flags and environment variables, compatible with Dapr's placement.

use std::{path::PathBuf, time::Duration};

use clap::{ArgAction, Args, Parser, ValueEnum};
use trilby_config::{GoDuration, args::boolean};
use trilby_model::{Release, lease};
use trilby_placement_core::{Peers, Settings};

use crate::{election::RECONNECT_TIME, state::TrustedCallers};

/// Run the placement service, which maps actor types to the sidecars that host them
#[derive(Clone, Debug, Parser)]
#[command(name = "placement", version)]
pub struct Flags {
    /// ID of this replica, which must be listed in --initial-cluster
    #[arg(long, default_value = "dapr-placement-0")]
    pub id: String,
    /// Comma-separated list of all placement replicas, each as id=host:port
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "dapr-placement-0=127.0.0.1:8201"
    )]
    pub initial_cluster: Vec<String>,
    /// Continue as a follower after losing leadership, instead of exiting
    #[arg(long)]
    pub step_down: bool,
    /// Port of the gRPC server that sidecars connect to
    #[arg(long, default_value_t = 50005)]
    pub port: u16,
    /// Address on which the gRPC and metrics servers listen (empty for all addresses)
    #[arg(long, default_value = "")]
    pub listen_address: String,
    /// Enable mTLS for the gRPC server, using a certificate issued by sentry
    #[arg(long)]
    pub tls_enabled: bool,
    /// Serve /placement/state on the health port
    ///
    /// Defaults to the value of `DAPR_PLACEMENT_METADATA_ENABLED`.
    #[arg(long, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    metadata_enabled: Option<bool>,
    /// File with the bearer token for /placement/state. The token is required if there are multiple
    /// namespaces
    ///
    /// Outside Kubernetes, clients on the same host do not need the token.
    #[arg(long)]
    pub metadata_token_file: Option<PathBuf>,
    /// Number of virtual nodes per host in the sidecars' hash rings
    #[arg(long = "replicationFactor", default_value_t = 100)]
    pub replication_factor: i64,
    /// Idle time after which a keepalive ping is sent on a connection (1s to 10s)
    #[arg(long, default_value = "2s")]
    keepalive_time: GoDuration,
    /// Time to wait for the response to a keepalive ping (1s to 10s)
    #[arg(long, default_value = "3s")]
    keepalive_timeout: GoDuration,
    /// Time allowed for a sidecar to acknowledge each step of a table update. Slower sidecars are
    /// disconnected
    #[arg(long, default_value = "8s")]
    disseminate_timeout: GoDuration,
    /// Time for which sidecar joins and leaves are batched after a table update (0 for an automatic
    /// delay of up to 250ms)
    #[arg(long, default_value = "0s")]
    disseminate_coalesce_window: GoDuration,
    /// Time that an unreachable sidecar keeps its actors, unless its lease lasts longer
    ///
    /// Calls to these actors can fail during this time. The actors move earlier if the sidecar
    /// reconnects, its port refuses connections, or its pod is deleted. If the value is 0, the actors
    /// move immediately, as in Dapr, and can then be active on two sidecars at once. Set the same
    /// value on the scheduler, so that it retries the reminders of these actors for long enough.
    #[arg(long, default_value = "30s")]
    unreachable_host_timeout: GoDuration,
    /// Oldest daprd version among the sidecars that are not in a watched pod
    ///
    /// With a version from 1.18.5 to 1.19, these sidecars get leases, and stop their actors when they
    /// lose placement. A lease blocks all actor calls of daprd 1.17.
    #[arg(long)]
    daprd_version: Option<String>,
    /// Trust domain of the control plane
    #[arg(long, default_value = "localhost")]
    pub trust_domain: String,
    /// PEM file with the trust anchors, reloaded when it changes
    #[arg(long, default_value = "/var/run/secrets/dapr.io/tls/ca.crt")]
    pub trust_anchors_file: PathBuf,
    /// Address of sentry [default: dapr-sentry.<namespace>.svc:443]
    #[arg(long)]
    sentry_address: Option<String>,
    /// File with the token for authenticating to sentry outside Kubernetes [default:
    /// `DAPR_SENTRY_TOKEN_FILE`]
    #[arg(long)]
    pub sentry_token_file: Option<PathBuf>,
    /// Environment in which placement runs
    #[arg(long, value_enum, default_value_t = Mode::Standalone)]
    pub mode: Mode,
    /// Watch pods to move actors off terminating or deleted pods, and publish Events (requires
    /// permission to list and watch pods and to create Events)
    #[arg(long)]
    pub follow_pods: bool,
    /// Namespace in which --follow-pods watches pods (empty for all namespaces)
    #[arg(long, default_value = "")]
    pub watch_namespace: String,
    /// Path of the kubeconfig file to use when running outside a cluster
    #[arg(long)]
    pub kubeconfig: Option<PathBuf>,
    /// Flags for logging, health checks and metrics.
    #[command(flatten)]
    process: trilby_runtime::Flags,
    /// Flags that are accepted only for compatibility.
    #[command(flatten)]
    pub retired: RetiredFlags,
}

/// Flags that existing charts still pass, but that have no effect in either Dapr or Trilby.
#[derive(Args, Clone, Debug)]
pub struct RetiredFlags {
    /// Ignored, because membership is always kept in memory
    #[arg(long, default_value_t = true)]
    pub inmem_store_enabled: bool,
    /// Ignored, because membership is always kept in memory
    #[arg(long, default_value = "")]
    pub raft_logstore_path: String,
    /// Ignored, because API levels are no longer negotiated
    #[arg(long, default_value_t = 10, hide = true)]
    pub max_api_level: i64,
    /// Ignored, because API levels are no longer negotiated
    #[arg(long, default_value_t = 0, hide = true)]
    pub min_api_level: i64,
}

/// The environment in which placement runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Mode {
    /// Run directly on a host or VM.
    Standalone,
    /// Run in a pod. Placement always requests a certificate from sentry, and refuses to run as
    /// root.
    Kubernetes,
}

/// The HTTP/2 keepalive settings of the gRPC server.
#[derive(Clone, Copy, Debug)]
pub struct Keepalive {
    /// The idle time after which a ping is sent.
    pub time: Duration,
    /// The time to wait for the response to a ping.
    pub timeout: Duration,
}

/// The error for a keepalive flag whose value is out of range.
#[derive(Debug, thiserror::Error)]
#[error("invalid value for {flag}: {value} is not between 1s and 10s")]
pub struct InvalidFlag {
    flag: &'static str,
    value: GoDuration,
}

// === impl Flags ===

impl Flags {
    /// Returns the flags common to all services. As in Dapr, metrics are served on the same address
    /// as the gRPC server.
    pub fn process(&self) -> trilby_runtime::Flags {
        trilby_runtime::Flags {
            metrics_listen_address: self.listen_address.clone(),
            ..self.process.clone()
        }
    }

    /// Returns true if `/placement/state` is enabled by the flag or the environment variable.
    pub fn metadata_enabled(&self) -> bool {
        let variable = || std::env::var("DAPR_PLACEMENT_METADATA_ENABLED").unwrap_or_default();
        self.metadata_enabled
            .unwrap_or_else(|| trilby_config::truthy(&variable()))
    }

    /// Returns the callers that may read the state of multiple namespaces.
    pub(crate) fn trusted_callers(&self) -> TrustedCallers {
        TrustedCallers {
            token: self.metadata_token_file.clone(),
            loopback: self.mode == Mode::Standalone,
        }
    }

    /// Returns the settings for dissemination rounds. Negative durations are treated as 0.
    pub fn settings(&self) -> Settings {
        Settings {
            timeout: self.disseminate_timeout.as_std().unwrap_or_default(),
            window: self
                .disseminate_coalesce_window
                .as_std()
                .unwrap_or_default(),
            unreachable_host_timeout: self.unreachable_host_timeout.as_std().unwrap_or_default(),
            replicated: self.has_peers(),
        }
    }

    /// Returns the duration of the leases of sidecars that are not in a watched pod.
    pub(crate) fn default_host_lease(&self) -> Option<Duration> {
        let release = Release::parse(self.daprd_version.as_deref()?)?;
        release.supports_leases().then_some(lease::DAPRD_DEFAULT)
    }

    /// Returns the keepalive settings.
    ///
    /// # Errors
    /// Returns an error if `--keepalive-time` or `--keepalive-timeout` is not between 1s and 10s.
    pub fn keepalive(&self) -> Result<Keepalive, InvalidFlag> {
        Ok(Keepalive {
            time: keepalive("keepalive-time", self.keepalive_time)?,
            timeout: keepalive("keepalive-timeout", self.keepalive_timeout)?,
        })
    }

    /// Returns how long a leader with peers delays its exit after it stops serving. The delay keeps
    /// the leader's pod alive. The delay is zero if no shutdown delay is configured, because that
    /// means the process is not running in a pod.
    pub(crate) fn linger(&self) -> Duration {
        if self.has_peers() {
            self.process.shutdown_delay().min(RECONNECT_TIME)
        } else {
            Duration::ZERO
        }
    }

    fn has_peers(&self) -> bool {
        let entries = self.initial_cluster.iter().map(String::as_str);
        Peers::parse(&self.id, entries).is_ok_and(|peers| peers.count() > 1)
    }

    /// Returns the namespace of the control plane, from the `NAMESPACE` environment variable.
    pub fn namespace() -> String {
        std::env::var("NAMESPACE").unwrap_or_else(|_| "default".into())
    }

    /// Returns the `host:port` of sentry.
    pub fn sentry_address(&self) -> String {
        let default = || format!("dapr-sentry.{}.svc:443", Self::namespace());
        self.sentry_address.clone().unwrap_or_else(default)
    }
}

fn keepalive(flag: &'static str, value: GoDuration) -> Result<Duration, InvalidFlag> {
    let range = Duration::from_secs(1)..=Duration::from_secs(10);
    let within = value.as_std().filter(|duration| range.contains(duration));
    within.ok_or(InvalidFlag { flag, value })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn flags(args: &[&str]) -> Result<Flags, clap::Error> {
        trilby_config::args::parse_from(["placement"].iter().chain(args).map(Into::into))
    }

    #[test]
    fn defaults_match_dapr() {
        let flags = flags(&[]).unwrap();
        assert_eq!(flags.id, "dapr-placement-0");
        assert_eq!(flags.initial_cluster, ["dapr-placement-0=127.0.0.1:8201"]);
        assert_eq!((flags.port, flags.replication_factor), (50005, 100));
        assert_eq!(flags.settings().timeout, Duration::from_secs(8));
        assert!(flags.settings().window.is_zero());
        assert!(!flags.tls_enabled);
        let keepalive = flags.keepalive().unwrap();
        assert_eq!(keepalive.time, Duration::from_secs(2));
        assert_eq!(keepalive.timeout, Duration::from_secs(3));
    }

    #[test]
    fn accepts_flags_passed_by_chart() {
        let flags = flags(&[
            "--id",
            "p-1",
            "--initial-cluster",
            "p-0=h0:8201,p-1=h1:8201",
            "--raft-logstore-path",
            "/var/x",
            "--inmem-store-enabled=false",
            "--max-api-level",
            "10",
            "--min-api-level=0",
            "--replicationFactor",
            "5",
            "-metadata-enabled",
            "--mode=kubernetes",
            "--metrics-port",
            "9091",
            "--metrics-listen-address=0.0.0.0",
            "--listen-address=127.0.0.1",
        ]);
        let flags = flags.unwrap();
        assert_eq!(flags.initial_cluster, ["p-0=h0:8201", "p-1=h1:8201"]);
        assert_eq!(
            (flags.replication_factor, flags.mode),
            (5, Mode::Kubernetes)
        );
        assert!(flags.metadata_enabled());
        assert_eq!(flags.process().metrics_listen_address, "127.0.0.1");
    }

    #[rstest]
    #[case(&["--keepalive-time=999ms"], "invalid value for keepalive-time")]
    #[case(&["--keepalive-timeout=11s"], "invalid value for keepalive-timeout")]
    #[case(&["--keepalive-timeout=-1s"], "invalid value for keepalive-timeout")]
    fn rejects_keepalive_out_of_range(#[case] args: &[&str], #[case] message: &str) {
        let error = flags(args).unwrap().keepalive().unwrap_err();
        assert!(error.to_string().contains(message), "{error}");
    }

    #[test]
    fn rejects_unknown_flags_and_values() {
        assert_eq!(flags(&["--nonsense"]).unwrap_err().exit_code(), 2);
        assert_eq!(flags(&["--mode=elsewhere"]).unwrap_err().exit_code(), 2);
    }
}
