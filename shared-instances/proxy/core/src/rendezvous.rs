//! Rendezvous hashing, which assigns each key to an endpoint name. Every proxy computes the same
//! assignment. Adding or removing a name moves only the keys that this name gains or loses.

use std::hash::Hasher;

use fnv::FnvHasher;

/// Hashes a sequence of strings. The result is stable across processes and releases.
pub fn hash(parts: &[&str]) -> u64 {
    let mut hasher = FnvHasher::default();
    for part in parts {
        hasher.write(part.as_bytes());
        // Separate the parts with a byte that never occurs in UTF-8, so that ("ab", "c") and ("a",
        // "bc") hash differently.
        hasher.write_u8(0xff);
    }
    hasher.finish()
}

/// Returns the weight of `name` for `key`. Both arguments are results of [`hash`]. The name with
/// the highest weight owns the key.
pub fn weight(key: u64, name: u64) -> u64 {
    // FNV produces similar high bits for short strings. The finalizer of SplitMix64 mixes them.
    let mut mixed = key ^ name.rotate_left(32);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
