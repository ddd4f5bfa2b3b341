//! Tests of sentry's I/O layer, using an in-memory API server and loopback connections.

#![expect(clippy::unwrap_used, reason = "tests may panic")]
#![expect(
    clippy::disallowed_methods,
    reason = "spawned tasks are dropped with the test's runtime"
)]

mod authority;
mod cluster;
mod expiry;
mod jwks;
mod kubernetes;
mod oidc;
mod recovery;
mod server;
mod tls;
mod uptime;
