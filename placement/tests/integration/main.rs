//! Integration tests of the placement service.

#![expect(clippy::expect_used, clippy::unwrap_used, reason = "tests may panic")]

mod common;
mod limits;
mod mtls;
mod streams;
mod unreachable;
mod uptime;
