//! The flags that configure etcd and the in-process store.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::{ArgAction, Args};
use trilby_config::{GoDuration, Quantity, args::boolean};

/// Flags for the job store: an embedded etcd per replica, an in-process store or an external etcd.
#[derive(Args, Clone, Debug)]
pub struct EtcdFlags {
    /// Run an embedded etcd member with each replica
    #[arg(long, default_value_t = true, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    pub etcd_embed: bool,
    /// Store jobs in the scheduler process instead of etcd; supports only a single replica
    #[arg(long)]
    pub etcd_in_process: bool,
    /// Migrate jobs from this directory to etcd; set it to the former --etcd-data-dir of a
    /// scheduler that ran with --etcd-in-process
    #[arg(long)]
    pub etcd_migrate_from: Option<PathBuf>,
    /// Members of the etcd cluster, as a comma-separated list of id=scheme://host:port
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "dapr-scheduler-server-0=http://localhost:2380"
    )]
    pub etcd_initial_cluster: Vec<String>,
    /// Add and remove etcd members to match the replica count of this StatefulSet (kubernetes mode
    /// only)
    #[arg(long, value_name = "NAME")]
    pub etcd_stateful_set: Option<String>,
    /// Directory in which to store job data
    #[arg(long, default_value = "./data")]
    pub etcd_data_dir: PathBuf,
    /// Port for etcd's client API
    #[arg(long, default_value_t = 2379)]
    pub etcd_client_port: u16,
    /// Address for etcd's client API to listen on
    #[arg(long, default_value = "localhost")]
    pub etcd_client_listen_address: String,
    /// Serve etcd's client API on this Unix socket instead of a TCP port; the socket's directory
    /// must have mode 0700
    #[arg(long, value_name = "FILE", value_parser = crate::etcd::socket::parse)]
    pub etcd_client_socket: Option<PathBuf>,
    /// Maximum size of the store, in bytes (for example 2Gi)
    #[arg(long, default_value = "9.2E")]
    pub etcd_space_quota: Quantity,
    /// Auto-compaction mode of etcd: revision or periodic
    #[arg(long, default_value = "revision")]
    pub etcd_compaction_mode: String,
    /// History that etcd keeps when it compacts: a number of revisions, or a duration in periodic
    /// mode
    #[arg(long, default_value = "10000")]
    pub etcd_compaction_retention: String,
    /// Number of committed transactions between etcd snapshots
    #[arg(long, default_value_t = 1_000)]
    pub etcd_snapshot_count: u64,
    /// Maximum number of etcd snapshot files to keep; 0 for unlimited
    #[arg(long, default_value_t = 10)]
    pub etcd_max_snapshots: u32,
    /// Maximum number of etcd write-ahead log files to keep; 0 for unlimited
    #[arg(long, default_value_t = 5)]
    pub etcd_max_wals: u32,
    /// Maximum number of operations that etcd batches before committing them to disk
    #[arg(long, default_value_t = 10_000)]
    pub etcd_backend_batch_limit: u32,
    /// Maximum time that etcd batches operations before committing them to disk
    #[arg(long, default_value = "100ms")]
    pub etcd_backend_batch_interval: GoDuration,
    /// Maximum number of operations in one etcd transaction
    #[arg(long, default_value_t = 10_000)]
    pub etcd_max_txn_ops: u32,
    /// Defragment etcd at startup if that frees at least this many megabytes
    #[arg(long, default_value_t = 100)]
    pub etcd_experimental_bootstrap_defrag_threshold_megabytes: u32,
    /// Advance etcd's election timer at startup to speed up the first leader election
    #[arg(long, default_value_t = false, action = ArgAction::Set, num_args = 0..=1,
          require_equals = true, default_missing_value = "true", value_parser = boolean)]
    pub etcd_initial_election_tick_advance: bool,
    /// Detail level of etcd's metrics: basic or extensive
    #[arg(long, default_value = "basic")]
    pub etcd_metrics: String,
    /// Comma-separated URLs of an external etcd cluster; requires --etcd-embed=false
    #[arg(long, value_delimiter = ',')]
    pub etcd_client_endpoints: Vec<String>,
    /// Username for the external etcd
    #[arg(long, default_value = "")]
    pub etcd_client_username: String,
    /// Password for the external etcd
    #[arg(long, env, hide_env_values = true, default_value = "")]
    pub etcd_client_password: String,
    /// Path to the CA certificate (PEM) of the external etcd; required for https endpoints
    #[arg(long)]
    pub etcd_client_ca_file: Option<PathBuf>,
    /// Path to the client certificate (PEM) to present to the external etcd
    #[arg(long)]
    pub etcd_client_cert_file: Option<PathBuf>,
    /// Path to the private key (PEM) for --etcd-client-cert-file
    #[arg(long)]
    pub etcd_client_key_file: Option<PathBuf>,
}

// === impl EtcdFlags ===

impl EtcdFlags {
    /// Returns true if each replica runs a member of an embedded etcd cluster.
    pub(crate) fn has_members(&self) -> bool {
        self.etcd_embed && !self.etcd_in_process
    }

    pub(super) fn check(&self) -> Result<()> {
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
