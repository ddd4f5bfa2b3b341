//! Integration tests of the scheduler's decisions.

#![expect(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "tests may panic"
)]

mod delivery;
mod horizon;
mod simulation;
