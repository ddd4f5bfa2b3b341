//! Integration tests of the Kubernetes helpers.

#![expect(clippy::expect_used, clippy::unwrap_used, reason = "tests may panic")]

mod ca_bundle;
mod lease;
mod watch;
