//! The PKCS#10 certificate signing request (CSR) of a workload.
//!
//! Only the public key is used. The requested subject, names and extensions are discarded, so a
//! caller can never choose the contents of its certificate.

use rustls_pki_types::pem::{SectionKind, from_buf};
use x509_parser::{
    certification_request::X509CertificationRequest, prelude::FromDer as _,
    x509::SubjectPublicKeyInfo,
};

use crate::x509::{der, signature};
use crate::{Error, Result};

/// A public key whose owner has proved possession of the private key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicKey(Vec<u8>);

/// Encodes the parsed parts of a key. x509-parser also accepts encodings that are not DER, which
/// must not be copied into a certificate because peers cannot parse them.
fn encode(key: &SubjectPublicKeyInfo<'_>) -> Option<Vec<u8>> {
    let algorithm = der::sequence(&[&signature::identifier(&key.algorithm)?]);
    let bits = der::bit_string(&key.subject_public_key.data);
    Some(der::sequence(&[&algorithm, &bits]))
}

// === impl PublicKey ===

impl PublicKey {
    /// Extracts the public key from a PEM-encoded CSR. The block type is `CERTIFICATE REQUEST`, or
    /// `CERTIFICATE` for daprd before 1.12. Data after the first block is ignored.
    ///
    /// # Errors
    /// Fails if there is no such block, the CSR is malformed, or the CSR is not signed with its own
    /// key. The messages are the same as in Dapr's `pkg/sentry/server`, because clients depend on
    /// the message text.
    pub fn from_request(pem: &[u8]) -> Result<Self> {
        let Ok(Some((SectionKind::Csr | SectionKind::Certificate, der))) = from_buf(&mut &*pem)
        else {
            return Err(Error::Text("invalid certificate signing request"));
        };
        let (rest, request) = X509CertificationRequest::from_der(&der).map_err(|error| {
            Error::Detail(
                "failed to parse certificate signing request",
                error.to_string(),
            )
        })?;
        if !rest.is_empty() {
            return Err(Error::Detail(
                "failed to parse certificate signing request",
                "trailing data".to_owned(),
            ));
        }
        let info = &request.certification_request_info;
        let algorithm = &request.signature_algorithm;
        let signature = &request.signature_value;
        signature::verify(&info.subject_pki, algorithm, signature, info.raw)
            .map_err(|error| error.during("invalid signature"))?;
        let key = encode(&info.subject_pki).filter(|key| key == info.subject_pki.raw);
        key.map(Self).ok_or_else(|| {
            Error::Detail(
                "failed to parse certificate signing request",
                "the public key is not valid DER".to_owned(),
            )
        })
    }

    /// Returns the key as a DER-encoded `SubjectPublicKeyInfo`.
    pub fn der(&self) -> &[u8] {
        &self.0
    }
}

impl From<&crate::PrivateKey> for PublicKey {
    fn from(key: &crate::PrivateKey) -> Self {
        Self(key.public_key_info())
    }
}
