//! Encodes and signs certificates.
//!
//! This module copies the issuer name and the public key byte for byte. It does not use rcgen for
//! encoding. rcgen rebuilds the issuer name and drops repeated attributes, such as the two `DC`
//! attributes in `DC=corp,DC=example`. If a user-provided CA had such a name, its certificate
//! chains would fail verification.

use jiff::{SignedDuration, Timestamp, tz::TimeZone};
use rustls_pki_types::CertificateDer;
use yasna::tags::{
    TAG_GENERALIZEDTIME, TAG_INTEGER, TAG_NULL, TAG_PRINTABLESTRING, TAG_UTCTIME, TAG_UTF8STRING,
};
use yasna::{Tag, construct_der};

use super::der::{self, constructed, primitive, sequence};
use crate::{Error, Result, key::PrivateKey};

const ORGANIZATION: &[u64] = &[2, 5, 4, 10];

/// Years that are encoded as `UTCTime`. All other years use `GeneralizedTime` (RFC 5280 section
/// 4.1.2.5).
const SHORT_YEARS: std::ops::Range<i16> = 1950..2050;

/// An unsigned certificate. The names, public key and extensions are DER-encoded.
pub(crate) struct Template<'a> {
    /// Serial number, as an unsigned big-endian integer.
    pub(crate) serial: [u8; 16],
    pub(crate) issuer: &'a [u8],
    pub(crate) subject: &'a [u8],
    pub(crate) not_before: Timestamp,
    pub(crate) not_after: Timestamp,
    /// The subject's public key, as a `SubjectPublicKeyInfo`.
    pub(crate) public_key: &'a [u8],
    pub(crate) extensions: Vec<Vec<u8>>,
}

/// Encodes a distinguished name with a single organization attribute. Like Go, this function uses a
/// `PrintableString` if that type can represent all characters of the name.
pub(crate) fn organization(name: &str) -> Vec<u8> {
    let printable = |byte: u8| byte.is_ascii_alphanumeric() || b" '()+,-./:=?".contains(&byte);
    let is_printable = name.bytes().all(printable);
    let tag = if is_printable {
        TAG_PRINTABLESTRING
    } else {
        TAG_UTF8STRING
    };
    der::name(&[(ORGANIZATION, primitive(tag, name.as_bytes()))])
}

/// Assembles a DER certificate from the signed part, the signature algorithm and the signature.
pub(crate) fn certificate(signed: &[u8], algorithm: &[u8], signature: &[u8]) -> Vec<u8> {
    sequence(&[signed, algorithm, &der::bit_string(signature)])
}

// === impl Template ===

impl Template<'_> {
    /// Signs the certificate with the issuer's key.
    pub(crate) fn sign(&self, key: &PrivateKey) -> Result<CertificateDer<'static>> {
        let algorithm = algorithm(key);
        let signed = sequence(&[
            &constructed(Tag::context(0), &[&primitive(TAG_INTEGER, &[2])]),
            &construct_der(|writer| writer.write_bigint_bytes(&self.serial, true)),
            &algorithm,
            self.issuer,
            &sequence(&[&time(self.not_before)?, &time(self.not_after)?]),
            self.subject,
            self.public_key,
            &constructed(Tag::context(3), &[&sequence(&[&self.extensions.concat()])]),
        ]);
        Ok(certificate(&signed, &algorithm, &key.sign(&signed)?).into())
    }
}

/// Encodes a time in UTC, truncated to whole seconds.
fn time(at: Timestamp) -> Result<Vec<u8>> {
    let utc = at.to_zoned(TimeZone::UTC);
    let (tag, format) = match utc.year() {
        year if SHORT_YEARS.contains(&year) => (TAG_UTCTIME, "%y%m%d%H%M%SZ"),
        0.. => (TAG_GENERALIZEDTIME, "%Y%m%d%H%M%SZ"),
        _ => return Err(Error::Year(at)),
    };
    Ok(primitive(tag, utc.strftime(format).to_string().as_bytes()))
}

/// Encodes the identifier of the default signature algorithm for `key`.
fn algorithm(key: &PrivateKey) -> Vec<u8> {
    let is = |known: &rcgen::SignatureAlgorithm| key.algorithm() == known;
    let oid: &[u64] = match () {
        () if is(&rcgen::PKCS_ED25519) => &[1, 3, 101, 112],
        () if is(&rcgen::PKCS_ECDSA_P256_SHA256) => &[1, 2, 840, 10045, 4, 3, 2],
        () if is(&rcgen::PKCS_ECDSA_P384_SHA384) => &[1, 2, 840, 10045, 4, 3, 3],
        () if is(&rcgen::PKCS_ECDSA_P521_SHA512) => &[1, 2, 840, 10045, 4, 3, 4],
        () => {
            let null = primitive(TAG_NULL, &[]);
            return sequence(&[&der::object_id(&[1, 2, 840, 113_549, 1, 1, 11]), &null]);
        }
    };
    sequence(&[&der::object_id(oid)])
}

/// Returns `at` plus `nanos` nanoseconds. `nanos` may be negative.
pub(crate) fn shifted(at: Timestamp, nanos: i64) -> Result<Timestamp> {
    at.checked_add(SignedDuration::from_nanos(nanos))
        .map_err(Error::Time)
}
