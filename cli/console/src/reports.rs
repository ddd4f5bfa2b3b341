//! Exchanges reports between the consoles of several clusters. Each console pushes its own report.
//! The receiving console never pulls reports, so it needs no access to the other clusters.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{Request, StatusCode};
use parking_lot::RwLock;
use tokio::fs;
use tokio::time::{sleep, timeout};
use trilby_console_core::ClusterReport;
use trilby_runtime::{BoxError, chain};

use crate::cluster::Cluster;
use crate::credentials;

/// Minimum interval between two reports.
const INTERVAL: Duration = Duration::from_mins(1);
const TIMEOUT: Duration = Duration::from_secs(20);
/// Interval at which the token directory is reloaded.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum length of a token, in bytes. Unauthenticated clients could guess a short token.
const MIN_TOKEN_LEN: usize = 16;

/// Sends reports about this cluster to another console.
#[derive(Debug)]
pub struct Reporter {
    /// URL of the receiving console's login listener, such as `https://tools.example.com/dapr`.
    pub url: String,
    /// Directory with a `token` file, and a `ca.crt` file if the receiving console uses a private
    /// CA. Both files are read again for each report.
    pub credentials: PathBuf,
}

/// The tokens of the clusters that can report to this console, by cluster name.
#[derive(Clone, Default)]
pub(crate) struct Tokens(Arc<RwLock<BTreeMap<String, String>>>);

// === impl Reporter ===

impl Reporter {
    /// Sends reports until the task is canceled. While the cluster state is stale, no report is
    /// sent. The receiving console then shows the cluster as not reporting.
    pub(crate) async fn run(self, cluster: Arc<Cluster>) {
        let mut changes = cluster.changes();
        while changes.changed().await.is_ok() {
            let Some(report) = cluster.current_report() else {
                continue;
            };
            let sent = timeout(TIMEOUT, self.send(&report)).await;
            if let Err(error) = sent.unwrap_or_else(|_| Err("request timed out".into())) {
                tracing::warn!(
                    url = self.url,
                    error = chain(&*error),
                    "failed to send cluster report"
                );
            }
            sleep(INTERVAL).await;
        }
    }

    async fn send(&self, report: &ClusterReport) -> Result<(), BoxError> {
        let token = credentials::require(&self.credentials, "token").await?;
        let client = credentials::client(&self.credentials).await?;
        let request = Request::post(format!("{}/reports", self.url.trim_end_matches('/')))
            .header(AUTHORIZATION, format!("Bearer {token}"))
            .header(CONTENT_TYPE, "application/json")
            .body(serde_json::to_vec(report)?.into())?;
        match client.request(request).await?.status() {
            StatusCode::NO_CONTENT => Ok(()),
            StatusCode::UNAUTHORIZED => Err("the receiving console rejected the token".into()),
            status => Err(format!("the receiving console responded with status {status}").into()),
        }
    }
}

// === impl Tokens ===

impl Tokens {
    /// Returns the name of the cluster that `token` belongs to.
    pub(crate) fn cluster(&self, token: &str) -> Option<String> {
        let is_equal =
            |known: &str| verify_slices_are_equal(known.as_bytes(), token.as_bytes()).is_ok();
        let tokens = self.0.read();
        tokens
            .iter()
            .find(|(_, known)| is_equal(known))
            .map(|(cluster, _)| cluster.clone())
    }

    /// Periodically reloads the tokens from `folder`, which has one file per cluster.
    pub(crate) async fn follow(self, folder: PathBuf, cluster: Arc<Cluster>) {
        loop {
            if let Err(error) = self.load(&folder, &cluster).await {
                tracing::warn!(folder = %folder.display(), %error, "failed to read report tokens");
            }
            sleep(RELOAD_INTERVAL).await;
        }
    }

    pub(crate) async fn load(&self, folder: &Path, cluster: &Cluster) -> std::io::Result<()> {
        let mut files = fs::read_dir(folder).await?;
        let mut tokens = BTreeMap::new();
        while let Some(file) = files.next_entry().await? {
            let name = file.file_name().to_string_lossy().into_owned();
            // Skip hidden entries such as `..data`, where the kubelet stores the versions of a
            // Secret.
            if !name.starts_with('.') {
                let token = fs::read(file.path()).await.unwrap_or_default();
                tokens.insert(name, String::from_utf8_lossy(&token).trim().to_owned());
            }
        }
        cluster.expect_reports(tokens.keys().cloned());
        let all: Vec<String> = tokens.values().cloned().collect();
        let is_shared = |token: &str| all.iter().filter(|other| *other == token).count() > 1;
        for (cluster, _) in tokens.extract_if(.., |_, token| {
            token.len() < MIN_TOKEN_LEN || is_shared(token)
        }) {
            tracing::warn!(
                cluster,
                "rejecting reports from cluster: its token must be unique and at least \
                 {MIN_TOKEN_LEN} characters long"
            );
        }
        *self.0.write() = tokens;
        Ok(())
    }
}
