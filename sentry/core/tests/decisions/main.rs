//! Tests of the public API of `trilby-sentry-core`.

#![expect(clippy::unwrap_used, reason = "tests may panic")]

mod bundle;
mod common;
mod fuzz;
mod issue;
mod jwks;
mod jwt;
mod kubernetes;
mod request;
