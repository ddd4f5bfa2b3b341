//! Fuzz targets for the code that reads untrusted input (docs/testing/method.md).
//!
//! `cargo xtask fuzz` runs the targets under libFuzzer. `cargo test -p trilby-fuzz` replays the
//! inputs in `corpus/` through the same functions. Each module describes the format of its input.

#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a target reports a finding by panicking"
)]

mod admission;
mod certificates;
mod conversion;
mod fixtures;
mod jwts;
mod keys;
mod prometheus;
mod records;
mod routes;
mod schedules;
mod store;

/// A function that processes one input, and panics if an invariant does not hold.
pub type Target = fn(&[u8]);

/// All targets by name. The name is also the target's directory in `corpus/`.
pub const TARGETS: [(&str, Target); 10] = [
    ("admission", admission::check),
    ("certificates", certificates::check),
    ("conversion", conversion::check),
    ("jwts", jwts::check),
    ("keys", keys::check),
    ("prometheus", prometheus::check),
    ("records", records::check),
    ("routes", routes::check),
    ("schedules", schedules::check),
    ("store", store::check),
];

/// Returns the target with this name.
pub fn target(name: &str) -> Option<Target> {
    let found = TARGETS.iter().find(|(known, _)| *known == name);
    found.map(|(_, target)| *target)
}
