//! Flags and environment variables, as Dapr's placement has them.

use std::{path::PathBuf, time::Duration};

use clap::{ArgAction, Args, Parser, ValueEnum};
use trilby_config::{GoDuration, args::boolean};
use trilby_placement_core::{Peers, Settings};

use crate::{election::RECONNECT_TIME, state::Trusted};

/// Placement: maps actor types to the sidecars that host them
#[derive(Clone, Debug, Parser)]
#[command(name = "placement", version)]
pub struct Flags {
    /// ID of this replica; must be in --initial-cluster
    #[arg(long, default_value = "dapr-placement-0")]
    pub id: String,
    /// The replicas, as id=host:port
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "dapr-placement-0=127.0.0.1:8201"
    )]
    pub initial_cluster: Vec<String>,
    /// Go on as a follower when the leadership is lost, instead of exiting
    #[arg(long)]
    pub step_down: bool,
    /// Port of the gRPC server
    #[arg(long, default_value_t = 50005)]
    pub port: u16,
    /// Address of the gRPC and the metrics server; all when empty
    #[arg(long, default_value = "")]
    pub listen_address: String,
    /// Serve gRPC with mTLS, by a certificate of sentry
    #[arg(long)]
    pub tls_enabled: bool,
    /// Serve /placement/state on the health port
    ///
    /// The default is what `DAPR_PLACEMENT_METADATA_ENABLED` says.
    #[arg(long, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    metadata_enabled: Option<bool>,
    /// File of a bearer token that shows the state of several namespaces
    ///
    /// Outside of Kubernetes callers on the same machine see it without.
    #[arg(long)]
    pub metadata_token_file: Option<PathBuf>,
    /// Virtual nodes of each host in the hash ring of the sidecars
    #[arg(long = "replicationFactor", default_value_t = 100)]
    pub replication_factor: i64,
    /// How long a connection is quiet before it is pinged (1s to 10s)
    #[arg(long, default_value = "2s")]
    keepalive_time: GoDuration,
    /// How long the answer to a ping may take (1s to 10s)
    #[arg(long, default_value = "3s")]
    keepalive_timeout: GoDuration,
    /// How long a sidecar may leave a dissemination unanswered
    #[arg(long, default_value = "8s")]
    disseminate_timeout: GoDuration,
    /// Pause after a dissemination, for joins and leaves to gather; 0 for none
    #[arg(long, default_value = "0s")]
    disseminate_coalesce_window: GoDuration,
    /// Keep the actors of an unreachable sidecar assigned to it for at most this long
    ///
    /// Calls to these actors can fail meanwhile. Afterwards the actors move, and can run twice if
    /// the sidecar is still running. They move earlier if the sidecar reconnects, its port refuses
    /// connections or its pod is deleted. With 0 they move at once, as in Dapr.
    #[arg(long, default_value = "2m")]
    unreachable_host_timeout: GoDuration,
    /// Trust domain of the control plane
    #[arg(long, default_value = "localhost")]
    pub trust_domain: String,
    /// PEM file of the trust anchors; followed when it changes
    #[arg(long, default_value = "/var/run/secrets/dapr.io/tls/ca.crt")]
    pub trust_anchors_file: PathBuf,
    /// Address of sentry [default: dapr-sentry.<namespace>.svc:443]
    #[arg(long)]
    sentry_address: Option<String>,
    /// File of a token that tells sentry who this is, outside of Kubernetes [default: `DAPR_SENTRY_TOKEN_FILE`]
    #[arg(long)]
    pub sentry_token_file: Option<PathBuf>,
    /// Where the process runs
    #[arg(long, value_enum, default_value_t = Mode::Standalone)]
    pub mode: Mode,
    /// Watch pods, to move actors away from pods that are terminating or deleted, and publish
    /// Events; requires permission to list and watch pods and to create Events
    #[arg(long)]
    pub follow_pods: bool,
    /// The namespace whose pods are followed; all when empty
    #[arg(long, default_value = "")]
    pub watch_namespace: String,
    /// A kubeconfig, outside of a cluster
    #[arg(long)]
    pub kubeconfig: Option<PathBuf>,
    /// Logs, health and metrics.
    #[command(flatten)]
    process: trilby_runtime::Flags,
    /// Accepted for compatibility.
    #[command(flatten)]
    pub retired: Retired,
}

/// Flags that existing charts pass and that no longer do anything, in Dapr as here.
#[derive(Args, Clone, Debug)]
pub struct Retired {
    /// No effect: membership is in memory only
    #[arg(long, default_value_t = true)]
    pub inmem_store_enabled: bool,
    /// No effect: membership is in memory only
    #[arg(long, default_value = "")]
    pub raft_logstore_path: String,
    /// No effect: API levels are no longer negotiated
    #[arg(long, default_value_t = 10, hide = true)]
    pub max_api_level: i64,
    /// No effect: API levels are no longer negotiated
    #[arg(long, default_value_t = 0, hide = true)]
    pub min_api_level: i64,
}

/// Where the process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Mode {
    /// On a machine.
    Standalone,
    /// In a pod: an identity is always fetched, and root is refused.
    Kubernetes,
}

/// How often connections are pinged, and how long the answer may take.
#[derive(Clone, Copy, Debug)]
pub struct Keepalive {
    /// The quiet time before a ping.
    pub time: Duration,
    /// The wait for its answer.
    pub timeout: Duration,
}

/// A flag whose value is out of range.
#[derive(Debug, thiserror::Error)]
#[error("invalid value for {flag}: {value} is not within 1s and 10s")]
pub struct InvalidFlag {
    flag: &'static str,
    value: GoDuration,
}

// === impl Flags ===

impl Flags {
    /// The common flags; metrics are served on the address of the gRPC server, as Dapr does.
    pub fn process(&self) -> trilby_runtime::Flags {
        trilby_runtime::Flags {
            metrics_listen_address: self.listen_address.clone(),
            ..self.process.clone()
        }
    }

    /// Whether `/placement/state` is served.
    pub fn metadata_enabled(&self) -> bool {
        let variable = || std::env::var("DAPR_PLACEMENT_METADATA_ENABLED").unwrap_or_default();
        self.metadata_enabled
            .unwrap_or_else(|| trilby_config::truthy(&variable()))
    }

    /// Which callers may see the state of several namespaces.
    pub(crate) fn trusted_with_state(&self) -> Trusted {
        Trusted {
            token: self.metadata_token_file.clone(),
            loopback: self.mode == Mode::Standalone,
        }
    }

    /// The timeouts of rounds; a negative duration counts as 0.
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

    /// The keep-alive of connections.
    ///
    /// # Errors
    /// If a value is out of range.
    pub fn keepalive(&self) -> Result<Keepalive, InvalidFlag> {
        Ok(Keepalive {
            time: keepalive("keepalive-time", self.keepalive_time)?,
            timeout: keepalive("keepalive-timeout", self.keepalive_timeout)?,
        })
    }

    /// How long a leader of several replicas keeps its pod after it has stopped. Without a shutdown
    /// delay it is not in one.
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

    /// The namespace of the control plane.
    pub fn namespace() -> String {
        std::env::var("NAMESPACE").unwrap_or_else(|_| "default".into())
    }

    /// Where sentry is.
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
    fn has_the_defaults_of_dapr() {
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
    fn takes_what_the_chart_passes() {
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
    fn refuses_keepalives_out_of_range(#[case] args: &[&str], #[case] message: &str) {
        let error = flags(args).unwrap().keepalive().unwrap_err();
        assert!(error.to_string().contains(message), "{error}");
    }

    #[test]
    fn refuses_what_it_does_not_know() {
        assert_eq!(flags(&["--nonsense"]).unwrap_err().exit_code(), 2);
        assert_eq!(flags(&["--mode=elsewhere"]).unwrap_err().exit_code(), 2);
    }
}
