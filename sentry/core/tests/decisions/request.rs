//! Tests for parsing valid and invalid certificate signing requests.

use rstest::rstest;
use rustls_pki_types::{CertificateSigningRequestDer, pem::PemObject as _};
use trilby_sentry_core::{PublicKey, pem};

use crate::common::request;

/// Returns `request` with one byte of its DER encoding modified.
fn changed(request: &str, at: impl FnOnce(usize) -> usize, flip: u8) -> String {
    let der = CertificateSigningRequestDer::from_pem_slice(request.as_bytes());
    let mut der = der.unwrap().to_vec();
    let at = at(der.len());
    der[at] ^= flip;
    pem::encode("CERTIFICATE REQUEST", &der)
}

#[rstest]
#[case::nothing("", "invalid certificate signing request")]
#[case::text("hello", "invalid certificate signing request")]
#[case::key(&pem::encode("PRIVATE KEY", &[1, 2, 3]), "invalid certificate signing request")]
#[case::truncated(
    "-----BEGIN CERTIFICATE REQUEST-----\nMIIB",
    "invalid certificate signing request"
)]
#[case::garbage(
    &pem::encode("CERTIFICATE REQUEST", b"hello"), "failed to parse certificate signing request: "
)]
#[case::ed25519(&changed(&request(&rcgen::PKCS_ED25519), |end| end - 1, 1), "invalid signature")]
#[case::p256(&changed(&request(&rcgen::PKCS_ECDSA_P256_SHA256), |end| end - 1, 1), "invalid signature")]
#[case::rsa(&changed(&request(&rcgen::PKCS_RSA_SHA256), |end| end - 1, 1), "invalid signature")]
fn rejects_invalid_csr_with_dapr_messages(#[case] text: &str, #[case] expected: &str) {
    let error = PublicKey::from_request(text.as_bytes()).unwrap_err();
    assert!(error.to_string().starts_with(expected), "{error}");
}

#[test]
fn accepts_legacy_pem_label_and_ignores_trailing_data() {
    let request = request(&rcgen::PKCS_ECDSA_P256_SHA256);
    let old = request.replace("CERTIFICATE REQUEST", "CERTIFICATE");
    let key = PublicKey::from_request(format!("{old}trailing").as_bytes()).unwrap();
    assert_eq!(key, PublicKey::from_request(request.as_bytes()).unwrap());
}
