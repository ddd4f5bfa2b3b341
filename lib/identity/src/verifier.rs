//! Verifies peers by certificate chain and SPIFFE ID, as go-spiffe's `tlsconfig` package does. Host
//! names are never checked.

use std::sync::Arc;

use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{
        ParsedCertificate, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};
use trilby_identity_core::{SpiffeId, svid};

use crate::TrustAnchors;

/// A verifier that only accepts servers with the expected SPIFFE ID.
#[derive(Debug)]
pub(crate) struct ExpectedServer {
    pub(crate) anchors: TrustAnchors,
    pub(crate) expected: SpiffeId,
    pub(crate) provider: Arc<CryptoProvider>,
}

/// A verifier that accepts any client whose SVID chains to the trust anchors. Authorization happens
/// later, based on the SPIFFE ID.
#[derive(Debug)]
pub(crate) struct AnyClient {
    pub(crate) anchors: TrustAnchors,
    pub(crate) provider: Arc<CryptoProvider>,
}

fn roots(anchors: &TrustAnchors) -> Result<Arc<RootCertStore>, Error> {
    anchors
        .roots()
        .ok_or_else(|| Error::General("no trust anchors have been loaded yet".into()))
}

/// Returns the SPIFFE ID in the peer's leaf certificate. Fails if the certificate is not a workload
/// SVID. The reason for a failure is logged but not sent to the peer.
fn peer_id(leaf: &CertificateDer<'_>) -> Result<SpiffeId, Error> {
    svid::peer_id(leaf).map_err(|error| {
        tracing::debug!(%error, "rejected peer certificate");
        CertificateError::ApplicationVerificationFailure.into()
    })
}

/// Implements the handshake signature methods, which are the same for the server and client
/// verifier traits.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature(
                message,
                cert,
                dss,
                &self.provider.signature_verification_algorithms,
            )
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            dss: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(
                message,
                cert,
                dss,
                &self.provider.signature_verification_algorithms,
            )
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.provider
                .signature_verification_algorithms
                .supported_schemes()
        }
    };
}

// === impl ExpectedServer ===

impl ServerCertVerifier for ExpectedServer {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let algorithms = self.provider.signature_verification_algorithms.all;
        let parsed = ParsedCertificate::try_from(leaf)?;
        let roots = roots(&self.anchors)?;
        verify_server_cert_signed_by_trust_anchor(&parsed, &roots, intermediates, now, algorithms)?;
        let id = peer_id(leaf)?;
        if id == self.expected {
            return Ok(ServerCertVerified::assertion());
        }
        tracing::debug!(%id, expected = %self.expected, "server has an unexpected SPIFFE ID");
        Err(CertificateError::ApplicationVerificationFailure.into())
    }

    verify_signatures!();
}

// === impl AnyClient ===

impl ClientCertVerifier for AnyClient {
    /// Returns an empty list of CA hints. Hints help a client choose a certificate, but each client
    /// has only one.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let roots = roots(&self.anchors)?;
        let verifier =
            WebPkiClientVerifier::builder_with_provider(roots, self.provider.clone()).build();
        let verifier = verifier.map_err(|error| Error::General(error.to_string()))?;
        let proof = verifier.verify_client_cert(leaf, intermediates, now)?;
        peer_id(leaf)?;
        Ok(proof)
    }

    verify_signatures!();
}
