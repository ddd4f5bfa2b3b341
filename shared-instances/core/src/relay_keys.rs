//! Generates and rotates the secrets from which relays and proxies derive their TLS keys
//! (`docs/adr/0028`).
//!
//! ```text
//!                     next   current   previous
//! before a rotation    C       B          A
//! after it             D       C          B
//! ```
//!
//! Each process presents the current key, and trusts all three. A process that has seen a rotation
//! and one that has not therefore accept each other, so a rotation needs no coordination.

use std::fmt;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use trilby_model::shared::RELAY_KEYS;

use crate::tokens::{ENTROPY_BYTES, PROPAGATION_DELAY, later, text};

/// Secret annotation that records when the keys were last rotated.
pub(crate) const ROTATED_ANNOTATION: &str = "trilby.dev/relay-keys-rotated";

/// The relay keys in a shared instance's Secret. The `Debug` output omits the keys.
#[derive(Clone, PartialEq, Eq)]
pub struct RelayKeys {
    /// The next, the current and the previous key.
    keys: [String; 3],
    rotated: Timestamp,
}

impl RelayKeys {
    /// Creates the initial keys of a shared instance from random bytes.
    pub fn new(entropy: [[u8; ENTROPY_BYTES]; 3], now: Timestamp) -> Self {
        Self {
            keys: entropy.map(|bytes| BASE64_URL_SAFE_NO_PAD.encode(bytes)),
            rotated: now,
        }
    }

    /// Reads the keys from a Secret. Returns `None` unless the Secret has three keys. Keys without a
    /// valid timestamp are due for a rotation.
    pub fn read(secret: &Secret) -> Option<Self> {
        let text = text(secret, RELAY_KEYS)?;
        let keys: Vec<_> = text.split_whitespace().map(str::to_owned).collect();
        let annotations = secret.metadata.annotations.as_ref();
        let rotated = annotations.and_then(|all| all.get(ROTATED_ANNOTATION)?.parse().ok());
        Some(Self {
            keys: keys.try_into().ok()?,
            rotated: rotated.unwrap_or(Timestamp::UNIX_EPOCH),
        })
    }

    /// Rotates the keys by one position if that is due.
    #[must_use]
    pub fn step(self, entropy: [u8; ENTROPY_BYTES], now: Timestamp, every: SignedDuration) -> Self {
        if now < self.due(every) {
            return self;
        }
        let [next, current, _] = self.keys;
        Self {
            keys: [BASE64_URL_SAFE_NO_PAD.encode(entropy), next, current],
            rotated: now,
        }
    }

    /// Returns the time of the next rotation. It waits until all pods have the last one.
    pub fn due(&self, every: SignedDuration) -> Timestamp {
        later(self.rotated, every.max(PROPAGATION_DELAY))
    }

    /// Returns the value of the Secret's key `relay-keys`.
    pub(crate) fn data(&self) -> String {
        self.keys.join("\n") + "\n"
    }

    pub(crate) const fn rotated(&self) -> Timestamp {
        self.rotated
    }
}

impl fmt::Debug for RelayKeys {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("RelayKeys")
            .field("rotated", &self.rotated)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const DAY: SignedDuration = SignedDuration::from_hours(24);

    fn initial() -> RelayKeys {
        let entropy = [1, 2, 3].map(|byte| [byte; ENTROPY_BYTES]);
        RelayKeys::new(entropy, Timestamp::UNIX_EPOCH)
    }

    fn after(keys: &RelayKeys, time: SignedDuration, every: SignedDuration) -> RelayKeys {
        let now = keys.rotated + time;
        keys.clone().step([9; ENTROPY_BYTES], now, every)
    }

    #[rstest]
    #[case::on_time(DAY)]
    #[case::after_a_long_outage(DAY * 1_000)]
    fn both_sides_of_a_rotation_trust_each_other(#[case] time: SignedDuration) {
        let old = initial();
        let new = after(&old, time, DAY);
        assert_ne!(new.keys[1], old.keys[1]);
        assert!(old.keys.contains(&new.keys[1]) && new.keys.contains(&old.keys[1]));
        assert!(!new.keys.contains(&old.keys[2]));
    }

    #[rstest]
    #[case::not_due(DAY / 2, DAY)]
    #[case::not_propagated(PROPAGATION_DELAY / 2, SignedDuration::from_secs(1))]
    fn keys_stay(#[case] time: SignedDuration, #[case] every: SignedDuration) {
        assert_eq!(after(&initial(), time, every), initial());
    }

    #[test]
    fn debug_output_omits_keys() {
        let keys = initial();
        let printed = format!("{keys:?}");
        assert!(keys.keys.iter().all(|key| !printed.contains(key)));
    }
}
