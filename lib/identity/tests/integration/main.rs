//! Integration tests of certificates and mTLS.

#![expect(clippy::unwrap_used, reason = "tests may panic")]

mod mtls;
mod provider;
