//! Trust anchors (root certificates) that are reloaded when their file changes. The file is mounted
//! from a `ConfigMap`. Until the file is usable, the trust anchors can be read directly from that
//! `ConfigMap`.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};
use rustls::RootCertStore;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use trilby_identity_core::{BundleError, TrustBundle};
use trilby_runtime::{Process, chain};

/// Interval between reads of the trust anchors file.
///
/// The file is polled because a watch on it would miss updates. The kubelet updates a mounted file
/// by swapping a symlink two directories up. Polling catches every change and reads only 2 KB per
/// second.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Name of the `ConfigMap` in which sentry publishes the trust anchors.
const CONFIG_MAP: &str = "dapr-trust-bundle";

/// Timeout for reading the trust bundle `ConfigMap` from the API server.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The current root certificates of the trust domain. Clones share the same state.
#[derive(Clone, Debug)]
pub struct TrustAnchors {
    path: Option<PathBuf>,
    config_maps: Option<Arc<Api<ConfigMap>>>,
    current: Arc<watch::Sender<Option<Anchors>>>,
}

#[derive(Clone, Debug)]
struct Anchors {
    bundle: Arc<TrustBundle>,
    roots: Arc<RootCertStore>,
}

/// An error from loading the trust anchors.
#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error("failed to read the trust anchors file")]
    File(#[from] std::io::Error),
    #[error("failed to parse the trust anchors file")]
    Bundle(#[from] BundleError),
    #[error("failed to use a trust anchor as a root certificate")]
    Root(#[from] rustls::Error),
}

// === impl TrustAnchors ===

impl TrustAnchors {
    /// Creates trust anchors that track a PEM file. The file is read only while [`run`](Self::run)
    /// is running, and does not need to exist yet.
    pub fn follow(path: impl AsRef<Path>) -> Self {
        Self {
            path: Some(path.as_ref().to_owned()),
            config_maps: None,
            current: Arc::default(),
        }
    }

    /// Adds a fallback source: sentry's `ConfigMap` in `namespace`. The fallback is used only until
    /// the first trust anchors are loaded.
    ///
    /// The trust anchors file is mounted from that `ConfigMap`. After sentry publishes the
    /// `ConfigMap`, the kubelet may take more than a minute to update the file. The file name is
    /// used as the `ConfigMap` key.
    #[must_use]
    pub fn or_config_map(mut self, client: Client, namespace: &str) -> Self {
        self.config_maps = Some(Arc::new(Api::namespaced(client, namespace)));
        self
    }

    /// Creates trust anchors that never change.
    ///
    /// # Errors
    /// Fails if rustls cannot use one of the certificates as a root.
    pub fn fixed(bundle: TrustBundle) -> Result<Self, rustls::Error> {
        let current = watch::Sender::new(Some(Anchors::new(bundle)?));
        Ok(Self {
            path: None,
            config_maps: None,
            current: Arc::new(current),
        })
    }

    /// Spawns [`run`](Self::run) as a task of `process`.
    pub fn spawn(&self, process: &Process) {
        let anchors = self.clone();
        let stopping = process.stopping();
        let task = async move { anchors.run(stopping).await };
        process.spawn_until_stopping("trust-anchors", task);
    }

    /// Reloads the file on every change until `stopping` is canceled. If the file cannot be read or
    /// parsed, the error is logged once and the previous trust anchors stay in use.
    pub async fn run(self, stopping: CancellationToken) {
        stopping.run_until_cancelled(self.poll()).await;
    }

    async fn poll(&self) -> ! {
        let Some(path) = &self.path else {
            std::future::pending::<!>().await
        };
        let mut last = None;
        loop {
            let read = trilby_runtime::monitored(trilby_files::read_pem(path)).await;
            let seen = read.as_ref().map_err(std::io::Error::kind).cloned();
            if last.as_ref() != Some(&seen) {
                last = Some(seen);
                self.load(&path.display().to_string(), read.map_err(ReadError::from));
            }
            if self.current.borrow().is_none()
                && let Some(text) = self.published(path).await
            {
                self.load("ConfigMap dapr-trust-bundle", Ok(text.into_bytes()));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Fetches the trust anchors from sentry's `ConfigMap`. Returns `None` if the fallback is not
    /// configured, the request fails, or sentry has not published the trust anchors yet.
    async fn published(&self, path: &Path) -> Option<String> {
        let request = timeout(READ_TIMEOUT, self.config_maps.as_ref()?.get(CONFIG_MAP));
        let Ok(response) = request.await else {
            tracing::debug!(error = "timed out", "failed to read ConfigMap {CONFIG_MAP}");
            return None;
        };
        match response {
            Ok(found) => {
                let text = found.data?.remove(path.file_name()?.to_str()?);
                text.filter(|text| !text.is_empty())
            }
            Err(error) => {
                tracing::debug!(%error, "failed to read ConfigMap {CONFIG_MAP}");
                None
            }
        }
    }

    fn load(&self, source: &str, read: Result<Vec<u8>, ReadError>) {
        let anchors = read
            .and_then(|bytes| Ok(TrustBundle::from_pem(bytes)?))
            .and_then(|bundle| Ok(Anchors::new(bundle)?));
        match anchors {
            Ok(anchors) => {
                tracing::info!(source, roots = anchors.roots.len(), "trust anchors loaded");
                self.current.send_replace(Some(anchors));
            }
            Err(error) => {
                let error = chain(&error);
                tracing::warn!(error, source, "waiting for usable trust anchors");
            }
        }
    }

    /// Returns the current trust bundle, or `None` if none has been loaded yet.
    pub fn current(&self) -> Option<Arc<TrustBundle>> {
        self.current
            .borrow()
            .as_ref()
            .map(|anchors| anchors.bundle.clone())
    }

    /// Waits until trust anchors are loaded, and returns the bundle.
    pub async fn ready(&self) -> Arc<TrustBundle> {
        let mut changes = self.current.subscribe();
        // The channel cannot close here, because `self` owns the sender.
        let ready = changes.wait_for(Option::is_some).await;
        match ready
            .ok()
            .and_then(|anchors| anchors.as_ref().map(|anchors| anchors.bundle.clone()))
        {
            Some(bundle) => bundle,
            None => std::future::pending().await,
        }
    }

    /// Waits until the trust bundle differs from `seen`, and returns the new bundle.
    pub async fn changed(&self, seen: &Arc<TrustBundle>) -> Arc<TrustBundle> {
        let mut changes = self.current.subscribe();
        let differs = |anchors: &Option<Anchors>| {
            anchors
                .as_ref()
                .is_some_and(|anchors| anchors.bundle != *seen)
        };
        let _ = changes.wait_for(differs).await;
        self.ready().await
    }

    pub(crate) fn roots(&self) -> Option<Arc<RootCertStore>> {
        self.current
            .borrow()
            .as_ref()
            .map(|anchors| anchors.roots.clone())
    }
}

// === impl Anchors ===

impl Anchors {
    fn new(bundle: TrustBundle) -> Result<Self, rustls::Error> {
        let mut roots = RootCertStore::empty();
        for certificate in bundle.certificates() {
            roots.add(certificate.clone())?;
        }
        Ok(Self {
            bundle: Arc::new(bundle),
            roots: Arc::new(roots),
        })
    }
}
