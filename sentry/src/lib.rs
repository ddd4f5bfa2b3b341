//! Sentry: the SPIFFE certificate authority of the control plane.
//!
//! ```text
//!  files | Secret --> store --> authority (the CA in use) <-- server_cert (renews, reconciles)
//!                                   |                             |
//!  gRPC SignCertificate --> server -+                        TLS identity
//!                             |
//!                        validators --> kubernetes (TokenReview, pods, Configuration)
//!                                   \-> jwks (key set of a file, a server, the Configuration)
//!
//!  OIDC discovery, key set --> oidc --> authority (what signs tokens)
//! ```
//!
//! What is decided is decided in `sentry-core`; this crate reads, writes and answers.

pub mod authority;
pub mod configuration;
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

/// Runs the service with the command line of this process, until it is asked to end.
pub fn run() -> std::process::ExitCode {
    let flags: flags::Flags = trilby_config::args::parse();
    let service = trilby_runtime::Service {
        name: "sentry",
        flags: flags.process.clone(),
        routes: axum::Router::new(),
    };
    trilby_runtime::run(service, |process| start::start(flags, process))
}
