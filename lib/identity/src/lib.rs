//! TLS servers and clients that support certificate rotation. Also contains a client that obtains
//! certificates from sentry, Dapr's CA.
//!
//! ```text
//! trust file --> TrustAnchors --+--> tls::server / tls::client --> Listener, channels
//! sentry ------> Provider --> Identity --^
//! ```
//!
//! The certificate and the trust anchors are looked up on every handshake, so a rotation needs no
//! restart and closes no connections.

mod anchors;
mod connection;
mod dial;
mod file_certificate;
mod listener;
mod provider;
mod resolver;
mod sentry;
mod svid;
pub mod tls;
mod token;
mod verifier;

pub use anchors::TrustAnchors;
pub use connection::Connection;
pub use dial::{Socket, channel, dial};
pub use file_certificate::{FileCertificate, FileCertificateError};
pub use listener::Listener;
pub use provider::{Provider, ProviderError};
pub use sentry::Request;
pub use svid::{Identity, KeyKind, Svid, SvidError};

/// Installs aws-lc-rs as the default crypto provider of the process. Call this at the start of
/// every `main`.
///
/// Repeated calls have no effect.
pub fn install_crypto_provider() {
    // An error only means that a provider is already installed.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
}
