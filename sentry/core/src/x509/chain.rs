//! Validates that a certificate chain leads to a trust anchor.

use jiff::Timestamp;
use rustls_pki_types::CertificateDer;
use x509_parser::extensions::{KeyUsage, ParsedExtension};
use x509_parser::x509::{X509Name, X509Version};
use x509_parser::{certificate::X509Certificate, prelude::FromDer as _};

use super::{der::sequence, signature, template};
use crate::{Error, Result};

/// Parses one certificate, or returns `None` if it is invalid. This function rejects non-canonical
/// encodings, as TLS peers do. The underlying parser would accept such encodings outside the signed
/// part of the certificate.
pub(crate) fn parse<'a>(der: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    let signed = &certificate.tbs_certificate;
    let algorithm = sequence(&[&signature::identifier(&signed.signature)?]);
    let signature = &certificate.signature_value.data;
    let written = template::certificate(signed.as_ref(), &algorithm, signature);
    let has_names = is_complete(signed.subject()) && is_complete(signed.issuer());
    (has_names && *written == **der).then_some(certificate)
}

/// Returns true if the parser read the whole name. The parser stops silently at a malformed part.
/// Copying such a truncated name into a certificate would corrupt that certificate.
fn is_complete(name: &X509Name<'_>) -> bool {
    let parsed = yasna::parse_der(name.as_raw(), |reader| {
        reader.read_sequence_of(|part| part.read_der().map(drop))
    });
    parsed.is_ok()
}

/// Returns true if the certificate is signed with its own key. Comparing names is not enough,
/// because some CAs give the root and the issuer the same subject.
pub(crate) fn self_signed(certificate: &X509Certificate<'_>) -> bool {
    link(certificate, certificate).is_ok()
}

/// Checks that `issuer` signed `certificate` and is allowed to sign certificates.
pub(crate) fn link(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> Result<()> {
    if issuer.subject().as_raw() != certificate.issuer().as_raw() {
        return Err(Error::Text("the certificate names a different issuer"));
    }
    if issuer.version() == X509Version::V3 && !issuer.is_ca() {
        return Err(Error::Text(
            "the signing certificate is not a CA certificate",
        ));
    }
    if !key_usage(issuer).is_none_or(KeyUsage::key_cert_sign) {
        return Err(Error::Text(
            "the signing certificate is not allowed to sign certificates",
        ));
    }
    let verified = signature::verify(
        issuer.public_key(),
        &certificate.signature_algorithm,
        &certificate.signature_value,
        certificate.tbs_certificate.as_ref(),
    );
    verified.map_err(|error| error.during("failed to verify the certificate's signature"))
}

pub(crate) fn key_usage<'a>(certificate: &'a X509Certificate<'_>) -> Option<&'a KeyUsage> {
    let found = certificate.key_usage().ok().flatten();
    found.map(|extension| extension.value)
}

/// Returns the certificate's subject key identifier, if it has one.
pub(crate) fn subject_key_id(certificate: &X509Certificate<'_>) -> Option<Vec<u8>> {
    let mut extensions = certificate.iter_extensions();
    extensions.find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
        _ => None,
    })
}

/// Returns the end of the certificate's validity period, inclusive.
pub(crate) fn not_after(certificate: &X509Certificate<'_>) -> Timestamp {
    let seconds = certificate.validity().not_after.timestamp();
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX)
}

/// Returns the start of the certificate's validity period, inclusive.
pub(crate) fn not_before(certificate: &X509Certificate<'_>) -> Timestamp {
    let seconds = certificate.validity().not_before.timestamp();
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MIN)
}

/// Returns the time at which the last valid path expires. A path leads from the first certificate
/// of `chain` to one of `anchors`. Each certificate in `chain` must be signed by the next one.
pub(crate) fn path_end(
    chain: &[X509Certificate<'_>],
    anchors: &[X509Certificate<'_>],
    now: Timestamp,
) -> Result<Timestamp> {
    let mut failure = Error::Text("no certificate in the chain is signed by a trust anchor");
    let mut best = None;
    for (index, last) in chain.iter().enumerate() {
        for anchor in anchors.iter().filter(|anchor| link(anchor, last).is_ok()) {
            let path = chain.iter().take(index + 1).chain([anchor]);
            match validate_path(path, now) {
                Ok(end) => best = best.max(Some(end)),
                Err(error) => failure = error,
            }
        }
    }
    best.ok_or(failure)
}

/// Returns the number of certificates on the shortest valid path from the start of `chain` to
/// `anchor`. Returns `None` if a peer that trusts only `anchor` would reject the chain at `now`.
pub(crate) fn reach(
    chain: &[X509Certificate<'_>],
    anchor: &X509Certificate<'_>,
    now: Timestamp,
) -> Option<usize> {
    let leads = |length: &usize| {
        let last = chain.get(length - 1);
        last.is_some_and(|last| link(anchor, last).is_ok())
            && validate_path(chain.iter().take(*length).chain([anchor]), now).is_ok()
    };
    (1..=chain.len()).find(leads)
}

fn validate_path<'a>(
    path: impl Iterator<Item = &'a X509Certificate<'a>>,
    now: Timestamp,
) -> Result<Timestamp> {
    let mut end = Timestamp::MAX;
    for (depth, certificate) in path.enumerate() {
        if certificate.validity().not_before.timestamp() > now.as_second()
            || not_after(certificate) < now
        {
            return Err(Error::Expired);
        }
        let constraints = certificate.basic_constraints().ok().flatten();
        let limit = constraints.and_then(|constraints| constraints.value.path_len_constraint);
        if limit.is_some_and(|limit| (limit as usize) < depth) {
            return Err(Error::Text(
                "the path is longer than a certificate's path length constraint allows",
            ));
        }
        // Verifiers reject a path in which a CA certificate is restricted to other purposes.
        let purposes = certificate.extended_key_usage().ok().flatten();
        if purposes.is_some_and(|usage| !usage.value.any && !usage.value.server_auth) {
            return Err(Error::Text(
                "a certificate in the path does not allow server authentication",
            ));
        }
        end = end.min(not_after(certificate));
    }
    Ok(end)
}
