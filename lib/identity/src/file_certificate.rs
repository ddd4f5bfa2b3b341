//! A server certificate loaded from user-provided files.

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

/// How often the certificate and key files are checked for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// An error from loading a certificate and its private key from files.
#[derive(Debug, thiserror::Error)]
pub enum FileCertificateError {
    /// The certificate file or the key file cannot be read.
    #[error("failed to read {0}")]
    Read(String, #[source] io::Error),
    /// A file is not valid PEM, or the key file contains no private key.
    #[error("the certificate or its private key is not valid PEM")]
    Pem(#[from] pem::Error),
    /// The certificate is missing or does not match the key, or the key type is unsupported.
    #[error("the certificate and its private key do not match or are not supported")]
    Unusable(#[from] rustls::Error),
}

/// A server certificate that is loaded from files and reloaded when they change.
#[derive(Debug)]
pub struct FileCertificate {
    files: [PathBuf; 2],
    watch: FileWatch,
    current: Arc<Current>,
}

/// The certificate that is currently in use. Each TLS handshake looks it up here.
#[derive(Debug)]
struct Current(watch::Sender<Arc<CertifiedKey>>);

// === impl FileCertificate ===

impl FileCertificate {
    /// Reads a certificate chain (leaf first) and the leaf's private key from PEM files.
    ///
    /// # Errors
    /// Fails if a file cannot be read or parsed. Also fails if the key is unsupported or does not
    /// match the certificate.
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

    /// Returns a TLS server configuration that presents this certificate and offers the `alpn`
    /// protocols, such as `h2`.
    ///
    /// # Errors
    /// Fails if the crypto provider supports none of the default TLS versions.
    pub fn server(&self, alpn: &[&[u8]]) -> Result<Arc<ServerConfig>, rustls::Error> {
        let builder = ServerConfig::builder_with_provider(aws_lc_rs::default_provider().into());
        let builder = builder.with_safe_default_protocol_versions()?;
        let resolver = Arc::clone(&self.current);
        let mut config = builder.with_no_client_auth().with_cert_resolver(resolver);
        config.alpn_protocols = alpn.iter().map(|protocol| protocol.to_vec()).collect();
        Ok(Arc::new(config))
    }

    /// Reloads the certificate whenever its files change. Never returns. If the new files are
    /// unusable, logs an error and keeps the current certificate.
    pub async fn follow(mut self) {
        loop {
            sleep(POLL_INTERVAL).await;
            if !self.watch.changed().await {
                continue;
            }
            match load(&self.files).await {
                Ok(new) => _ = self.current.0.send_replace(new),
                Err(error) => {
                    let error = chain(&error);
                    let files = &self.files;
                    tracing::error!(
                        error,
                        ?files,
                        "failed to reload certificate; keeping the previous one"
                    );
                }
            }
        }
    }
}

async fn load([chain, key]: &[PathBuf; 2]) -> Result<Arc<CertifiedKey>, FileCertificateError> {
    let read = async |path: &PathBuf| {
        let content = trilby_runtime::monitored(trilby_files::read_pem(path)).await;
        content.map_err(|error| FileCertificateError::Read(path.display().to_string(), error))
    };
    let chain = read(chain).await?;
    let key = Zeroizing::new(read(key).await?);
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
