//! Certificates that follow rotation: TLS for servers and clients, and the client of sentry.
//!
//! ```text
//! trust file --> TrustAnchors --+--> tls::server / tls::client --> Listener, channels
//! sentry ------> Provider --> Identity --^
//!            TrustAnchors -----> keep_ca_bundle --> webhook configurations of the API server
//! ```
//!
//! Certificate and anchors are looked up per handshake, so a rotation needs no restart and drops
//! no connection.

mod anchors;
mod ca_bundle;
mod call_limit;
mod connection;
mod dial;
mod file_certificate;
mod grpc;
mod https;
mod listener;
mod message_limit;
mod provider;
mod resolver;
mod sentry;
mod svid;
pub mod tls;
mod token;
mod verifier;

pub use anchors::TrustAnchors;
pub use ca_bundle::{keep_ca_bundle, webhook_patch};
pub use call_limit::{CallLimit, LimitedCalls, holding};
pub use connection::{Connection, Peer};
pub use dial::{Socket, channel, dial};
pub use file_certificate::{FileCertificate, FileCertificateError};
pub use grpc::grpc;
pub use https::{HttpsClient, http_get, https_client, read_body};
pub use listener::Listener;
pub use provider::{Provider, ProviderError, Request};
pub use svid::{Identity, KeyKind, Svid, SvidError};

/// Makes aws-lc-rs the one crypto provider of the process: the first line of every `main`.
///
/// A second call changes nothing.
pub fn install_crypto_provider() {
    // The error says that a provider is installed already, which is what is wanted.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
}
