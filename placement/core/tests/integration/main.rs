//! Integration tests of placement's decisions.

#![expect(clippy::expect_used, reason = "tests may panic")]

mod rounds;
mod simulation;
