//! The active CA with its roots and its stored state, the settings for generating new CAs, and the
//! inputs of reconciliation.

mod known_roots;
mod names;
mod state;

use jiff::{SignedDuration, Timestamp};

use crate::bundle::{Bundle, Parts};
use crate::{Result, generate::Profile, jwt, random::Random};

pub use known_roots::{ExpiryStage, Fingerprint, KnownRoots};
pub use names::{Entries, Names, Writes};
pub use state::{Next, Retired, STATE_KEY, State};

/// Settings for generating and rotating the CA, and for issuing JWTs.
#[derive(Debug, Clone)]
pub struct CaConfig {
    /// File paths or Secret keys under which the CA is stored.
    pub names: Names,
    /// Parameters of newly generated CAs.
    pub profile: Profile,
    /// If true, a CA that sentry generated is rotated automatically when its age reaches
    /// `rotation_interval`.
    pub rotates_by_age: bool,
    /// If true, `rotates_by_age` also applies to a CA that is valid for longer than a newly
    /// generated CA. A user chose that lifetime, and may have distributed the CA's root elsewhere.
    pub rotates_long_lived: bool,
    /// How long a CA signs certificates before it is rotated. Rotation happens earlier if two
    /// thirds of the issuer certificate's lifetime have passed.
    pub rotation_interval: SignedDuration,
    /// Lifetime of workload certificates. A CA's root certificate must stay trusted for this long
    /// after the CA signs its last certificate.
    pub workload_ttl: SignedDuration,
    /// Options for issuing JWT SVIDs, or `None` if they are disabled.
    pub tokens: Option<jwt::Options>,
    /// ID of the JWT signing key. Sentry checks this ID against the stored JWKS even if JWT SVIDs
    /// are disabled.
    pub key_id: Option<String>,
}

/// Actions that an administrator requested by annotating the trust bundle Secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RotationRequest {
    /// Value of `trilby.dev/rotate`. Each new value requests an immediate rotation.
    pub rotate: Option<String>,
    /// True if `trilby.dev/forget-roots` is set. Sentry then accepts the stored bundle unchanged
    /// and drops the root certificates of earlier CAs.
    pub forget: bool,
}

/// Inputs of reconciliation other than the contents of the store.
#[derive(Clone, Copy)]
pub struct Inputs<'a> {
    /// Settings for generating and rotating the CA.
    pub config: &'a CaConfig,
    /// The CA that this process currently signs with, or `None` at startup.
    pub in_use: Option<&'a Ca>,
    /// If true, all rotation steps that are due are performed. If false, the CA is rotated only if
    /// its rotation is overdue.
    pub rotates: bool,
    /// The sets of root certificates that running sidecars trust, or `None` until the pods have
    /// been listed.
    pub known: Option<&'a [KnownRoots]>,
    /// The current time.
    pub now: Timestamp,
    /// Source of randomness for new keys and serial numbers.
    pub random: &'a dyn Random,
}

/// The active CA, with the JWT signer and the rotation state that belong to it.
#[derive(Debug)]
pub struct Ca {
    /// Trust bundle that signs workload certificates.
    pub bundle: Bundle,
    /// Signer of JWT SVIDs, or `None` if they are disabled.
    pub tokens: Option<jwt::Signer>,
    pub(crate) parts: Parts,
    pub(crate) state: Option<State>,
    pub(crate) expiry: Option<ExpiryStage>,
}

// === impl Inputs ===

impl Inputs<'_> {
    pub(crate) fn generate(&self) -> Result<Parts> {
        let parts = self.config.profile.generate(self.now, self.random);
        parts.map_err(|error| error.during("failed to generate the certificates of a new CA"))
    }
}

// === impl Ca ===

impl Ca {
    /// Returns the root certificates that a newly started sidecar receives.
    pub fn roots(&self) -> KnownRoots {
        KnownRoots::from_pem(self.bundle.anchors_pem())
    }

    /// Returns true if both CAs have the same trust bundle, JWT signing key and JWKS.
    pub fn is_same(&self, other: &Self) -> bool {
        let tokens = |ca: &Self| ca.tokens.as_ref().map(|signer| signer.parts.clone());
        self.parts == other.parts && tokens(self) == tokens(other)
    }

    /// Returns a copy of the in-memory rotation state. In the copy, the last known bundle (`kept`)
    /// is the bundle of this CA.
    pub(crate) fn remembered_state(&self) -> State {
        let mut state = self.state.clone().unwrap_or_default();
        state.kept = Some(self.parts.as_text());
        state
    }
}
