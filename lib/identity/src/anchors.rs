//! Trust anchors that follow their file, and the `ConfigMap` behind it until there are any.

use std::{
    convert::Infallible,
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

/// How often the file is read again. A kubelet replaces a mounted file by swapping a link two
/// folders up, which a watch of the file itself misses; reading 2 KB a second misses nothing.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The `ConfigMap` in which sentry publishes the roots.
const CONFIG_MAP: &str = "dapr-trust-bundle";

/// How long the API server may take to give it.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// The roots of the trust domain, as they are now. Clones see the same.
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

/// Why the anchors could not be read.
#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error("the trust anchors file could not be read")]
    File(#[from] std::io::Error),
    #[error("the trust anchors file could not be used")]
    Bundle(#[from] BundleError),
    #[error("a trust anchor could not be used")]
    Root(#[from] rustls::Error),
}

// === impl TrustAnchors ===

impl TrustAnchors {
    /// Anchors that follow a PEM file, once [`run`](Self::run) runs. The file may come later.
    pub fn follow(path: impl AsRef<Path>) -> Self {
        Self {
            path: Some(path.as_ref().to_owned()),
            config_maps: None,
            current: Arc::default(),
        }
    }

    /// Also asks for the `ConfigMap` of sentry in this namespace, until there are any anchors. The
    /// file is a volume of it, but a kubelet may take more than a minute to bring what sentry has
    /// just published. The key is the file's name.
    #[must_use]
    pub fn or_config_map(mut self, client: Client, namespace: &str) -> Self {
        self.config_maps = Some(Arc::new(Api::namespaced(client, namespace)));
        self
    }

    /// Anchors that stay as they are.
    ///
    /// # Errors
    /// If rustls can't use one of the certificates as a root.
    pub fn fixed(bundle: TrustBundle) -> Result<Self, rustls::Error> {
        let current = watch::Sender::new(Some(Anchors::new(bundle)?));
        Ok(Self {
            path: None,
            config_maps: None,
            current: Arc::new(current),
        })
    }

    /// Follows the file in a task of `process`, as [`run`](Self::run) does.
    pub fn spawn(&self, process: &Process) {
        let (anchors, stopping) = (self.clone(), process.stopping());
        let task = async move { anchors.run(stopping).await };
        process.spawn_until_stopping("trust-anchors", task);
    }

    /// Follows the file until `stopping`. A file that can't be read or parsed is reported once
    /// and changes nothing; the anchors from before go on.
    pub async fn run(self, stopping: CancellationToken) {
        stopping.run_until_cancelled(self.poll()).await;
    }

    async fn poll(&self) -> Infallible {
        let Some(path) = &self.path else {
            return std::future::pending().await;
        };
        let mut last = None;
        loop {
            let read = trilby_runtime::monitored(tokio::fs::read(path)).await;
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

    /// What sentry has published, if it has and may be asked for.
    async fn published(&self, path: &Path) -> Option<String> {
        let asked = timeout(READ_TIMEOUT, self.config_maps.as_ref()?.get(CONFIG_MAP));
        match asked.await.ok()? {
            Ok(found) => {
                let text = found.data?.remove(path.file_name()?.to_str()?);
                text.filter(|text| !text.is_empty())
            }
            Err(error) => {
                tracing::debug!(%error, "the ConfigMap {CONFIG_MAP} could not be read");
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

    /// The bundle, or nothing before the file was first read.
    pub fn current(&self) -> Option<Arc<TrustBundle>> {
        self.current
            .borrow()
            .as_ref()
            .map(|anchors| anchors.bundle.clone())
    }

    /// Waits until there are anchors.
    pub async fn ready(&self) -> Arc<TrustBundle> {
        let mut changes = self.current.subscribe();
        // The sender lives as long as self, so that the channel can't close here.
        let ready = changes.wait_for(Option::is_some).await;
        match ready
            .ok()
            .and_then(|anchors| anchors.as_ref().map(|a| a.bundle.clone()))
        {
            Some(bundle) => bundle,
            None => std::future::pending().await,
        }
    }

    /// Waits for the next change after `seen`, and gives the new bundle.
    pub async fn changed(&self, seen: &Arc<TrustBundle>) -> Arc<TrustBundle> {
        let mut changes = self.current.subscribe();
        let other = |anchors: &Option<Anchors>| {
            anchors
                .as_ref()
                .is_some_and(|anchors| anchors.bundle != *seen)
        };
        let _ = changes.wait_for(other).await;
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
