//! Whether a chain of certificates leads to a trust anchor.

use jiff::Timestamp;
use rustls_pki_types::CertificateDer;
use x509_parser::extensions::{KeyUsage, ParsedExtension};
use x509_parser::x509::{X509Name, X509Version};
use x509_parser::{certificate::X509Certificate, prelude::FromDer as _};

use super::{der::sequence, signature, template};
use crate::{Error, Result};

/// Parses one certificate. The parser is lenient about what no signature covers, so a certificate
/// that is written otherwise than by the rules is refused here, as peers would refuse it.
pub(crate) fn parse<'a>(der: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    let signed = &certificate.tbs_certificate;
    let algorithm = sequence(&[&signature::identifier(&signed.signature)?]);
    let signature = &certificate.signature_value.data;
    let written = template::certificate(signed.as_ref(), &algorithm, signature);
    let has_names = is_complete(signed.subject()) && is_complete(signed.issuer());
    (has_names && *written == **der).then_some(certificate)
}

/// Returns true if the parser read the whole name. It stops silently at a malformed part, and the
/// truncated name would corrupt every certificate that it is copied into.
fn is_complete(name: &X509Name<'_>) -> bool {
    let parsed = yasna::parse_der(name.as_raw(), |reader| {
        reader.read_sequence_of(|part| part.read_der().map(drop))
    });
    parsed.is_ok()
}

/// Whether the certificate was signed with its own key. The name alone does not tell: some
/// authorities give root and issuer the same one.
pub(crate) fn self_signed(certificate: &X509Certificate<'_>) -> bool {
    link(certificate, certificate).is_ok()
}

/// Checks that `issuer` signed `certificate` and was allowed to.
pub(crate) fn link(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> Result<()> {
    if issuer.subject().as_raw() != certificate.issuer().as_raw() {
        return Err(Error::Text("it names another issuer"));
    }
    if issuer.version() == X509Version::V3 && !issuer.is_ca() {
        return Err(Error::Text("its issuer is not a certificate authority"));
    }
    if !key_usage(issuer).is_none_or(KeyUsage::key_cert_sign) {
        return Err(Error::Text("its issuer may not sign certificates"));
    }
    let verified = signature::verify(
        issuer.public_key(),
        &certificate.signature_algorithm,
        &certificate.signature_value,
        certificate.tbs_certificate.as_ref(),
    );
    verified.map_err(|error| error.during("its signature does not verify"))
}

pub(crate) fn key_usage<'a>(certificate: &'a X509Certificate<'_>) -> Option<&'a KeyUsage> {
    let found = certificate.key_usage().ok().flatten();
    found.map(|extension| extension.value)
}

/// The identifier of the certificate's key, if it carries one.
pub(crate) fn subject_key_id(certificate: &X509Certificate<'_>) -> Option<Vec<u8>> {
    let mut extensions = certificate.iter_extensions();
    extensions.find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
        _ => None,
    })
}

/// The end of the certificate's validity, which belongs to it.
pub(crate) fn not_after(certificate: &X509Certificate<'_>) -> Timestamp {
    let seconds = certificate.validity().not_after.timestamp();
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MAX)
}

/// The begin of the certificate's validity, which belongs to it.
pub(crate) fn not_before(certificate: &X509Certificate<'_>) -> Timestamp {
    let seconds = certificate.validity().not_before.timestamp();
    Timestamp::from_second(seconds).unwrap_or(Timestamp::MIN)
}

/// Finds the path of the first certificate of a linked chain that lasts longest, and says when
/// its first certificate ends.
pub(crate) fn path_end(
    chain: &[X509Certificate<'_>],
    anchors: &[X509Certificate<'_>],
    now: Timestamp,
) -> Result<Timestamp> {
    let mut failure = Error::Text("no trust anchor signed it");
    let mut best = None;
    for (index, last) in chain.iter().enumerate() {
        for anchor in anchors.iter().filter(|anchor| link(anchor, last).is_ok()) {
            let path = chain.iter().take(index + 1).chain([anchor]);
            match path_ends(path, now) {
                Ok(end) => best = best.max(Some(end)),
                Err(error) => failure = error,
            }
        }
    }
    best.ok_or(failure)
}

/// How many certificates of a linked chain lead to the anchor, if any do: its first certificate
/// is accepted now by whoever knows that anchor alone.
pub(crate) fn reach(
    chain: &[X509Certificate<'_>],
    anchor: &X509Certificate<'_>,
    now: Timestamp,
) -> Option<usize> {
    let leads = |length: &usize| {
        let last = chain.get(length - 1);
        last.is_some_and(|last| link(anchor, last).is_ok())
            && path_ends(chain.iter().take(*length).chain([anchor]), now).is_ok()
    };
    (1..=chain.len()).find(leads)
}

fn path_ends<'a>(
    path: impl Iterator<Item = &'a X509Certificate<'a>>,
    now: Timestamp,
) -> Result<Timestamp> {
    let mut end = Timestamp::MAX;
    for (below, certificate) in path.enumerate() {
        if certificate.validity().not_before.timestamp() > now.as_second()
            || not_after(certificate) < now
        {
            return Err(Error::Expired);
        }
        let constraints = certificate.basic_constraints().ok().flatten();
        let limit = constraints.and_then(|constraints| constraints.value.path_len_constraint);
        if limit.is_some_and(|limit| (limit as usize) < below) {
            return Err(Error::Text(
                "a certificate of its path limits the path's length",
            ));
        }
        // Verifiers refuse a path whose authorities are restricted to other purposes.
        let purposes = certificate.extended_key_usage().ok().flatten();
        if purposes.is_some_and(|it| !it.value.any && !it.value.server_auth) {
            return Err(Error::Text(
                "a certificate of its path does not allow server authentication",
            ));
        }
        end = end.min(not_after(certificate));
    }
    Ok(end)
}
