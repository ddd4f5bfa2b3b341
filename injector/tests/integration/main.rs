//! Integration tests of the injector.

#![expect(clippy::unwrap_used, reason = "tests may panic")]

mod common;
mod logs;
mod namespaces;
mod profiles;
mod retries;
mod rollouts;
mod startup;
mod upkeep;
mod uptime;
mod webhook;
