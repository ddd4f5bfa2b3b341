//! The command-line flags shared by all services.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use trilby_config::GoDuration;

/// Maximum time that the process keeps serving after a shutdown signal. A longer delay would leave
/// too little time for tasks to finish.
const MAX_SHUTDOWN_DELAY: Duration = Duration::from_secs(15);

/// The logging, health and metrics flags that every Dapr control plane binary accepts.
#[derive(Args, Clone, Debug)]
#[group(skip)] // Otherwise the clap group name clashes with a service's own `Flags`.
pub struct Flags {
    /// Minimum log level: debug, info, warn, error or fatal
    #[arg(long, default_value = "info")]
    pub log_level: String,
    /// Write logs as JSON instead of text
    #[arg(long)]
    pub log_as_json: bool,
    /// Append logs to this file instead of writing them to stdout
    #[arg(long)]
    pub log_file: Option<PathBuf>,
    /// Comma-separated log destinations: stdout, stderr or file paths. Defaults to stdout unless
    /// --log-file is set
    #[arg(long, default_value = "")]
    pub log_outputs: String,
    /// Rotate a log file when it reaches this size in MB. 0 disables rotation. Defaults to 100 if
    /// another rotation flag is set
    #[arg(long, default_value = "")]
    pub log_file_max_size: String,
    /// Maximum number of rotated log files to keep. Keeps all if 0 or unset
    #[arg(long, default_value = "")]
    pub log_file_max_backups: String,
    /// Delete rotated log files after this many days. Keeps them forever if 0 or unset
    #[arg(long, default_value = "")]
    pub log_file_max_age: String,
    /// Compression for rotated log files: none (default) or gzip
    #[arg(long, default_value = "")]
    pub log_file_compression: String,
    /// Timestamp format for log lines, as a Go time layout. Defaults to RFC 3339 with nanoseconds
    #[arg(long, default_value = "")]
    pub log_timestamp_format: String,
    /// Serve Prometheus metrics
    #[arg(long, default_value_t = true)]
    pub enable_metrics: bool,
    /// Port to serve Prometheus metrics on
    #[arg(long, default_value_t = 9090)]
    pub metrics_port: u16,
    /// Address to serve Prometheus metrics on. Listens on all interfaces if empty
    #[arg(long, default_value = "")]
    pub metrics_listen_address: String,
    /// Port to serve health checks on
    #[arg(long, default_value_t = 8080)]
    pub healthz_port: u16,
    /// Address to serve health checks on. Listens on all interfaces if empty
    #[arg(long, default_value = "")]
    pub healthz_listen_address: String,
    /// How long to keep serving after SIGTERM. The process reports not ready during this time, so
    /// that Kubernetes can route new connections elsewhere. Capped at 15s
    #[arg(long, default_value = "0s")]
    pub shutdown_delay_duration: GoDuration,
}

// === impl Flags ===

impl Flags {
    /// Returns how long the process keeps serving after a shutdown signal, capped at 15 s.
    pub fn shutdown_delay(&self) -> Duration {
        let delay = self.shutdown_delay_duration.as_std().unwrap_or_default();
        delay.min(MAX_SHUTDOWN_DELAY)
    }

    /// Returns the flags for running a service on a user's own computer. With these flags, the
    /// service logs warnings and errors to stderr, serves no metrics, and binds the health port to
    /// localhost.
    pub fn personal() -> Self {
        Self {
            log_level: "warn".to_owned(),
            log_as_json: false,
            log_file: None,
            log_outputs: "stderr".to_owned(),
            log_file_max_size: String::new(),
            log_file_max_backups: String::new(),
            log_file_max_age: String::new(),
            log_file_compression: String::new(),
            log_timestamp_format: String::new(),
            enable_metrics: false,
            metrics_port: 0,
            metrics_listen_address: "localhost".to_owned(),
            healthz_port: 0,
            healthz_listen_address: "localhost".to_owned(),
            shutdown_delay_duration: GoDuration::from_secs(0),
        }
    }
}
