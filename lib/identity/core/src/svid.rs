//! Reads the identity and validity period of an X.509 SVID, the certificate that carries a SPIFFE
//! ID (SPIFFE X.509-SVID specification, sections 2 to 5).

use rustls_pki_types::CertificateDer;
use spiffe::{SpiffeId, SpiffeIdError};
use x509_parser::{certificate::X509Certificate, extensions::GeneralName, parse_x509_certificate};

/// The reason why a certificate is not a valid leaf SVID.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SvidError {
    /// The input is not a valid X.509 certificate.
    #[error("failed to parse the certificate")]
    Parse,
    /// The certificate does not have exactly one URI among its subject alternative names.
    #[error("the certificate has {0} URI SANs, but an SVID must have exactly one")]
    Uris(usize),
    /// The URI is not a valid SPIFFE ID.
    #[error("the certificate's URI SAN is not a valid SPIFFE ID")]
    Id(#[from] SpiffeIdError),
    /// The certificate is not a leaf. Either it is a CA certificate, or it is allowed to sign
    /// certificates or revocation lists (CRLs).
    #[error("a CA certificate is not a valid workload SVID")]
    Authority,
}

/// Returns the SPIFFE ID of a leaf certificate. Does not verify the certificate chain.
///
/// # Errors
/// Fails if the certificate is malformed or is not a leaf. Also fails if the certificate does not
/// have exactly one URI SAN, or if that URI is not a SPIFFE ID.
pub fn peer_id(leaf: &CertificateDer<'_>) -> Result<SpiffeId, SvidError> {
    let (_, certificate) = parse_x509_certificate(leaf).map_err(|_| SvidError::Parse)?;
    if may_sign(&certificate) {
        return Err(SvidError::Authority);
    }
    match uris(&certificate)?[..] {
        [uri] => Ok(SpiffeId::new(uri)?),
        ref uris => Err(SvidError::Uris(uris.len())),
    }
}

/// Returns a certificate's `notBefore` and `notAfter` times, in seconds since the Unix epoch.
///
/// # Errors
/// Fails if the certificate cannot be parsed.
pub fn validity(certificate: &CertificateDer<'_>) -> Result<(i64, i64), SvidError> {
    let (_, parsed) = parse_x509_certificate(certificate).map_err(|_| SvidError::Parse)?;
    let validity = parsed.validity();
    Ok((
        validity.not_before.timestamp(),
        validity.not_after.timestamp(),
    ))
}

fn may_sign(certificate: &X509Certificate<'_>) -> bool {
    let usage = certificate.key_usage().ok().flatten();
    certificate.is_ca()
        || usage.is_some_and(|usage| usage.value.key_cert_sign() || usage.value.crl_sign())
}

fn uris<'c>(certificate: &'c X509Certificate<'_>) -> Result<Vec<&'c str>, SvidError> {
    let names = certificate
        .subject_alternative_name()
        .map_err(|_| SvidError::Parse)?;
    let names = names.map(|extension| &extension.value.general_names);
    let uri = |name: &'c GeneralName<'_>| match name {
        GeneralName::URI(uri) => Some(*uri),
        _ => None,
    };
    Ok(names.into_iter().flatten().filter_map(uri).collect())
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, KeyUsagePurpose, SanType};

    use super::*;

    fn certificate(
        uris: &[&str],
        edit: impl FnOnce(&mut CertificateParams),
    ) -> CertificateDer<'static> {
        let mut params = CertificateParams::default();
        params.subject_alt_names = uris
            .iter()
            .map(|uri| SanType::URI((*uri).try_into().unwrap()))
            .collect();
        edit(&mut params);
        params
            .self_signed(&KeyPair::generate().unwrap())
            .unwrap()
            .der()
            .clone()
    }

    #[test]
    fn reads_the_id_of_a_leaf() {
        let leaf = certificate(&["spiffe://td/ns/shop/checkout"], |_| {});
        assert_eq!(peer_id(&leaf).unwrap().path(), "/ns/shop/checkout");
        let (from, to) = validity(&leaf).unwrap();
        assert!(from < to);
    }

    #[test]
    fn requires_exactly_one_spiffe_uri() {
        assert!(matches!(
            peer_id(&certificate(&[], |_| {})),
            Err(SvidError::Uris(0))
        ));
        let two = certificate(&["spiffe://td/a", "spiffe://td/b"], |_| {});
        assert!(matches!(peer_id(&two), Err(SvidError::Uris(2))));
        let http = certificate(&["http://td/a"], |_| {});
        assert!(matches!(peer_id(&http), Err(SvidError::Id(_))));
    }

    #[test]
    fn rejects_ca_certificates() {
        let authority = certificate(&["spiffe://td/a"], |params| {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        });
        assert!(matches!(peer_id(&authority), Err(SvidError::Authority)));
        let signer = certificate(&["spiffe://td/a"], |params| {
            params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        });
        assert!(matches!(peer_id(&signer), Err(SvidError::Authority)));
    }

    #[test]
    fn rejects_malformed_certificate() {
        assert!(matches!(
            peer_id(&vec![1, 2, 3].into()),
            Err(SvidError::Parse)
        ));
    }
}
