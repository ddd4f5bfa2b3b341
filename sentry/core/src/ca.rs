//! The certificate authority in use, how others are made, and what decisions about them depend on.

use jiff::{SignedDuration, Timestamp};

use crate::bundle::{Bundle, Parts};
use crate::reconcile::names::Names;
use crate::rotation::{ExpiryStage, KnownRoots, State};
use crate::{Result, generate::Profile, jwt, random::Random};

/// How authorities and tokens are made and replaced.
#[derive(Debug, Clone)]
pub struct CaConfig {
    /// Where the parts are stored.
    pub names: Names,
    /// What new authorities are like.
    pub profile: Profile,
    /// Whether authorities that sentry made are replaced by age.
    pub rotates_by_age: bool,
    /// How long an authority signs before the next takes over; never longer than two thirds of
    /// its issuer's life.
    pub rotation_interval: SignedDuration,
    /// How long workload certificates live: so long an authority's root is needed after its
    /// last signature.
    pub workload_ttl: SignedDuration,
    /// How tokens are made, if they are.
    pub tokens: Option<jwt::Options>,
    /// Name of the key of tokens; checked even if none are made.
    pub key_id: Option<String>,
}

/// What people ask for, by annotations of the Secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RotationRequest {
    /// `trilby.dev/rotate`: a text that was not there before asks for a rotation now.
    pub rotate: Option<String>,
    /// `trilby.dev/forget-roots`: the bundle counts as it stands, earlier roots are given up.
    pub forget: bool,
}

/// What a plan depends on besides what was read.
#[derive(Clone, Copy)]
pub struct Inputs<'a> {
    /// How authorities are made.
    pub config: &'a CaConfig,
    /// What this process signs with, if it does already.
    pub in_use: Option<&'a Ca>,
    /// Whether to take steps of a rotation; without, only one that can't wait is done.
    pub rotates: bool,
    /// The roots of each running sidecar; `None` as long as they are not known.
    pub known: Option<&'a [KnownRoots]>,
    /// The present.
    pub now: Timestamp,
    /// For new keys.
    pub random: &'a dyn Random,
}

/// A certificate authority in use.
#[derive(Debug)]
pub struct Ca {
    /// Signs certificates.
    pub bundle: Bundle,
    /// Signs tokens, if they are made.
    pub tokens: Option<jwt::Signer>,
    pub(crate) parts: Parts,
    pub(crate) state: Option<State>,
    pub(crate) expiry: Option<ExpiryStage>,
}

// === impl Inputs ===

impl Inputs<'_> {
    pub(crate) fn generate(&self) -> Result<Parts> {
        let parts = self.config.profile.generate(self.now, self.random);
        parts.map_err(|error| error.during("the certificates of a new CA could not be made"))
    }
}

// === impl Ca ===

impl Ca {
    /// The roots that a sidecar learns which starts now.
    pub fn roots(&self) -> KnownRoots {
        KnownRoots::from_pem(self.bundle.anchors_pem())
    }

    /// Whether it signs and publishes what the other does.
    pub fn is_same(&self, other: &Self) -> bool {
        let tokens = |ca: &Self| ca.tokens.as_ref().map(|signer| signer.parts.clone());
        self.parts == other.parts && tokens(self) == tokens(other)
    }

    /// What is remembered of it, at least that it was in use.
    pub(crate) fn memory(&self) -> State {
        let mut state = self.state.clone().unwrap_or_default();
        state.kept = Some(self.parts.as_text());
        state
    }
}
