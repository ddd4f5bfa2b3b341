//! Command-line flags of the backup service.

use std::{num::NonZeroUsize, path::PathBuf, time::Duration};

use anyhow::{Context, Result};
use clap::Parser;
use trilby_config::GoDuration;
use trilby_identity_core::TrustDomain;

use crate::admin;

/// Minimum interval between backups. The name of a backup has a resolution of one second.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Back up the scheduler's jobs to a directory at regular intervals (Kubernetes only)
#[derive(Parser, Clone, Debug)]
#[command(name = "scheduler backups", version)]
// The flattened `trilby_runtime::Flags` would create a second argument group with this name.
#[group(skip)]
pub struct Flags {
    /// Directory in which to store the backups
    #[arg(long)]
    pub(super) directory: PathBuf,
    /// Time from the start of one backup to the start of the next
    #[arg(long, default_value = "1h", value_parser = interval)]
    pub(super) interval: Duration,
    /// Number of backups to keep
    #[arg(long, default_value = "24")]
    pub(super) keep: NonZeroUsize,
    /// Address (host:port) of the scheduler, which must run with --serve-backups
    #[arg(long)]
    pub(super) scheduler_address: String,
    /// Port on 127.0.0.1 at which `trilby scheduler` can list and download the backups, without
    /// authentication
    #[arg(long, default_value_t = admin::PORT)]
    pub(super) admin_port: u16,
    /// Address (host:port) of the sentry service
    #[arg(long)]
    pub(super) sentry_address: String,
    /// Trust domain of the control plane
    #[arg(long)]
    pub(super) trust_domain: TrustDomain,
    /// Path to the trust anchors PEM file; reloaded when it changes
    #[arg(long)]
    pub(super) trust_anchors_file: PathBuf,
    /// Logging, health check and metrics settings
    #[command(flatten)]
    pub(super) process: trilby_runtime::Flags,
}

fn interval(text: &str) -> Result<Duration> {
    let interval = text.parse::<GoDuration>()?.as_std();
    let interval = interval.filter(|interval| *interval >= MIN_INTERVAL);
    interval.context("the interval must be at least 1s")
}
