//! A server's certificate from files that people provide.

use std::{io, path::PathBuf, sync::Arc, time::Duration};

use rustls::{
    ServerConfig,
    crypto::aws_lc_rs,
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use rustls_pki_types::{
    CertificateDer, PrivateKeyDer,
    pem::{self, PemObject},
};
use tokio::{sync::watch, time::sleep};
use trilby_runtime::{FileWatch, chain};
use zeroize::Zeroizing;

/// How often the files are looked at.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Why the files make no certificate.
#[derive(Debug, thiserror::Error)]
pub enum FileCertificateError {
    /// One of them can't be read.
    #[error("read {0}")]
    Read(String, #[source] io::Error),
    /// One of them holds no certificate, or no key.
    #[error("the certificate or its key is not PEM")]
    Pem(#[from] pem::Error),
    /// They don't belong together, or are of an unknown kind.
    #[error("the certificate and its key can't be used")]
    Unusable(#[from] rustls::Error),
}

/// A server's certificate from files, reloaded when they change.
#[derive(Debug)]
pub struct FileCertificate {
    files: [PathBuf; 2],
    watch: FileWatch,
    current: Arc<Current>,
}

/// The certificate in use, looked up at each handshake.
#[derive(Debug)]
struct Current(watch::Sender<Arc<CertifiedKey>>);

// === impl FileCertificate ===

impl FileCertificate {
    /// Reads the chain, leaf first, and the leaf's key.
    ///
    /// # Errors
    /// If they can't be used.
    pub async fn read(chain: PathBuf, key: PathBuf) -> Result<Self, FileCertificateError> {
        let files = [chain, key];
        let watch = FileWatch::new(files.clone()).await;
        let current = watch::Sender::new(load(&files).await?);
        Ok(Self {
            files,
            watch,
            current: Arc::new(Current(current)),
        })
    }

    /// A server that shows it and offers the protocols of `alpn`, such as `h2`.
    ///
    /// # Errors
    /// If the crypto provider offers no TLS version.
    pub fn server(&self, alpn: &[&[u8]]) -> Result<Arc<ServerConfig>, rustls::Error> {
        let builder = ServerConfig::builder_with_provider(aws_lc_rs::default_provider().into());
        let builder = builder.with_safe_default_protocol_versions()?;
        let resolver = Arc::clone(&self.current);
        let mut config = builder.with_no_client_auth().with_cert_resolver(resolver);
        config.alpn_protocols = alpn.iter().map(|protocol| protocol.to_vec()).collect();
        Ok(Arc::new(config))
    }

    /// Takes each new certificate into use, for ever. One that can't be used is logged, and the one
    /// in use stays.
    pub async fn follow(mut self) {
        loop {
            sleep(POLL_INTERVAL).await;
            if !self.watch.changed().await {
                continue;
            }
            match load(&self.files).await {
                Ok(new) => _ = self.current.0.send_replace(new),
                Err(error) => {
                    let (error, files) = (chain(&error), &self.files);
                    tracing::error!(
                        error,
                        ?files,
                        "cannot use a new certificate; using the old one"
                    );
                }
            }
        }
    }
}

async fn load([chain, key]: &[PathBuf; 2]) -> Result<Arc<CertifiedKey>, FileCertificateError> {
    let read = async |path: &PathBuf| {
        let content = trilby_runtime::monitored(tokio::fs::read(path)).await;
        content.map_err(|error| FileCertificateError::Read(path.display().to_string(), error))
    };
    let (chain, key) = (read(chain).await?, Zeroizing::new(read(key).await?));
    let chain = CertificateDer::pem_slice_iter(&chain).collect::<Result<Vec<_>, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(&key)?;
    let certified = CertifiedKey::from_der(chain, key, &aws_lc_rs::default_provider())?;
    Ok(Arc::new(certified))
}

impl ResolvesServerCert for Current {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.0.borrow().clone())
    }
}
