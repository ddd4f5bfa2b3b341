//! The flags that configure etcd and the in-process store.

use std::{env, path::PathBuf};

use anyhow::{Result, ensure};
use clap::{ArgAction, Args};
use trilby_config::{GoDuration, Quantity, args::boolean};

/// Flags for the job store: an embedded etcd per replica, an in-process store or an external etcd.
#[derive(Args, Clone, Debug)]
pub(crate) struct EtcdFlags {
    /// Run an embedded etcd member with each replica
    #[arg(long, default_value_t = true, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    pub(crate) etcd_embed: bool,
    /// Store jobs in the scheduler process instead of etcd; supports only a single replica
    #[arg(long)]
    pub(crate) etcd_in_process: bool,
    /// Migrate jobs from this directory to etcd; set it to the former --etcd-data-dir of a
    /// scheduler that ran with --etcd-in-process
    #[arg(long)]
    pub(crate) etcd_migrate_from: Option<PathBuf>,
    /// Members of the etcd cluster, as a comma-separated list of id=scheme://host:port
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "dapr-scheduler-server-0=http://localhost:2380"
    )]
    pub(crate) etcd_initial_cluster: Vec<String>,
    /// Add and remove etcd members to match the replica count of this StatefulSet (kubernetes mode
    /// only)
    #[arg(long, value_name = "NAME")]
    pub(crate) etcd_stateful_set: Option<String>,
    /// Directory in which to store job data
    #[arg(long, default_value = "./data")]
    pub(crate) etcd_data_dir: PathBuf,
    /// Port for etcd's client API
    #[arg(long, default_value_t = 2379)]
    pub(crate) etcd_client_port: u16,
    /// Address for etcd's client API to listen on
    #[arg(long, default_value = "localhost")]
    pub(crate) etcd_client_listen_address: String,
    /// Serve etcd's client API on this Unix socket instead of a TCP port; the socket's directory
    /// must have mode 0700
    #[arg(long, value_name = "FILE", value_parser = crate::socket::parse)]
    pub(crate) etcd_client_socket: Option<PathBuf>,
    /// Maximum size of the store, in bytes (for example 2Gi)
    #[arg(long, default_value = "9.2E")]
    pub(crate) etcd_space_quota: Quantity,
    /// Auto-compaction mode of etcd: revision or periodic
    #[arg(long, default_value = "revision")]
    pub(crate) etcd_compaction_mode: String,
    /// History that etcd keeps when it compacts: a number of revisions, or a duration in periodic
    /// mode
    #[arg(long, default_value = "10000")]
    pub(crate) etcd_compaction_retention: String,
    /// Number of committed transactions between etcd snapshots
    #[arg(long, default_value_t = 1_000)]
    pub(crate) etcd_snapshot_count: u64,
    /// Maximum number of etcd snapshot files to keep; 0 for unlimited
    #[arg(long, default_value_t = 10)]
    pub(crate) etcd_max_snapshots: u32,
    /// Maximum number of etcd write-ahead log files to keep; 0 for unlimited
    #[arg(long, default_value_t = 5)]
    pub(crate) etcd_max_wals: u32,
    /// Maximum number of operations that etcd batches before committing them to disk
    #[arg(long, default_value_t = 10_000)]
    pub(crate) etcd_backend_batch_limit: u32,
    /// Maximum time that etcd batches operations before committing them to disk
    #[arg(long, default_value = "100ms")]
    pub(crate) etcd_backend_batch_interval: GoDuration,
    /// Maximum number of operations in one etcd transaction
    #[arg(long, default_value_t = 10_000)]
    pub(crate) etcd_max_txn_ops: u32,
    /// Defragment etcd at startup if that frees at least this many megabytes
    #[arg(long, default_value_t = 100)]
    pub(crate) etcd_experimental_bootstrap_defrag_threshold_megabytes: u32,
    /// Advance etcd's election timer at startup to speed up the first leader election
    #[arg(long, default_value_t = false, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    pub(crate) etcd_initial_election_tick_advance: bool,
    /// Detail level of etcd's metrics: basic or extensive
    #[arg(long, default_value = "basic")]
    pub(crate) etcd_metrics: String,
    /// Comma-separated URLs of an external etcd cluster; requires --etcd-embed=false
    #[arg(long, value_delimiter = ',')]
    pub(crate) etcd_client_endpoints: Vec<String>,
    /// Username for the external etcd
    #[arg(long, default_value = "")]
    pub(crate) etcd_client_username: String,
    /// Password for the external etcd
    #[arg(long, env, hide_env_values = true, default_value = "")]
    pub(crate) etcd_client_password: String,
    /// Path to the CA certificate (PEM) of the external etcd; required for https endpoints
    #[arg(long)]
    pub(crate) etcd_client_ca_file: Option<PathBuf>,
    /// Path to the client certificate (PEM) to present to the external etcd
    #[arg(long)]
    pub(crate) etcd_client_cert_file: Option<PathBuf>,
    /// Path to the private key (PEM) for --etcd-client-cert-file
    #[arg(long)]
    pub(crate) etcd_client_key_file: Option<PathBuf>,
    /// Directory in which to write the certificate that etcd members use for mTLS with each other
    #[arg(long, hide = true)]
    identity_directory_write: Option<PathBuf>,
}

/// The etcd flags, together with the settings of the replica that affect its etcd member.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) flags: EtcdFlags,
    /// The ID of this replica, which is also the name of its member.
    pub(crate) id: String,
    /// The gRPC port, which is the same on all replicas.
    pub(crate) port: u16,
    /// The namespace of the control plane.
    pub(crate) namespace: String,
    pub(crate) is_in_kubernetes: bool,
    pub(crate) has_tenant_limits: bool,
}

// === impl EtcdFlags ===

impl EtcdFlags {
    /// Returns true if each replica runs a member of an embedded etcd cluster.
    pub(crate) fn has_members(&self) -> bool {
        self.etcd_embed && !self.etcd_in_process
    }

    /// Returns the quota of an embedded etcd, in bytes. As in Dapr, zero or a value that overflows
    /// etcd's integer type selects etcd's default (`DefaultQuotaBytes`), and a negative value
    /// disables the quota.
    pub(crate) fn quota(&self) -> u64 {
        const DEFAULT: u64 = 2 * 1024 * 1024 * 1024;
        match self.etcd_space_quota.units() {
            None | Some(0) => DEFAULT,
            Some(quota) => quota.try_into().unwrap_or(u64::MAX),
        }
    }

    /// Returns the directory in which etcd's peer certificate is written.
    pub(crate) fn identity_directory(&self) -> PathBuf {
        let default = || env::temp_dir().join("secrets/dapr.io/tls");
        self.identity_directory_write
            .clone()
            .unwrap_or_else(default)
    }

    pub(crate) fn check(&self) -> Result<()> {
        ensure!(
            !self.etcd_in_process || self.etcd_embed && self.etcd_initial_cluster.len() == 1,
            "--etcd-in-process supports only a single replica: it requires exactly one entry in \
             --etcd-initial-cluster and cannot be used with --etcd-embed=false"
        );
        let has_endpoints = self
            .etcd_client_endpoints
            .iter()
            .any(|endpoint| !endpoint.is_empty());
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
#[derive(clap::Parser)]
struct CommandLine {
    #[command(flatten)]
    etcd: EtcdFlags,
}

#[cfg(test)]
impl EtcdFlags {
    pub(crate) fn parse(args: &[&str]) -> Result<Self, clap::Error> {
        let args = ["scheduler"].iter().chain(args).map(Into::into);
        trilby_config::args::parse_from(args).map(|CommandLine { etcd }| etcd)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[test]
    fn defaults_match_dapr() {
        let etcd = EtcdFlags::parse(&[]).unwrap();
        assert!(etcd.etcd_embed && !etcd.etcd_initial_election_tick_advance);
        assert_eq!(
            etcd.etcd_space_quota.units(),
            Some(9_200_000_000_000_000_000)
        );
        let cluster = ["dapr-scheduler-server-0=http://localhost:2380"];
        assert_eq!(etcd.etcd_initial_cluster, cluster);
    }

    /// Checks that the etcd password can be set through `ETCD_CLIENT_PASSWORD`. The Helm chart sets
    /// this variable from a Secret.
    #[test]
    fn the_etcd_password_can_come_from_the_environment() {
        let command = <CommandLine as clap::CommandFactory>::command();
        let mut arguments = command.get_arguments();
        let password = arguments.find(|argument| argument.get_id() == "etcd_client_password");
        assert_eq!(password.unwrap().get_env().unwrap(), "ETCD_CLIENT_PASSWORD");
    }

    /// Checks the error messages for conflicting flags. Dapr's integration suite expects these
    /// messages.
    #[rstest]
    #[case(&["--etcd-client-endpoints=x"], "cannot use --etcd-client-endpoints with --etcd-embed")]
    #[case(&["--etcd-client-username=x"], "cannot use --etcd-client-username with --etcd-embed")]
    #[case(&["--etcd-client-password=x"], "cannot use --etcd-client-password with --etcd-embed")]
    #[case(&["--etcd-embed=false"],
        "must specify --etcd-client-endpoints when not using embedded etcd")]
    fn rejects_conflicting_flags(#[case] args: &[&str], #[case] text: &str) {
        let error = EtcdFlags::parse(args).unwrap().check().unwrap_err();
        assert_eq!(error.to_string(), text);
    }
}
