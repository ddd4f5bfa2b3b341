//! Trust bundles: the root CA certificates of a trust domain.

use rustls_pki_types::{
    CertificateDer,
    pem::{self, PemObject},
};

/// The root CA certificates (trust anchors) of a trust domain, both as the original PEM and as DER.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustBundle {
    pem: String,
    certificates: Vec<CertificateDer<'static>>,
}

/// An error from parsing a [`TrustBundle`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BundleError {
    /// The input is not valid UTF-8.
    #[error("the trust anchors are not valid UTF-8")]
    Text(#[from] std::str::Utf8Error),
    /// The input is not valid PEM.
    #[error("the trust anchors are not valid PEM")]
    Pem(#[source] pem::Error),
    /// The input contains no certificate.
    #[error("the trust anchors contain no certificate")]
    Empty,
    /// A certificate is not valid X.509. The value is the certificate's position in the input,
    /// counted from 1.
    #[error("failed to parse certificate {0} of the trust anchors")]
    Certificate(usize),
}

// === impl TrustBundle ===

impl TrustBundle {
    /// Parses all certificates in `pem`, skipping other kinds of PEM block.
    ///
    /// # Errors
    /// Fails if the input is not valid UTF-8 or PEM, if it contains no certificate, or if a
    /// certificate is malformed.
    pub fn from_pem(pem: impl AsRef<[u8]>) -> Result<Self, BundleError> {
        let pem = std::str::from_utf8(pem.as_ref())?.to_owned();
        let certificates = CertificateDer::pem_slice_iter(pem.as_bytes())
            .collect::<Result<Vec<_>, _>>()
            .map_err(BundleError::Pem)?;
        let broken = certificates
            .iter()
            .position(|der| x509_parser::parse_x509_certificate(der).is_err());
        match broken {
            _ if certificates.is_empty() => Err(BundleError::Empty),
            Some(index) => Err(BundleError::Certificate(index + 1)),
            None => Ok(Self { pem, certificates }),
        }
    }

    /// Returns the original PEM text, byte for byte. Callers use the text in comparisons and pass
    /// it on to sidecars.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// Returns the root certificates. There is always at least one.
    pub fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn root() -> String {
        rcgen::generate_simple_self_signed(["root".to_owned()])
            .unwrap()
            .cert
            .pem()
    }

    #[test]
    fn preserves_pem_and_parses_all_roots() {
        let pem = format!("{}{}", root(), root());
        let bundle = TrustBundle::from_pem(&pem).unwrap();
        assert_eq!(bundle.pem(), pem);
        assert_eq!(bundle.certificates().len(), 2);
    }

    #[test]
    fn rejects_input_without_valid_root() {
        assert!(matches!(TrustBundle::from_pem(""), Err(BundleError::Empty)));
        assert!(matches!(
            TrustBundle::from_pem("hello"),
            Err(BundleError::Empty)
        ));
        let broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert!(matches!(
            TrustBundle::from_pem(broken),
            Err(BundleError::Certificate(1))
        ));
    }

    proptest! {
        #[test]
        fn never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
            let _ = TrustBundle::from_pem(bytes);
        }
    }
}
