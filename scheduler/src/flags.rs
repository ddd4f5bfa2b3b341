//! The command line of the scheduler, as Dapr's has it.

use std::{env, path::PathBuf};

use anyhow::{Result, ensure};
use clap::{ArgAction, Args, Parser, ValueEnum};
use trilby_config::{GoDuration, Quantity, args::boolean};

use crate::LimitFlags;

/// The scheduler: stores jobs and reminders, and hands them to sidecars when they are due
#[derive(Parser, Clone, Debug)]
#[command(name = "scheduler", version)]
// The flags of the process would make another group of this name.
#[group(skip)]
pub struct Flags {
    /// Port of the gRPC server
    #[arg(long, default_value_t = 50006)]
    pub port: u16,
    /// Address of the gRPC and the metrics server; all when empty
    #[arg(long, default_value = "")]
    pub listen_address: String,
    /// What sidecars are told to connect to, host:port, instead of the address found
    #[arg(long)]
    pub override_broadcast_host_port: Option<String>,
    /// Serve gRPC with mTLS, by a certificate of sentry; always so in kubernetes mode
    #[arg(long, default_value_t = false, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    pub tls_enabled: bool,
    /// Trust domain of the control plane
    #[arg(long, default_value = "localhost")]
    pub trust_domain: String,
    /// PEM file of the trust anchors; needed for TLS, and followed when it changes
    #[arg(long)]
    pub trust_anchors_file: Option<PathBuf>,
    /// Address of sentry [default: dapr-sentry.<namespace>.svc:443]
    #[arg(long)]
    sentry_address: Option<String>,
    /// File of a token that tells sentry who this is, outside of Kubernetes [default: `DAPR_SENTRY_TOKEN_FILE`]
    #[arg(long)]
    pub sentry_token_file: Option<PathBuf>,
    /// Where the process runs
    #[arg(long, value_enum, default_value_t = Mode::Standalone)]
    pub mode: Mode,
    /// Delete the jobs of namespaces that are deleted, in kubernetes mode; needs to list and watch them
    #[arg(long, default_value_t = true, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    pub follow_namespaces: bool,
    /// A kubeconfig, outside of a cluster
    #[arg(long, hide = true)]
    pub kubeconfig: Option<PathBuf>,
    /// ID of this replica
    #[arg(long, default_value = "dapr-scheduler-server-0")]
    pub id: String,
    /// Where the certificate is written that replicas of etcd show each other
    #[arg(long, hide = true)]
    identity_directory_write: Option<PathBuf>,
    /// Jobs whose progress is stored at once
    #[arg(long, default_value_t = 2048)]
    pub workers: u32,
    /// Store concurrent jobs in one transaction; disable this before you go back to Dapr's scheduler
    #[arg(long, default_value_t = true, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    pub group_commit: bool,
    /// The limits for each namespace
    #[command(flatten)]
    pub limits: LimitFlags,
    /// The store
    #[command(flatten)]
    pub etcd: EtcdFlags,
    /// Logs, health and metrics
    #[command(flatten)]
    process: trilby_runtime::Flags,
}

/// The store: an etcd of its own for each replica, or one that is there.
#[derive(Args, Clone, Debug)]
pub struct EtcdFlags {
    /// Start an etcd with each replica
    #[arg(long, default_value_t = true, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    pub etcd_embed: bool,
    /// Keep the jobs in this process instead, for a scheduler that is alone
    #[arg(long)]
    pub etcd_in_process: bool,
    /// Move the jobs that were kept with --etcd-in-process and this --etcd-data-dir to etcd
    #[arg(long)]
    pub etcd_migrate_from: Option<PathBuf>,
    /// The replicas of etcd, as id=scheme://host:port
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "dapr-scheduler-server-0=http://localhost:2380"
    )]
    pub etcd_initial_cluster: Vec<String>,
    /// Follow the replica count of this StatefulSet when adding and removing etcd members, in kubernetes mode
    #[arg(long, value_name = "NAME")]
    pub etcd_stateful_set: Option<String>,
    /// Directory of the data
    #[arg(long, default_value = "./data")]
    pub etcd_data_dir: PathBuf,
    /// Port of etcd's API
    #[arg(long, default_value_t = 2379)]
    pub etcd_client_port: u16,
    /// Address of etcd's API
    #[arg(long, default_value = "localhost")]
    pub etcd_client_listen_address: String,
    /// Serve etcd's API on this Unix socket instead of a TCP port; its directory must have mode 0700
    #[arg(long, value_name = "FILE", value_parser = crate::etcd::socket::parse)]
    pub etcd_client_socket: Option<PathBuf>,
    /// Most bytes that are stored
    #[arg(long, default_value = "9.2E")]
    pub etcd_space_quota: Quantity,
    /// How old revisions are found: revision or periodic
    #[arg(long, default_value = "revision")]
    pub etcd_compaction_mode: String,
    /// How many old revisions are kept, or for how long
    #[arg(long, default_value = "10000")]
    pub etcd_compaction_retention: String,
    /// Transactions from one snapshot to the next
    #[arg(long, default_value_t = 1_000)]
    pub etcd_snapshot_count: u64,
    /// Snapshots that are kept; 0 for all
    #[arg(long, default_value_t = 10)]
    pub etcd_max_snapshots: u32,
    /// Log files that are kept; 0 for all
    #[arg(long, default_value_t = 5)]
    pub etcd_max_wals: u32,
    /// Most operations from one write to the disk to the next
    #[arg(long, default_value_t = 10_000)]
    pub etcd_backend_batch_limit: u32,
    /// Longest time from one write to the disk to the next
    #[arg(long, default_value = "100ms")]
    pub etcd_backend_batch_interval: GoDuration,
    /// Most operations of a transaction
    #[arg(long, default_value_t = 10_000)]
    pub etcd_max_txn_ops: u32,
    /// Free megabytes from which on the data is defragmented at the start
    #[arg(long, default_value_t = 100)]
    pub etcd_experimental_bootstrap_defrag_threshold_megabytes: u32,
    /// Shorten the first election
    #[arg(long, default_value_t = false, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    pub etcd_initial_election_tick_advance: bool,
    /// Which metrics etcd has: basic or extensive
    #[arg(long, default_value = "basic")]
    pub etcd_metrics: String,
    /// URLs of an etcd that is there, for --etcd-embed=false
    #[arg(long, value_delimiter = ',')]
    pub etcd_client_endpoints: Vec<String>,
    /// User of that etcd
    #[arg(long, default_value = "")]
    pub etcd_client_username: String,
    /// Password of that user
    #[arg(long, env, hide_env_values = true, default_value = "")]
    pub etcd_client_password: String,
    /// PEM file of the CA of that etcd, for https URLs
    #[arg(long)]
    pub etcd_client_ca_file: Option<PathBuf>,
    /// PEM file of the certificate that this replica shows to that etcd
    #[arg(long)]
    pub etcd_client_cert_file: Option<PathBuf>,
    /// PEM file of the certificate's key
    #[arg(long)]
    pub etcd_client_key_file: Option<PathBuf>,
}

/// Where the process runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Mode {
    /// On a machine.
    Standalone,
    /// In a pod: gRPC is served with mTLS, and root is refused.
    Kubernetes,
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

    /// Checks what clap can't see: which flags fit together. The texts are those of Dapr.
    ///
    /// # Errors
    /// Names the flags that do not.
    pub fn check(&self) -> Result<()> {
        ensure!(
            self.kubeconfig.is_none() || self.is_in_kubernetes(),
            "--kubeconfig is only valid with --mode=kubernetes"
        );
        self.etcd.check()
    }

    /// Whether the process runs in a pod.
    pub fn is_in_kubernetes(&self) -> bool {
        self.mode == Mode::Kubernetes
    }

    /// The namespace of the control plane.
    pub fn namespace() -> String {
        let namespace = env::var("NAMESPACE").ok();
        let namespace = namespace.filter(|namespace| !namespace.is_empty());
        namespace.unwrap_or_else(|| "default".to_owned())
    }

    /// Where sentry is.
    pub fn sentry_address(&self) -> String {
        let default = || format!("dapr-sentry.{}.svc:443", Self::namespace());
        self.sentry_address.clone().unwrap_or_else(default)
    }

    /// Where the certificate for etcd is written.
    pub fn identity_directory(&self) -> PathBuf {
        let default = || env::temp_dir().join("secrets/dapr.io/tls");
        self.identity_directory_write
            .clone()
            .unwrap_or_else(default)
    }
}

// === impl EtcdFlags ===

impl EtcdFlags {
    /// Whether each replica starts an etcd, which are members of one cluster.
    pub(crate) fn has_members(&self) -> bool {
        self.etcd_embed && !self.etcd_in_process
    }

    fn check(&self) -> Result<()> {
        ensure!(
            !self.etcd_in_process || self.etcd_embed && self.etcd_initial_cluster.len() == 1,
            "--etcd-in-process is for a scheduler that is alone: without --etcd-embed=false, and \
             with one entry in --etcd-initial-cluster"
        );
        let has_endpoints = self.etcd_client_endpoints.iter().any(|it| !it.is_empty());
        if !self.etcd_embed {
            ensure!(
                has_endpoints,
                "must specify --etcd-client-endpoints when not using embedded etcd"
            );
            return Ok(());
        }
        for (is_given, flag) in [
            (has_endpoints, "endpoints"),
            (!self.etcd_client_username.is_empty(), "username"),
            (!self.etcd_client_password.is_empty(), "password"),
        ] {
            ensure!(
                !is_given,
                "cannot use --etcd-client-{flag} with --etcd-embed"
            );
        }
        Ok(())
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
    fn has_the_defaults_of_dapr() {
        let flags = flags(&[]).unwrap();
        flags.check().unwrap();
        assert_eq!((flags.port, flags.workers), (50006, 2048));
        assert_eq!(flags.id, "dapr-scheduler-server-0");
        assert_eq!(flags.process().metrics_port, 9090);
        let etcd = flags.etcd;
        assert!(etcd.etcd_embed && !etcd.etcd_initial_election_tick_advance);
        assert_eq!(
            etcd.etcd_space_quota.units(),
            Some(9_200_000_000_000_000_000)
        );
        let cluster = ["dapr-scheduler-server-0=http://localhost:2380"];
        assert_eq!(etcd.etcd_initial_cluster, cluster);
    }

    /// The chart sets this variable from a Secret.
    #[test]
    fn the_etcd_password_can_come_from_the_environment() {
        let command = <Flags as clap::CommandFactory>::command();
        let mut arguments = command.get_arguments();
        let password = arguments.find(|argument| argument.get_id() == "etcd_client_password");
        assert_eq!(password.unwrap().get_env().unwrap(), "ETCD_CLIENT_PASSWORD");
    }

    /// The texts are read by Dapr's integration suite.
    #[rstest]
    #[case(&["--etcd-client-endpoints=x"], "cannot use --etcd-client-endpoints with --etcd-embed")]
    #[case(&["--etcd-client-username=x"], "cannot use --etcd-client-username with --etcd-embed")]
    #[case(&["--etcd-client-password=x"], "cannot use --etcd-client-password with --etcd-embed")]
    #[case(&["--etcd-embed=false"],
        "must specify --etcd-client-endpoints when not using embedded etcd")]
    #[case(&["--kubeconfig=x"], "--kubeconfig is only valid with --mode=kubernetes")]
    fn refuses_flags_that_do_not_fit(#[case] args: &[&str], #[case] text: &str) {
        let error = flags(args).unwrap().check().unwrap_err();
        assert_eq!(error.to_string(), text);
    }

    #[rstest]
    #[case(&["--nonsense"])]
    #[case(&["--etcd-space-quota=much"])]
    #[case(&["--etcd-backend-batch-interval=soon"])]
    fn refuses_what_it_cannot_read(#[case] args: &[&str]) {
        assert_eq!(flags(args).unwrap_err().exit_code(), 2);
    }
}
