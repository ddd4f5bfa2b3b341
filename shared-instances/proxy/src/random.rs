//! Random numbers that are not cryptographically secure.

use std::hash::{BuildHasher, Hasher, RandomState};

/// Returns a random number that is good enough for jitter. The randomness comes from the standard
/// library, which gives each new hasher different keys.
pub(crate) fn number() -> u64 {
    RandomState::new().build_hasher().finish()
}
