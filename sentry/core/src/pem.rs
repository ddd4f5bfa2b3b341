//! PEM encoding and decoding.

use ::pem::{EncodeConfig, LineEnding, Pem};
use rustls_pki_types::{CertificateDer, pem::PemObject};

use crate::{Error, Result};

/// Parses all certificates in `pem`, in order. Comments and blocks of other types are skipped.
///
/// # Errors
/// Fails if a block is malformed or no certificate is found.
pub fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>> {
    let found = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    let found = found.map_err(Error::Pem)?;
    if found.is_empty() {
        return Err(Error::Text("the PEM data contains no certificate"));
    }
    Ok(found)
}

/// Encodes the certificates as concatenated PEM blocks.
pub fn encode_certificates(certificates: &[CertificateDer<'_>]) -> String {
    let blocks = certificates.iter().map(|der| encode("CERTIFICATE", der));
    blocks.collect()
}

/// Encodes one PEM block, with lines of 64 characters as RFC 7468 requires.
pub fn encode(label: &str, der: &[u8]) -> String {
    let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
    ::pem::encode_config(&Pem::new(label, der), config)
}
