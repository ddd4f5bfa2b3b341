//! The rotation state, which is persisted in the same Secret as the trust bundle.
//!
//! The state has its own key in the Secret. After a rollback to Dapr, Dapr's sentry ignores this
//! key and can still read the bundle's three keys. Because the bundle and the state share one
//! Secret, a single write updates both atomically.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::Fingerprint;
use crate::bundle::Parts;

/// Key of the rotation state in the trust bundle Secret.
pub const STATE_KEY: &str = "trilby-rotation.json";

/// The persisted state of CA rotation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct State {
    /// A copy of the bundle that sentry last wrote or validated. If the Secret loses its bundle,
    /// sentry restores this copy. If another CA replaces the bundle, sentry uses this copy to
    /// cross-sign the new CA.
    pub kept: Option<Parts>,
    /// The CA that becomes active at the next rotation. Its root is already published.
    pub next: Option<Next>,
    /// Time at which the current CA replaced its predecessor, or `None` for the first CA.
    pub activated_at: Option<Timestamp>,
    /// The CAs that have been replaced, oldest first.
    pub retired: Vec<Retired>,
    /// The last value of the `trilby.dev/rotate` annotation that sentry handled.
    pub request: Option<String>,
}

/// The CA that becomes active at the next rotation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Next {
    /// Root certificate, issuer certificate and issuer key of the next CA.
    pub parts: Parts,
    /// Time when this CA's root certificate was published. Sidecars that start after this time
    /// receive that root certificate.
    pub published_at: Timestamp,
}

/// A CA that has been replaced and no longer signs workload certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Retired {
    /// Fingerprint of the retired root certificate.
    pub root: Fingerprint,
    /// Fingerprint of the retired issuer certificate, if known.
    pub issuer: Option<Fingerprint>,
    /// Time at which the CA stopped signing workload certificates.
    pub at: Timestamp,
    /// True if sentry itself replaced this CA in a rotation. If the flag is set, sentry does not
    /// reactivate this CA when another tool writes the CA back to the Secret.
    pub rotated: bool,
    /// The retired CA, including its issuer key. The CA is stored for as long as its root
    /// certificate is trusted. It cross-signs every later CA directly, because a path through the
    /// CAs in between could expire too early.
    #[serde(default)]
    pub bridge: Option<Parts>,
}

// === impl State ===

impl State {
    /// Parses the JSON produced by [`State::write`].
    ///
    /// # Errors
    /// Fails if `text` is not a valid rotation state.
    pub fn read(text: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(text)
    }

    /// Serializes the state as JSON. The result contains private keys.
    ///
    /// # Errors
    /// Returns the serializer's error. No state is known to cause one.
    pub fn write(&self) -> serde_json::Result<Zeroizing<Vec<u8>>> {
        serde_json::to_vec(self).map(Zeroizing::new)
    }
}
