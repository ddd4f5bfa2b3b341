//! Command-line flags of the scheduler, compatible with those of Dapr's scheduler.

use std::{env, path::PathBuf, time::Duration};

use anyhow::{Result, ensure};
use clap::{ArgAction, Parser, ValueEnum};
use jiff::SignedDuration;
use trilby_config::{GoDuration, args::boolean};

use crate::{limits::LimitFlags, store::StoreFlags};

/// Time that placement may need to detect an unreachable host and to disseminate a table without it.
const HOST_DETECTION_TIME: Duration = Duration::from_secs(30);

/// Store jobs and actor reminders and deliver them to sidecars when they are due
#[derive(Parser, Clone, Debug)]
#[command(name = "scheduler", version)]
// The flattened `trilby_runtime::Flags` would create a second argument group with this name.
#[group(skip)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Flags {
    /// Port for the gRPC server
    #[arg(long, default_value_t = 50006)]
    pub port: u16,
    /// Address for the gRPC and metrics servers to listen on; all interfaces if empty
    #[arg(long, default_value = "")]
    pub listen_address: String,
    /// Port on 127.0.0.1 at which the web console can list this replica's jobs by name; disabled if
    /// not set
    #[arg(long)]
    pub job_list_port: Option<u16>,
    /// Port at which autoscalers can read each app's number of due jobs, without authentication;
    /// disabled if not set
    #[arg(long)]
    pub backlog_port: Option<u16>,
    /// Port on 127.0.0.1 at which `trilby scheduler` can back up, restore and recover all jobs,
    /// without authentication; disabled if not set
    #[arg(long)]
    pub admin_port: Option<u16>,
    /// Serve the API of --admin-port on this Unix socket instead; the socket's directory must have
    /// mode 0700
    #[arg(long, value_name = "FILE", value_parser = crate::socket::parse,
          conflicts_with = "admin_port")]
    pub admin_socket: Option<PathBuf>,
    /// Let the pod that takes scheduled backups read all jobs; requires mTLS
    #[arg(long)]
    pub serve_backups: bool,
    /// Address (host:port) to advertise to sidecars instead of the detected address
    #[arg(long)]
    pub override_broadcast_host_port: Option<String>,
    /// Advertise to each sidecar the address that it has dialed; only for a scheduler without other
    /// replicas
    #[arg(long, conflicts_with = "override_broadcast_host_port")]
    pub advertise_dialed_address: bool,
    /// Serve gRPC with mTLS, using a certificate issued by sentry; always enabled in kubernetes
    /// mode
    #[arg(long, default_value_t = false, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    pub tls_enabled: bool,
    /// Trust domain of the control plane
    #[arg(long, default_value = "localhost")]
    pub trust_domain: String,
    /// Path to the trust anchors PEM file; required for mTLS and reloaded when it changes
    #[arg(long)]
    pub trust_anchors_file: Option<PathBuf>,
    /// Address of the sentry service [default: dapr-sentry.<namespace>.svc:443]
    #[arg(long)]
    sentry_address: Option<String>,
    /// Path to the token file for authenticating to sentry outside Kubernetes [default:
    /// `DAPR_SENTRY_TOKEN_FILE`]
    #[arg(long)]
    pub sentry_token_file: Option<PathBuf>,
    /// Environment in which the scheduler runs
    #[arg(long, value_enum, default_value_t = Mode::Standalone)]
    pub mode: Mode,
    /// Delete a namespace's jobs when the namespace is deleted (kubernetes mode only); requires
    /// permission to list and watch namespaces
    #[arg(long, default_value_t = true, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    pub follow_namespaces: bool,
    /// Path to a kubeconfig file, for running outside the cluster
    #[arg(long, hide = true)]
    pub kubeconfig: Option<PathBuf>,
    /// ID of this replica
    #[arg(long, default_value = "dapr-scheduler-server-0")]
    pub id: String,
    /// Approximate number of jobs whose progress is written to the store concurrently
    #[arg(long, default_value_t = 2048)]
    pub workers: u32,
    /// Placement's --unreachable-host-timeout; failing actor reminders are retried while an
    /// unreachable host may keep its actors
    #[arg(long, default_value = "30s")]
    unreachable_host_timeout: GoDuration,
    /// Reject all calls of sidecars, so that no job changes or fires while the jobs are moved to
    /// another store
    #[arg(long)]
    pub paused: bool,
    /// Per-namespace limits
    #[command(flatten)]
    pub limits: LimitFlags,
    /// Job store settings
    #[command(flatten)]
    pub(crate) store: StoreFlags,
    /// Logging, health check and metrics settings
    #[command(flatten)]
    process: trilby_runtime::Flags,
}

/// The environment in which the scheduler runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Mode {
    /// Run self-hosted, outside Kubernetes.
    Standalone,
    /// Run in a Kubernetes pod. Requires mTLS for gRPC and a non-root user.
    Kubernetes,
}

// === impl Flags ===

impl Flags {
    /// Returns the flags common to all services. As in Dapr, metrics are served on the gRPC
    /// server's listen address.
    pub fn process(&self) -> trilby_runtime::Flags {
        trilby_runtime::Flags {
            metrics_listen_address: self.listen_address.clone(),
            ..self.process.clone()
        }
    }

    /// Validates combinations of flags, which clap does not check. For flags that Dapr also has,
    /// the error messages match Dapr's.
    ///
    /// # Errors
    /// Returns an error that names the conflicting or missing flags.
    pub fn check(&self) -> Result<()> {
        ensure!(
            self.kubeconfig.is_none() || self.is_in_kubernetes(),
            "--kubeconfig is only valid with --mode=kubernetes"
        );
        ensure!(
            !self.serve_backups || self.has_mtls(),
            "--serve-backups requires --tls-enabled"
        );
        self.store.check(self.is_in_kubernetes())
    }

    /// Returns true if the gRPC server uses mTLS.
    pub(crate) fn has_mtls(&self) -> bool {
        self.tls_enabled || self.is_in_kubernetes()
    }

    /// Returns true if the scheduler runs in a Kubernetes pod.
    pub fn is_in_kubernetes(&self) -> bool {
        self.mode == Mode::Kubernetes
    }

    /// Returns the control plane's namespace from the `NAMESPACE` environment variable, or
    /// `default`.
    pub fn namespace() -> String {
        let namespace = env::var("NAMESPACE").ok();
        let namespace = namespace.filter(|namespace| !namespace.is_empty());
        namespace.unwrap_or_else(|| "default".to_owned())
    }

    /// Returns how long failing reminders must be retried to outlast one hold of a lost host.
    pub(crate) fn reminder_retry_time(&self) -> SignedDuration {
        let timeout = self.unreachable_host_timeout.as_std();
        let timeout = timeout.filter(|timeout| !timeout.is_zero());
        timeout.map_or(SignedDuration::ZERO, |timeout| {
            // A hold lasts for up to three leases, and daprd's default lease is one timeout.
            let time = timeout
                .saturating_mul(3)
                .saturating_add(HOST_DETECTION_TIME);
            time.try_into().unwrap_or(SignedDuration::MAX)
        })
    }

    /// Returns the address of the sentry service.
    pub fn sentry_address(&self) -> String {
        let default = || format!("dapr-sentry.{}.svc:443", Self::namespace());
        self.sentry_address.clone().unwrap_or_else(default)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn flags(args: &[&str]) -> Result<Flags, clap::Error> {
        trilby_config::args::parse_from(["scheduler"].iter().chain(args).map(Into::into))
    }

    #[test]
    fn defaults_match_dapr() {
        let flags = flags(&[]).unwrap();
        flags.check().unwrap();
        assert_eq!((flags.port, flags.workers), (50006, 2048));
        assert_eq!(flags.id, "dapr-scheduler-server-0");
        assert_eq!(flags.process().metrics_port, 9090);
    }

    /// Dapr's integration suite expects this message.
    #[test]
    fn rejects_a_kubeconfig_outside_kubernetes() {
        let error = flags(&["--kubeconfig=x"]).unwrap().check().unwrap_err();
        let expected = "--kubeconfig is only valid with --mode=kubernetes";
        assert_eq!(error.to_string(), expected);
    }

    #[rstest]
    #[case(&["--nonsense"])]
    #[case(&["--etcd-space-quota=much"])]
    #[case(&["--etcd-backend-batch-interval=soon"])]
    fn rejects_unknown_flags_and_invalid_values(#[case] args: &[&str]) {
        assert_eq!(flags(args).unwrap_err().exit_code(), 2);
    }
}
