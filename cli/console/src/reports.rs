//! Reports between the consoles of several clusters. They are sent and never fetched, so the console
//! that shows all clusters has no right in any other.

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

/// Between two reports.
const INTERVAL: Duration = Duration::from_mins(1);
const TIMEOUT: Duration = Duration::from_secs(20);
/// Between two readings of the tokens.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);
/// In bytes; anybody may try to guess one.
const SHORTEST_TOKEN: usize = 16;

/// Sends the reports of this cluster.
#[derive(Debug)]
pub struct Reporter {
    /// Where people log in to the other console, such as `https://tools.example.com/dapr`.
    pub url: String,
    /// A folder with the file `token`, and `ca.crt` unless the system trusts the other's certificate. Both
    /// are read for each report.
    pub credentials: PathBuf,
}

/// The tokens of the clusters that may report to this console, by cluster.
#[derive(Clone, Default)]
pub(crate) struct Tokens(Arc<RwLock<BTreeMap<String, String>>>);

// === impl Reporter ===

impl Reporter {
    /// Reports for ever, but never what may be out of date: the other console notices the silence.
    pub(crate) async fn run(self, cluster: Arc<Cluster>) {
        let mut changes = cluster.changes();
        while changes.changed().await.is_ok() {
            let Some(report) = cluster.current_report() else {
                continue;
            };
            let sent = timeout(TIMEOUT, self.send(&report)).await;
            if let Err(error) = sent.unwrap_or_else(|_| Err("no answer in time".into())) {
                tracing::warn!(
                    url = self.url,
                    error = chain(&*error),
                    "cannot send the report"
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
            StatusCode::UNAUTHORIZED => Err("that console does not know this token".into()),
            status => Err(format!("it answered {status}").into()),
        }
    }
}

// === impl Tokens ===

impl Tokens {
    /// The cluster that has this token.
    pub(crate) fn cluster(&self, token: &str) -> Option<String> {
        let is_equal = |it: &str| verify_slices_are_equal(it.as_bytes(), token.as_bytes()).is_ok();
        let tokens = self.0.read();
        tokens
            .iter()
            .find(|it| is_equal(it.1))
            .map(|it| it.0.clone())
    }

    /// Follows a folder that has a file for each cluster, with its token.
    pub(crate) async fn follow(self, folder: PathBuf, cluster: Arc<Cluster>) {
        loop {
            if let Err(error) = self.load(&folder, &cluster).await {
                tracing::warn!(folder = %folder.display(), %error, "cannot read the tokens for reports");
            }
            sleep(RELOAD_INTERVAL).await;
        }
    }

    pub(crate) async fn load(&self, folder: &Path, cluster: &Cluster) -> std::io::Result<()> {
        let (mut files, mut tokens) = (fs::read_dir(folder).await?, BTreeMap::new());
        while let Some(file) = files.next_entry().await? {
            let name = file.file_name().to_string_lossy().into_owned();
            // The kubelet keeps the versions of a Secret in `..data` and the like.
            if !name.starts_with('.') {
                let token = fs::read(file.path()).await.unwrap_or_default();
                tokens.insert(name, String::from_utf8_lossy(&token).trim().to_owned());
            }
        }
        cluster.expect_reports(tokens.keys().cloned());
        let all: Vec<String> = tokens.values().cloned().collect();
        let is_shared = |token: &str| all.iter().filter(|it| *it == token).count() > 1;
        for (cluster, _) in
            tokens.extract_if(.., |_, it| it.len() < SHORTEST_TOKEN || is_shared(it))
        {
            tracing::warn!(
                cluster,
                "reports are refused: a token must be unique and have {SHORTEST_TOKEN} characters"
            );
        }
        *self.0.write() = tokens;
        Ok(())
    }
}
