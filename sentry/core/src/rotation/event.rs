//! Events that report changes to the trust bundle.

use std::fmt::Display;

use jiff::Timestamp;
use rustls_pki_types::CertificateDer;
use trilby_diagnostics::{Reason, Severity};

use crate::ca::{Fingerprint, STATE_KEY};

/// A change to the trust bundle, which is reported as a Kubernetes Event and in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BundleEvent {
    /// Reason of the Event.
    pub reason: Reason,
    /// Human-readable message of the Event.
    pub note: String,
}

type Root = CertificateDer<'static>;

/// Text that is appended to an Event message if the new issuer cannot be verified with older root
/// certificates.
const RESTART_HINT: &str = "; restart pods whose sidecars trust only older root certificates, because they cannot verify \
     certificates from the new CA";

// === impl BundleEvent ===

impl BundleEvent {
    fn new(reason: Reason, note: impl Display) -> Self {
        let note = note.to_string();
        Self { reason, note }
    }

    /// Returns true if the Event reports a problem.
    pub fn is_warning(&self) -> bool {
        self.reason.severity() != Severity::Info
    }

    /// Reports that sentry published the root certificate of the next CA. That CA does not sign
    /// certificates yet.
    pub(super) fn published(root: &Root) -> Self {
        let root = Fingerprint::of(root);
        let note = format!(
            "published root certificate {root}, which becomes active at the next CA rotation"
        );
        Self::new(Reason::RootPublished, note)
    }

    /// Reports that sentry rotated the CA. `cross_signed` is true if the earlier root certificates
    /// are enough to verify the new issuer.
    pub(super) fn activated(root: &Root, cross_signed: bool) -> Self {
        Self::replaced(
            Reason::RootActivated,
            "the CA was rotated to",
            root,
            cross_signed,
        )
    }

    /// Reports that a user or tool replaced the CA. See [`Self::activated`] for `cross_signed`.
    pub(super) fn adopted(root: &Root, cross_signed: bool) -> Self {
        let note = "the CA was replaced outside sentry and now uses";
        Self::replaced(Reason::RootAdopted, note, root, cross_signed)
    }

    fn replaced(reason: Reason, note: &str, root: &Root, cross_signed: bool) -> Self {
        let root = Fingerprint::of(root);
        let note = format!("{note} root certificate {root}");
        if cross_signed {
            Self::new(reason, note)
        } else {
            Self::new(Reason::RootNotCrossSigned, note + RESTART_HINT)
        }
    }

    pub(super) fn removed(root: &Root, expired: bool) -> Self {
        let why = if expired {
            "it expired"
        } else {
            "no running sidecar needs it"
        };
        let root = Fingerprint::of(root);
        let note = format!("root certificate {root} was removed: {why}");
        Self::new(Reason::RootRemoved, note)
    }

    pub(super) fn completed() -> Self {
        let note = "restored missing root certificates that running sidecars need; to remove them \
             permanently, annotate Secret dapr-trust-bundle with trilby.dev/forget-roots=true";
        Self::new(Reason::TrustBundleCompleted, note)
    }

    pub(super) fn kept_current() -> Self {
        let note = "the current CA was overwritten with an earlier, rotated CA, probably by a Helm \
             release with old values; restored the current CA";
        Self::new(Reason::TrustBundleRestored, note)
    }

    pub(crate) fn emptied() -> Self {
        let note = "Secret dapr-trust-bundle was emptied; restored its contents, because running \
             sidecars still trust this CA";
        Self::new(Reason::TrustBundleRestored, note)
    }

    pub(super) fn rotation_rejected() -> Self {
        let note = "ignored trilby.dev/rotate because sentry did not generate this CA; to replace the \
             CA, store a new one in Secret dapr-trust-bundle";
        Self::new(Reason::RotationRejected, note)
    }

    pub(super) fn postponed() -> Self {
        let note = "ignored trilby.dev/rotate because sidecars that started many rotations ago could not \
             verify the new CA; restart their pods, then request the rotation again";
        Self::new(Reason::RotationRejected, note)
    }

    pub(crate) fn repaired<'a>(names: impl Iterator<Item = &'a String>) -> Self {
        let names = names.cloned().collect::<Vec<_>>().join(" and ");
        let note = format!(
            "overwrote {names} in ConfigMap dapr-trust-bundle, which differed from Secret \
             dapr-trust-bundle"
        );
        Self::new(Reason::TrustBundleRepaired, note)
    }

    pub(crate) fn state_lost() -> Self {
        let note = format!("replaced unreadable {STATE_KEY} in Secret dapr-trust-bundle");
        Self::new(Reason::RotationStateLost, note)
    }

    pub(crate) fn expires(end: Timestamp) -> Self {
        let note = format!(
            "the CA expires at {end} and is not rotated automatically; store a new CA in Secret \
             dapr-trust-bundle"
        );
        Self::new(Reason::CaExpiring, note)
    }
}
