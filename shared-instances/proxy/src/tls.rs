//! Mutual TLS with keys that are derived from a shared secret.
//!
//! Each process that has the secret derives the same key. The key signs a root and one certificate,
//! which is valid for clients and servers, and does not expire. The processes therefore need no CA,
//! no call to sentry and no correct clock, and the secret never crosses the network.

pub(crate) mod app;
mod relay_keys;

use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    client::Resumption,
    crypto::aws_lc_rs,
    pki_types::{InvalidDnsNameError, PrivatePkcs8KeyDer, ServerName},
    server::{VerifierBuilderError, WebPkiClientVerifier},
    version::TLS13,
};
use sha2::{Digest, Sha256};
use tokio_rustls::TlsAcceptor;

pub use relay_keys::{KeysError, RelayKeys, Role};

/// The PKCS #8 encoding of an Ed25519 key, without its 32 bytes (RFC 8410, section 10.3).
const ED25519_PREFIX: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// The reason why TLS cannot be configured.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The certificates cannot be created.
    #[error(transparent)]
    Certificate(#[from] rcgen::Error),
    /// rustls rejects the certificates or the key.
    #[error(transparent)]
    Configuration(#[from] rustls::Error),
    /// rustls rejects the root certificate.
    #[error(transparent)]
    Verifier(#[from] VerifierBuilderError),
    /// rustls rejects the peer's name.
    #[error(transparent)]
    Name(#[from] InvalidDnsNameError),
}

/// The inputs from which a process derives its side of mutual TLS.
pub(crate) struct Derivation<'a> {
    /// Separates these keys from any other use of the same secret.
    pub(crate) purpose: &'static str,
    /// The secret of this process's key.
    pub(crate) own: &'a [u8],
    /// The secrets of the keys that a peer may have.
    pub(crate) trusted: &'a [&'a [u8]],
    pub(crate) own_name: &'static str,
    pub(crate) peer_name: &'static str,
}

/// The TLS configurations for both directions.
#[derive(Clone, Debug)]
pub(crate) struct MutualTls {
    server: Arc<ServerConfig>,
    pub(crate) client: ClientTls,
}

/// A client's TLS configuration, and the name that it expects the server to have.
#[derive(Clone, Debug)]
pub(crate) struct ClientTls {
    pub(crate) config: Arc<ClientConfig>,
    pub(crate) name: ServerName<'static>,
}

impl Derivation<'_> {
    pub(crate) fn derive(&self) -> Result<MutualTls, TlsError> {
        let mut roots = RootCertStore::empty();
        for secret in self.trusted {
            let key = KeyPair::try_from(&self.key(secret))?;
            roots.add(root().self_signed(&key)?.into())?;
        }
        let roots = Arc::new(roots);
        let key = self.key(self.own);
        let pair = KeyPair::try_from(&key)?;
        let leaf = CertificateParams::new([self.own_name.to_owned()])?;
        let chain = vec![leaf.signed_by(&pair, &Issuer::new(root(), &pair))?.into()];
        let provider = Arc::new(aws_lc_rs::default_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(verifier.build()?)
            .with_single_cert(chain.clone(), key.clone_key().into())?;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key.into())?;
        // Connections are pooled, so sessions would only take memory.
        server.send_tls13_tickets = 0;
        client.resumption = Resumption::disabled();
        Ok(MutualTls {
            server: server.into(),
            client: ClientTls {
                config: client.into(),
                name: self.peer_name.try_into()?,
            },
        })
    }

    fn key(&self, secret: &[u8]) -> PrivatePkcs8KeyDer<'static> {
        let seed = Sha256::new_with_prefix(self.purpose).chain_update(secret);
        [&ED25519_PREFIX[..], &seed.finalize()].concat().into()
    }
}

impl MutualTls {
    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        self.server.clone().into()
    }
}

fn root() -> CertificateParams {
    let mut root = CertificateParams::default();
    root.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    root.distinguished_name.push(DnType::CommonName, "instance");
    root
}
