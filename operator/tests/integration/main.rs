//! Integration tests of the operator.

#![expect(clippy::unwrap_used, reason = "tests may panic")]

mod api;
mod configurations;
mod load;
mod uptime;
