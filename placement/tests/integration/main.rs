//! Integration tests of the placement service.

#![expect(clippy::expect_used, clippy::unwrap_used, reason = "tests may panic")]

mod api_server;
mod common;
mod limits;
mod mtls;
mod replicas;
mod streams;
mod unreachable;
mod uptime;
