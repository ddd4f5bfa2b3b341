//! Tests with the programs that users run next to `trilby server`. `cargo xtask ecosystem` runs them.

mod consul;
mod systemd;
