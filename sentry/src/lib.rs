//! Sentry, the control plane's SPIFFE certificate authority (CA).
//!
//! ```text
//!  files | Secret --> store --> authority (the active CA) <-- server_cert (renews, reconciles)
//!                                   |                             |
//!  gRPC SignCertificate --> server -+                        TLS identity
//!                             |
//!                        validators --> kubernetes (TokenReview, pods, Configuration)
//!                                   \-> jwks (key set from a file, URL or the Configuration)
//!
//!  OIDC discovery, key set --> oidc --> authority (JWT signing key)
//! ```
//!
//! This crate performs sentry's I/O and serves requests. The logic that needs no I/O is in
//! `trilby-sentry-core`.

pub mod authority;
pub mod configuration;
pub mod expiry;
pub mod flags;
pub mod jwks;
pub mod kubernetes;
pub mod metrics;
pub mod oidc;
pub mod random;
pub mod server;
pub mod server_cert;
pub mod start;
pub mod store;
pub mod validators;

/// Parses the command line and runs sentry until it is signaled to shut down.
pub fn run() -> std::process::ExitCode {
    let flags: flags::Flags = trilby_config::args::parse();
    let service = trilby_runtime::Service {
        name: "sentry",
        flags: flags.process.clone(),
        routes: axum::Router::new(),
    };
    trilby_runtime::run(service, |process| start::start(flags, process))
}
