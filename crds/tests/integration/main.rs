//! Integration tests of the CRDs.

#![expect(clippy::unwrap_used, reason = "tests may panic")]

mod frozen;
mod reference;
mod samples;
mod yaml;
