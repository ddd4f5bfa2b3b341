//! The flags that every service has.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use trilby_config::GoDuration;

/// The longest shutdown delay that leaves time for the drain.
const MAX_SHUTDOWN_DELAY: Duration = Duration::from_secs(15);

/// Logs, health and metrics, as every binary of Dapr's control plane takes them.
#[derive(Args, Clone, Debug)]
#[group(skip)] // Else clap takes it for the group of a service's own `Flags`.
pub struct Flags {
    /// Least severe level to log: debug, info, warn, error or fatal
    #[arg(long, default_value = "info")]
    pub log_level: String,
    /// Log JSON instead of text
    #[arg(long)]
    pub log_as_json: bool,
    /// Append logs to this file instead of writing them to stdout
    #[arg(long)]
    pub log_file: Option<PathBuf>,
    /// Where logs go: a comma list of stdout, stderr and files; stdout if neither this nor
    /// --log-file is set
    #[arg(long, default_value = "")]
    pub log_outputs: String,
    /// Size in MB at which a log file is moved aside; 0 for never; when empty 100 if another limit
    /// is set
    #[arg(long, default_value = "")]
    pub log_file_max_size: String,
    /// How many log files that were moved aside are kept; 0 for all
    #[arg(long, default_value = "")]
    pub log_file_max_backups: String,
    /// For how many days log files that were moved aside are kept; 0 for ever
    #[arg(long, default_value = "")]
    pub log_file_max_age: String,
    /// What becomes of log files that were moved aside: none or gzip
    #[arg(long, default_value = "")]
    pub log_file_compression: String,
    /// Time in log lines, as a layout of Go's time package; RFC 3339 with nanoseconds when empty
    #[arg(long, default_value = "")]
    pub log_timestamp_format: String,
    /// Serve Prometheus metrics
    #[arg(long, default_value_t = true)]
    pub enable_metrics: bool,
    /// Port of the metrics server
    #[arg(long, default_value_t = 9090)]
    pub metrics_port: u16,
    /// Address of the metrics server
    #[arg(long, default_value = "")]
    pub metrics_listen_address: String,
    /// Port of the health server
    #[arg(long, default_value_t = 8080)]
    pub healthz_port: u16,
    /// Address of the health server; all when empty
    #[arg(long, default_value = "")]
    pub healthz_listen_address: String,
    /// How long to go on after SIGTERM, not ready, until Kubernetes sends new connections elsewhere; at
    /// most 15s
    #[arg(long, default_value = "0s")]
    pub shutdown_delay_duration: GoDuration,
}

// === impl Flags ===

impl Flags {
    /// How long the process goes on after it was asked to stop; at most 15 s.
    pub fn shutdown_delay(&self) -> Duration {
        let delay = self.shutdown_delay_duration.as_std().unwrap_or_default();
        delay.min(MAX_SHUTDOWN_DELAY)
    }

    /// Those of a service that a person runs for themselves: it logs what goes wrong, and others can't
    /// ask it for anything.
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
