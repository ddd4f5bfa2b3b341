//! The root certificates that a running sidecar trusts, and how soon they expire.

use std::fmt;

use aws_lc_rs::digest::{SHA256, digest};
use jiff::{SignedDuration, Timestamp};
use rustls_pki_types::CertificateDer;
use serde::{Deserialize, Serialize};
use trilby_diagnostics::Reason;

use crate::{pem, x509::chain};

const DAY: i64 = 24 * 3600;

/// The hex-encoded SHA-256 hash of a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Fingerprint(String);

/// The root certificates that a sidecar was started with. A running sidecar never receives new
/// roots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownRoots(Vec<Root>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Root {
    fingerprint: Fingerprint,
    not_before: Timestamp,
    not_after: Timestamp,
}

/// How close a certificate is to expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ExpiryStage {
    /// The certificate expires within 60 days.
    Days60,
    /// The certificate expires within 30 days.
    Days30,
    /// The certificate expires within 7 days.
    Days7,
    /// The certificate has expired and can no longer be used to verify peers.
    Expired,
}

// === impl Fingerprint ===

impl Fingerprint {
    /// Computes the fingerprint of `certificate`.
    pub fn of(certificate: &CertificateDer<'_>) -> Self {
        let hash = digest(&SHA256, certificate);
        let digits = |text: String, byte: &u8| text + &format!("{byte:02x}");
        Self(hash.as_ref().iter().fold(String::new(), digits))
    }
}

/// Shows the first 16 hex digits, which is enough to distinguish the roots of one cluster.
impl fmt::Display for Fingerprint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.0.get(..16).unwrap_or(&self.0))
    }
}

// === impl ExpiryStage ===

impl ExpiryStage {
    /// All expiry stages, from least to most urgent.
    pub const ALL: [Self; 4] = [Self::Days60, Self::Days30, Self::Days7, Self::Expired];

    /// Returns the reason of the pod condition for this stage. Metrics use its name as a label.
    pub fn reason(self) -> Reason {
        match self {
            Self::Days60 => Reason::Within60Days,
            Self::Days30 => Reason::Within30Days,
            Self::Days7 => Reason::Within7Days,
            Self::Expired => Reason::Expired,
        }
    }

    /// Returns the expiry stage of a certificate with this validity period, or `None` if the
    /// certificate does not expire soon.
    ///
    /// If the certificate's lifetime is under a year, the thresholds are scaled down. One day of a
    /// threshold then equals 1/365 of the lifetime. Without this scaling, a new root certificate
    /// with a 30-minute lifetime would immediately be reported as expiring.
    pub fn of(not_before: Timestamp, not_after: Timestamp, now: Timestamp) -> Option<Self> {
        let day = (not_after.duration_since(not_before).as_secs() / 365).min(DAY);
        let remaining = not_after.duration_since(now);
        let within = |days: i64| remaining <= SignedDuration::from_secs(days * day);
        match () {
            () if not_after <= now => Some(Self::Expired),
            () if within(7) => Some(Self::Days7),
            () if within(30) => Some(Self::Days30),
            () if within(60) => Some(Self::Days60),
            () => None,
        }
    }
}

// === impl KnownRoots ===

impl KnownRoots {
    /// Parses the PEM trust anchors of a sidecar. Invalid certificates are skipped, and malformed
    /// PEM yields no roots.
    pub fn from_pem(text: &str) -> Self {
        let certificates = pem::certificates(text.as_bytes()).unwrap_or_default();
        let root = |der| {
            let root = chain::parse(der)?;
            Some(Root {
                fingerprint: Fingerprint::of(der),
                not_before: chain::not_before(&root),
                not_after: chain::not_after(&root),
            })
        };
        Self(certificates.iter().filter_map(root).collect())
    }

    pub(crate) fn contains(&self, fingerprint: &Fingerprint) -> bool {
        self.0.iter().any(|root| root.fingerprint == *fingerprint)
    }

    /// Returns the root that expires last.
    fn last(&self) -> Option<&Root> {
        self.0.iter().max_by_key(|root| root.not_after)
    }

    /// Returns an iterator over the root certificates. Each item holds the fingerprint, the start
    /// of validity and the expiry time.
    pub fn iter(&self) -> impl Iterator<Item = (&Fingerprint, Timestamp, Timestamp)> {
        let roots = self.0.iter();
        roots.map(|root| (&root.fingerprint, root.not_before, root.not_after))
    }

    /// Returns the latest expiry time of any root, or `None` if there are no roots.
    pub fn not_after(&self) -> Option<Timestamp> {
        self.last().map(|root| root.not_after)
    }

    /// Returns the fingerprint of the root that expires last.
    pub fn last_fingerprint(&self) -> Option<&Fingerprint> {
        self.last().map(|root| &root.fingerprint)
    }

    /// Returns the root certificates that are also in `bundle`. Roots that are missing from
    /// `bundle` cannot verify any newly issued certificate.
    #[must_use]
    pub fn within(&self, bundle: &Self) -> Self {
        let mut shared = self.clone();
        shared.0.retain(|root| bundle.contains(&root.fingerprint));
        shared
    }

    /// Returns the expiry stage of the root certificate that expires last, or `None` if that
    /// certificate does not expire soon. If there are no root certificates, the stage is `Expired`.
    pub fn expiry(&self, now: Timestamp) -> Option<ExpiryStage> {
        let of = |root: &Root| ExpiryStage::of(root.not_before, root.not_after, now);
        self.last().map_or(Some(ExpiryStage::Expired), of)
    }
}
