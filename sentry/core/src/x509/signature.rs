//! Verifies the signatures of certificates and signing requests.
//!
//! This module uses the signature algorithms of webpki, because x509-parser supports too few
//! algorithms. For example, user-provided CAs use the P-521 curve, or combine SHA-512 with any
//! curve.

use aws_lc_rs::signature::{RSA_PKCS1_2048_8192_SHA1_FOR_LEGACY_USE_ONLY, UnparsedPublicKey};
use webpki::ALL_VERIFICATION_ALGS;
use x509_parser::der_parser::asn1_rs::{BitString, ToDer as _};
use x509_parser::oid_registry::{OID_PKCS1_SHA1WITHRSA, OID_SHA1_WITH_RSA};
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

use crate::{Error, Result};

/// Verifies `signature` over `message` with the public key `key`.
pub(crate) fn verify(
    key: &SubjectPublicKeyInfo<'_>,
    algorithm: &AlgorithmIdentifier<'_>,
    signature: &BitString<'_>,
    message: &[u8],
) -> Result<()> {
    let used = identifier(algorithm);
    let kind = identifier(&key.algorithm);
    let known = ALL_VERIFICATION_ALGS.iter().find(|known| {
        used.as_deref() == Some(&*known.signature_alg_id())
            && kind.as_deref() == Some(&*known.public_key_alg_id())
    });
    let key = &key.subject_public_key.data;
    let signature = &signature.data;
    let is_valid = match known {
        Some(known) => known.verify_signature(key, message, signature).is_ok(),
        // Some corporate root certificates still use SHA-1.
        None if [OID_PKCS1_SHA1WITHRSA, OID_SHA1_WITH_RSA].contains(&algorithm.algorithm) => {
            let key = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA1_FOR_LEGACY_USE_ONLY, key);
            key.verify(message, signature).is_ok()
        }
        None => return Err(Error::Text("the signature algorithm is not supported")),
    };
    is_valid
        .then_some(())
        .ok_or(Error::Text("the signature is invalid"))
}

/// Returns the DER contents of an algorithm identifier, without the enclosing sequence header.
pub(crate) fn identifier(algorithm: &AlgorithmIdentifier<'_>) -> Option<Vec<u8>> {
    let mut der = algorithm.algorithm.to_der_vec().ok()?;
    if let Some(parameters) = &algorithm.parameters {
        der.extend(parameters.to_der_vec().ok()?);
    }
    Some(der)
}
