//! TLS to an app whose protocol is `https` or `grpcs`.
//!
//! Like daprd, the client accepts any certificate, because such apps usually sign their own (Dapr:
//! `appHTTPClient` in `pkg/runtime/channels/channels.go`).

use std::{net::IpAddr, sync::Arc};

use rustls::{
    ClientConfig, DigitallySignedStruct, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, ServerName, UnixTime},
};

use super::ClientTls;

#[derive(Debug)]
struct AnyServer(Vec<SignatureScheme>);

/// Returns the configuration for one connection to the app at `ip`.
pub(crate) fn client(ip: IpAddr, http2: bool) -> Result<ClientTls, Error> {
    let provider = aws_lc_rs::default_provider();
    let verifier = AnyServer(
        provider
            .signature_verification_algorithms
            .supported_schemes(),
    );
    let mut config = ClientConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    config.alpn_protocols.extend(http2.then(|| b"h2".to_vec()));
    Ok(ClientTls {
        config: config.into(),
        name: ip.into(),
    })
}

/// The signatures are not checked either. They prove nothing about an untrusted certificate, and
/// rustls cannot parse the X.509 version 1 that OpenSSL writes by default.
impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _leaf: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.clone()
    }
}
