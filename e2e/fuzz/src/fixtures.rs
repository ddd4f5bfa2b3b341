//! A fixed time, key and identity, so that every input behaves the same in each run.

use std::sync::LazyLock;

use aws_lc_rs::signature::Ed25519KeyPair;
use jiff::Timestamp;
use trilby_identity_core::{TrustDomain, Workload};

/// 2026-02-03T04:05:06Z.
pub(crate) const NOW: Timestamp = Timestamp::constant(1_770_091_506, 0);

/// Value of each byte in the seed of [`KEY`].
pub(crate) const SEED_BYTE: u8 = 1;

/// Key that signs fuzz inputs, so that they pass the signature check and reach the code behind it.
/// The fuzzer cannot produce a valid signature by mutation.
pub(crate) static KEY: LazyLock<Ed25519KeyPair> =
    LazyLock::new(|| Ed25519KeyPair::from_seed_unchecked(&[SEED_BYTE; 32]).unwrap());

/// Returns the identity that requests a certificate.
pub(crate) fn workload() -> Workload {
    Workload::new(TrustDomain::new("public").unwrap(), "shop", "cart")
}
