//! What happened to the bundle, for people.

use std::fmt::Display;

use jiff::Timestamp;
use rustls_pki_types::CertificateDer;
use trilby_diagnostics::Reason;

use super::{Fingerprint, STATE_KEY};

/// What happened to the bundle: an Event, and a line of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BundleEvent {
    /// In one word.
    pub reason: &'static str,
    /// In a sentence.
    pub note: String,
    /// Whether somebody should look at it.
    pub is_warning: bool,
}

type Root = CertificateDer<'static>;

/// For those who can't verify the present issuer.
const UNREACHED: &str = "; sidecars that trust only older root certificates can't verify its \
                         certificates: restart their pods";

// === impl BundleEvent ===

impl BundleEvent {
    fn new(reason: &'static str, is_warning: bool, note: impl Display) -> Self {
        let note = note.to_string();
        Self {
            reason,
            note,
            is_warning,
        }
    }

    /// It does not sign yet.
    pub(super) fn published(root: &Root) -> Self {
        let root = Fingerprint::of(root);
        let note = format!("root certificate {root} was published; it signs after a rotation");
        Self::new("RootPublished", false, note)
    }

    /// `follow`: whether sidecars that know only earlier roots verify what it signs.
    pub(super) fn activated(root: &Root, follow: bool) -> Self {
        Self::replaced("RootActivated", "the CA was rotated to", root, follow)
    }

    /// As [`Self::activated`], of an authority that sentry did not choose.
    pub(super) fn adopted(root: &Root, follow: bool) -> Self {
        let note = "the CA was replaced from outside sentry by";
        Self::replaced("RootAdopted", note, root, follow)
    }

    fn replaced(reason: &'static str, note: &str, root: &Root, follow: bool) -> Self {
        let (root, rest) = (Fingerprint::of(root), if follow { "" } else { UNREACHED });
        Self::new(
            reason,
            !follow,
            format!("{note} root certificate {root}{rest}"),
        )
    }

    pub(super) fn removed(root: &Root, expired: bool) -> Self {
        let why = if expired {
            "it expired"
        } else {
            "no running sidecar needs it"
        };
        let root = Fingerprint::of(root);
        let note = format!("root certificate {root} was removed: {why}");
        Self::new("RootRemoved", false, note)
    }

    pub(super) fn completed() -> Self {
        let note = "root certificates that running sidecars need were missing and were added \
                    again; to remove them, annotate Secret dapr-trust-bundle with \
                    trilby.dev/forget-roots=true";
        Self::new("TrustBundleCompleted", true, note)
    }

    pub(super) fn kept_current() -> Self {
        let note = "a CA that had been rotated out was put back, probably by a Helm release with \
                    old values; the current CA was restored";
        Self::new("TrustBundleRestored", true, note)
    }

    pub(crate) fn emptied() -> Self {
        let note = "Secret dapr-trust-bundle was emptied; its contents were restored, because \
                    running sidecars trust them";
        Self::new("TrustBundleRestored", true, note)
    }

    pub(super) fn refused() -> Self {
        let note = "trilby.dev/rotate was ignored: this CA was not made by sentry; to replace it, \
                    put a new one into Secret dapr-trust-bundle";
        Self::new("RotationRejected", true, note)
    }

    pub(super) fn postponed() -> Self {
        let note = "trilby.dev/rotate was ignored: sidecars that run since many rotations ago would be cut \
                    off; restart their pods, then ask again";
        Self::new("RotationRejected", true, note)
    }

    pub(crate) fn repaired<'a>(names: impl Iterator<Item = &'a String>) -> Self {
        let names = names.cloned().collect::<Vec<_>>().join(" and ");
        let note = format!("{names} differed from Secret dapr-trust-bundle and was overwritten");
        Self::new("TrustBundleRepaired", true, note)
    }

    pub(crate) fn state_lost() -> Self {
        let note = format!("{STATE_KEY} of Secret dapr-trust-bundle was unreadable and replaced");
        Self::new("RotationStateLost", true, note)
    }

    pub(crate) fn expires(end: Timestamp) -> Self {
        let note = format!(
            "the CA expires at {end} and is not rotated: put a new one into Secret dapr-trust-bundle"
        );
        Self::new(Reason::CaExpiring.name(), true, note)
    }
}
