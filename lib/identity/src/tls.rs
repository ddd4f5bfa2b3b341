//! rustls configurations that look up the certificate and the trust anchors on every handshake.
//!
//! The minimum version is TLS 1.2. Session resumption is disabled for two reasons. First, a resumed
//! session would keep an old identity valid after a certificate rotation. Second, session tickets
//! use memory for every sidecar.

use std::sync::Arc;

use rustls::{
    ClientConfig, ServerConfig, client::Resumption, crypto::CryptoProvider, pki_types::UnixTime,
    server::NoServerSessionStorage, time_provider::TimeProvider, version,
};
use trilby_identity_core::SpiffeId;

use crate::{
    Identity, TrustAnchors,
    resolver::CurrentSvid,
    verifier::{AnyClient, ExpectedServer},
};

/// The client authentication policy of a TLS server.
#[derive(Clone, Copy, Debug)]
pub enum Clients<'a> {
    /// Accept any client, without requesting a certificate.
    Any,
    /// Require a client SVID that chains to these trust anchors.
    Mtls(&'a TrustAnchors),
}

/// The time source that rustls uses to check certificate expiry. The same clock schedules
/// certificate renewals.
#[derive(Debug)]
struct Clock;

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        let since_epoch = trilby_runtime::now().as_duration().try_into().ok()?;
        Some(UnixTime::since_unix_epoch(since_epoch))
    }
}

const VERSIONS: [&rustls::SupportedProtocolVersion; 2] = [&version::TLS13, &version::TLS12];

fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

/// Returns a TLS server configuration that presents the current SVID of `identity` and offers the
/// `alpn` protocols, such as `h2`.
///
/// # Errors
/// Fails if the crypto provider supports neither TLS 1.2 nor TLS 1.3.
pub fn server(
    identity: &Identity,
    clients: Clients<'_>,
    alpn: &[&[u8]],
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let provider = provider();
    let builder = ServerConfig::builder_with_details(provider.clone(), Arc::new(Clock))
        .with_protocol_versions(&VERSIONS)?;
    let builder = match clients {
        Clients::Any => builder.with_no_client_auth(),
        Clients::Mtls(anchors) => {
            let anchors = anchors.clone();
            builder.with_client_cert_verifier(Arc::new(AnyClient { anchors, provider }))
        }
    };
    let mut config = builder.with_cert_resolver(Arc::new(CurrentSvid(identity.clone())));
    config.alpn_protocols = alpn.iter().map(|protocol| protocol.to_vec()).collect();
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// Returns a TLS configuration for a gRPC client. The client accepts a server only if the server's
/// SPIFFE ID is `expected`. If `identity` is set, the client presents its current SVID.
///
/// # Errors
/// Fails if the crypto provider supports neither TLS 1.2 nor TLS 1.3.
pub fn client(
    identity: Option<&Identity>,
    anchors: &TrustAnchors,
    expected: SpiffeId,
) -> Result<Arc<ClientConfig>, rustls::Error> {
    let provider = provider();
    let anchors = anchors.clone();
    let builder = ClientConfig::builder_with_details(provider.clone(), Arc::new(Clock))
        .with_protocol_versions(&VERSIONS)?;
    let verifier = Arc::new(ExpectedServer {
        anchors,
        expected,
        provider,
    });
    let builder = builder
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let mut config = match identity {
        Some(identity) => {
            builder.with_client_cert_resolver(Arc::new(CurrentSvid(identity.clone())))
        }
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}
