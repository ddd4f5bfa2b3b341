//! Mutual TLS between the replicas of one instance.
//!
//! Each replica derives the same key from the token that daprd requires, which only the replicas
//! have. The key signs a root and one certificate, which is valid for clients and servers. The
//! replicas therefore need no certificate from sentry, and the token never crosses the network.

use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName},
    server::{VerifierBuilderError, WebPkiClientVerifier},
    version::TLS13,
};
use sha2::{Digest, Sha256};

use crate::daprd::DaprdToken;

const NAME: &str = "replica.trilby.dev";
/// The PKCS #8 encoding of an Ed25519 key, without its 32 bytes (RFC 8410, section 10.3).
const ED25519_PREFIX: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// The reason why TLS between replicas cannot be configured.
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
}

pub(super) fn server_name() -> ServerName<'static> {
    let unspecified = ServerName::from(std::net::Ipv4Addr::UNSPECIFIED);
    ServerName::try_from(NAME).unwrap_or(unspecified)
}

pub(super) fn configurations(token: &DaprdToken) -> Result<(ServerConfig, ClientConfig), TlsError> {
    let key = key(token);
    let (root, certificate) = certificates(&KeyPair::try_from(&key)?)?;
    let mut roots = RootCertStore::empty();
    roots.add(root)?;
    let roots = Arc::new(roots);
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
    let server = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier.build()?)
        .with_single_cert(vec![certificate.clone()], key.clone_key().into())?;
    let client = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![certificate], key.into())?;
    Ok((server, client))
}

/// The name separates the key from the token's plain digest, which the pod's annotations publish.
fn key(token: &DaprdToken) -> PrivatePkcs8KeyDer<'static> {
    let seed = Sha256::new_with_prefix(NAME).chain_update(token.as_bytes());
    [&ED25519_PREFIX[..], &seed.finalize()].concat().into()
}

fn certificates(
    key: &KeyPair,
) -> Result<(CertificateDer<'static>, CertificateDer<'static>), rcgen::Error> {
    let mut root = CertificateParams::default();
    root.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    root.distinguished_name.push(DnType::CommonName, "instance");
    let replica = CertificateParams::new([NAME.to_owned()])?;
    let replica = replica.signed_by(key, &Issuer::from_params(&root, key))?;
    Ok((root.self_signed(key)?.into(), replica.into()))
}
