//! Private keys that sign certificates. Key material is zeroized on drop.

use std::fmt;

use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use rustls_pki_types::{PrivateKeyDer, pem::PemObject};
use zeroize::{Zeroize as _, Zeroizing};

use crate::{Error, Result, pem};

/// The bytes that precede the 32-byte seed in the PKCS#8 encoding of an Ed25519 key (RFC 8410,
/// without the public key).
const ED25519_PKCS8_PREFIX: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// A private key that is hidden in `Debug` output and zeroized on drop.
pub struct PrivateKey(KeyPair);

/// Encodes an Ed25519 private key as PKCS#8 DER.
pub fn ed25519_pkcs8(seed: &[u8; 32]) -> Zeroizing<Vec<u8>> {
    Zeroizing::new([&ED25519_PKCS8_PREFIX[..], seed].concat())
}

/// Encodes an Ed25519 private key as PKCS#8 PEM.
pub fn ed25519_pem(seed: &[u8; 32]) -> Zeroizing<Vec<u8>> {
    Zeroizing::new(pem::encode("PRIVATE KEY", &ed25519_pkcs8(seed)).into_bytes())
}

// === impl PrivateKey ===

impl PrivateKey {
    /// Creates an Ed25519 key from `seed`, which must come from a secure random source.
    ///
    /// # Errors
    /// Fails if the cryptography library rejects the key. No seed is known to cause this.
    pub fn ed25519(seed: &[u8; 32]) -> Result<Self> {
        Self::from_der(&PrivateKeyDer::Pkcs8(ed25519_pkcs8(seed).as_slice().into()))
    }

    /// Parses the first private key in `pem`.
    ///
    /// # Errors
    /// Fails if `pem` contains no private key, or the key is corrupt or of an unsupported type.
    pub fn from_pem(pem: &[u8]) -> Result<Self> {
        let der = PrivateKeyDer::from_pem_slice(pem);
        let mut der = der.map_err(Error::NoPrivateKey)?;
        let key = Self::from_der(&der);
        der.zeroize();
        key
    }

    fn from_der(der: &PrivateKeyDer<'_>) -> Result<Self> {
        let pair = KeyPair::try_from(der).map(Self);
        pair.map_err(Error::PrivateKey)
    }

    /// Returns the public key as a DER-encoded `SubjectPublicKeyInfo`.
    pub fn public_key_info(&self) -> Vec<u8> {
        self.0.subject_public_key_info()
    }

    /// Returns the raw public key, without its algorithm identifier.
    pub(crate) fn public_key_bits(&self) -> &[u8] {
        self.0.der_bytes()
    }

    /// Returns the default signature algorithm for this key type.
    pub(crate) fn algorithm(&self) -> &'static rcgen::SignatureAlgorithm {
        self.0.algorithm()
    }

    pub(crate) fn sign(&self, message: &[u8]) -> Result<Vec<u8>> {
        self.0.sign(message).map_err(Error::Sign)
    }
}

impl Drop for PrivateKey {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("PrivateKey(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_keys_and_rejects_invalid_pem() {
        let same = PrivateKey::ed25519(&[7; 32]).unwrap();
        let key = PrivateKey::from_pem(&ed25519_pem(&[7; 32])).unwrap();
        assert_eq!(key.public_key_info(), same.public_key_info());
        let garbage = pem::encode("PRIVATE KEY", b"hello");
        for (text, expected) in [("hello", "no private key"), (&garbage, "unsupported")] {
            let error = PrivateKey::from_pem(text.as_bytes()).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
