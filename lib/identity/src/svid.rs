//! The identity of this process. An [`Svid`] holds a certificate chain and its private key. An
//! [`Identity`] is a shared handle to the current SVID.

use std::{
    fmt,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use rcgen::{
    CertificateParams, DistinguishedName, KeyPair, PKCS_ED25519, PKCS_RSA_SHA256, RsaKeySize,
};
use rustls::{crypto::aws_lc_rs::sign::any_supported_type, sign::CertifiedKey};
use rustls_pki_types::{
    CertificateDer, PrivateKeyDer,
    pem::{self, PemObject},
};
use tokio::sync::watch;
use trilby_identity_core::SpiffeId;

/// The type of private key that a process generates for its certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyKind {
    /// Ed25519, used by every Dapr process that does not serve webhooks.
    Ed25519,
    /// 2048-bit RSA, used by the two services that serve webhooks. Some managed API servers reject
    /// Ed25519 webhook certificates.
    Rsa2048,
}

/// A certificate chain and its private key. The `Debug` output omits the key.
pub struct Svid {
    certified: Arc<CertifiedKey>,
    key: PrivateKeyDer<'static>,
    spiffe_id: SpiffeId,
    not_before: SystemTime,
    not_after: SystemTime,
}

/// An error from creating an [`Svid`] or its signing request.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SvidError {
    /// The certificate chain is not valid PEM.
    #[error("failed to parse the certificate chain")]
    Chain(#[source] pem::Error),
    /// The chain contains no certificate.
    #[error("the certificate chain is empty")]
    Empty,
    /// The leaf certificate is not a valid SVID.
    #[error("the leaf certificate is not a valid SVID")]
    Leaf(#[from] trilby_identity_core::svid::SvidError),
    /// The private key is malformed or of an unsupported type.
    #[error("failed to load the private key")]
    Key(#[source] rustls::Error),
    /// Generating the private key or the signing request failed.
    #[error("failed to generate the private key or the signing request")]
    Request(#[from] rcgen::Error),
}

// === impl KeyKind ===

impl KeyKind {
    /// Generates a private key and a PEM-encoded certificate signing request. The request has no
    /// subject or SANs, because sentry sets them.
    ///
    /// Generating an RSA key takes about 100 ms of CPU time.
    ///
    /// # Errors
    /// Fails if the crypto library cannot generate the key or sign the request.
    pub(crate) fn request(self) -> Result<(PrivateKeyDer<'static>, String), SvidError> {
        let key = match self {
            Self::Ed25519 => KeyPair::generate_for(&PKCS_ED25519)?,
            Self::Rsa2048 => KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_2048)?,
        };
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        let request = params.serialize_request(&key)?.pem()?;
        Ok((PrivateKeyDer::Pkcs8(key.serialize_der().into()), request))
    }
}

// === impl Svid ===

impl Svid {
    /// Creates an SVID from a certificate chain (leaf first) and the leaf's private key.
    ///
    /// # Errors
    /// Fails if the chain is empty, the leaf is not a valid SVID, or the key cannot be used for
    /// signing.
    pub fn new(
        chain: Vec<CertificateDer<'static>>,
        key: &PrivateKeyDer<'_>,
    ) -> Result<Self, SvidError> {
        let leaf = chain.first().ok_or(SvidError::Empty)?;
        let spiffe_id = trilby_identity_core::svid::peer_id(leaf)?;
        let (not_before, not_after) = trilby_identity_core::svid::validity(leaf)?;
        let signing = any_supported_type(key).map_err(SvidError::Key)?;
        Ok(Self {
            certified: Arc::new(CertifiedKey::new(chain, signing)),
            key: key.clone_key(),
            spiffe_id,
            not_before: time(not_before),
            not_after: time(not_after),
        })
    }

    /// Creates an SVID from a PEM-encoded certificate chain (leaf first) and the leaf's private
    /// key.
    ///
    /// # Errors
    /// Fails if `chain` is not valid PEM, or if [`Self::new`] rejects the chain or the key.
    pub fn from_pem(chain: &[u8], key: &PrivateKeyDer<'_>) -> Result<Self, SvidError> {
        let chain = CertificateDer::pem_slice_iter(chain).collect::<Result<_, _>>();
        Self::new(chain.map_err(SvidError::Chain)?, key)
    }

    /// Returns the certificate chain: the leaf, followed by its issuers.
    pub fn chain(&self) -> &[CertificateDer<'static>] {
        &self.certified.cert
    }

    /// Returns the private key, so that it can be written to a file for other programs.
    pub fn key(&self) -> &PrivateKeyDer<'static> {
        &self.key
    }

    /// Returns the SPIFFE ID of the leaf certificate.
    pub fn spiffe_id(&self) -> &SpiffeId {
        &self.spiffe_id
    }

    /// Returns the time at which the leaf certificate becomes valid.
    pub fn not_before(&self) -> SystemTime {
        self.not_before
    }

    /// Returns the time at which the leaf certificate expires.
    pub fn not_after(&self) -> SystemTime {
        self.not_after
    }

    /// Returns the time at which to renew the certificate. This time is halfway between `notBefore`
    /// and `notAfter`, even if `notBefore` is backdated. All Dapr processes renew at this point.
    pub fn renew_at(&self) -> SystemTime {
        let life = self
            .not_after
            .duration_since(self.not_before)
            .unwrap_or_default();
        self.not_before + life / 2
    }

    pub(crate) fn certified(&self) -> Arc<CertifiedKey> {
        self.certified.clone()
    }
}

impl fmt::Debug for Svid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Svid")
            .field("spiffe_id", &self.spiffe_id)
            .field("not_after", &self.not_after)
            .finish_non_exhaustive()
    }
}

fn time(seconds: i64) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(u64::try_from(seconds).unwrap_or_default())
}

/// A shared handle to the current SVID. Clones share the same state. A new SVID takes effect on the
/// next handshake.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    current: Arc<watch::Sender<Option<Arc<Svid>>>>,
}

// === impl Identity ===

impl Identity {
    /// Creates an identity that has no SVID yet.
    pub fn empty() -> Self {
        Self::default()
    }

    /// Replaces the current SVID.
    pub fn set(&self, svid: Svid) {
        self.current.send_replace(Some(Arc::new(svid)));
    }

    /// Returns the current SVID, or `None` if none has been set yet.
    pub fn current(&self) -> Option<Arc<Svid>> {
        self.current.borrow().clone()
    }

    /// Waits for the first SVID.
    pub async fn ready(&self) {
        self.changed(None).await;
    }

    /// Waits until the current SVID differs from `seen`, and returns the new SVID.
    pub async fn changed(&self, seen: Option<&Arc<Svid>>) -> Arc<Svid> {
        let mut changes = self.current.subscribe();
        let is_new = |current: &Option<Arc<Svid>>| match (current, seen) {
            (Some(current), Some(seen)) => !Arc::ptr_eq(current, seen),
            (current, _) => current.is_some(),
        };
        let current = changes.wait_for(is_new).await;
        match current.ok().and_then(|svid| svid.clone()) {
            Some(svid) => svid,
            // The channel cannot close here, because `self` owns the sender.
            None => std::future::pending().await,
        }
    }
}
