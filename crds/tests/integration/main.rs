//! Integration tests of the CRDs.

#![expect(clippy::unwrap_used, reason = "tests may panic")]

mod samples;
mod yaml;
