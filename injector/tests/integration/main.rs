//! Integration tests of the injector.

#![expect(clippy::unwrap_used, reason = "tests may panic")]

mod common;
mod logs;
mod namespaces;
mod retries;
mod startup;
mod upkeep;
mod uptime;
mod webhook;
