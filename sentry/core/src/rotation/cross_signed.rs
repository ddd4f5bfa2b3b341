//! A parsed trust bundle with a cross-signed issuer chain. Through the cross-signatures, the chain
//! can be verified with any of several root certificates (roots).
//!
//! ```text
//!  chain:   issuer 3 <- cross 3 <- issuer 2 <- cross 2 <- issuer 1
//!              |                      |                      |
//!  signed by root 3                root 2                 root 1
//! ```
//!
//! In the chain, long-lived roots come before short-lived roots, regardless of creation order. This
//! ensures that the certificates on the path to a root stay valid at least as long as that root.
//!
//! `cross 3` has the subject and public key of `root 3`, but is signed by `issuer 2`. A peer that
//! trusts any one of the roots accepts certificates from `issuer 3` until that root expires.
//!
//! An earlier CA that cross-signs a later root is called a bridge.

use std::cmp::Reverse;

use jiff::Timestamp;
use rustls_pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use zeroize::Zeroizing;

use crate::ca::{Fingerprint, KnownRoots};
use crate::x509::chain;
use crate::x509::extension::{self, KeyUsage};
use crate::x509::template::{self, Template};
use crate::{Result, bundle::Parts, ca::Inputs, generate, key::PrivateKey, pem};

/// Maximum number of certificates in the issuer chain, because peers limit the size of a TLS
/// handshake. The oldest roots are dropped first.
const MAX_CHAIN_LEN: usize = 16;
/// Number of certificates that a rotation adds to the chain: the new issuer, and the new root
/// cross-signed by the previous issuer.
const CERTS_PER_ROTATION: usize = 2;

type Certificate = CertificateDer<'static>;

/// A trust bundle with its roots and issuer chain decoded from PEM.
#[derive(Clone)]
pub(super) struct CrossSignedBundle {
    pub(super) anchors: Vec<Certificate>,
    /// The issuer chain without a root, starting with the issuer. Each certificate is signed by the
    /// next one.
    pub(super) chain: Vec<Certificate>,
    key: Zeroizing<Vec<u8>>,
}

/// Returns the expiry time of `certificate`, or `None` if it cannot be parsed.
pub(super) fn expires_at(certificate: &Certificate) -> Option<Timestamp> {
    chain::parse(certificate).map(|certificate| chain::not_after(&certificate))
}

// === impl CrossSignedBundle ===

impl CrossSignedBundle {
    pub(super) fn read(parts: &Parts) -> Result<Self> {
        let [anchors, mut chain] = parts.certificates()?;
        let last = chain.last().and_then(chain::parse);
        if last.is_some_and(|last| chain::self_signed(&last)) {
            chain.pop();
        }
        Ok(Self {
            anchors,
            chain,
            key: parts.issuer_key.clone(),
        })
    }

    /// Encodes the bundle as PEM. If a part is the same as in `before`, its original bytes are
    /// kept, including comments.
    pub(super) fn write(&self, before: &Parts) -> Parts {
        let text = |current: &[_], previous: Option<&Vec<_>>, text: &Vec<u8>| match previous {
            Some(previous) if previous == current => text.clone(),
            _ => pem::encode_certificates(current).into_bytes(),
        };
        let previous = Self::read(before).ok();
        let (anchors, chain) = previous.map(|old| (old.anchors, old.chain)).unzip();
        Parts {
            anchors: text(&self.anchors, anchors.as_ref(), &before.anchors),
            issuer_chain: text(&self.chain, chain.as_ref(), &before.issuer_chain),
            issuer_key: self.key.clone(),
        }
    }

    pub(super) fn issuer(&self) -> Option<X509Certificate<'_>> {
        self.chain.first().and_then(chain::parse)
    }

    pub(super) fn is_sentry_generated(&self) -> bool {
        let issuer = self.issuer();
        issuer.is_some_and(|issuer| generate::is_sentry_generated(&issuer))
    }

    /// Returns the root certificates that can verify the chain. Each root is paired with the number
    /// of chain certificates on the path to that root.
    fn reached(&self, now: Timestamp) -> Vec<(&Certificate, usize)> {
        let chain: Vec<_> = self.chain.iter().filter_map(chain::parse).collect();
        let reached = |root| Some((root, chain::reach(&chain, &chain::parse(root)?, now)?));
        self.anchors.iter().filter_map(reached).collect()
    }

    /// Returns the root certificate with the shortest path from the issuer, and the number of chain
    /// certificates on that path. In a tie, the root that expires last is chosen. A tie occurs, for
    /// example, if a root was reissued with the same key.
    pub(super) fn active(&self, now: Timestamp) -> Option<(&Certificate, usize)> {
        let reached = self.reached(now).into_iter();
        reached.min_by_key(|(root, length)| (*length, Reverse(expires_at(root))))
    }

    fn leads_to(&self, root: &Certificate, now: Timestamp) -> bool {
        let mut reached = self.reached(now).into_iter();
        reached.any(|(reached, _)| reached == root)
    }

    /// Returns true if a sidecar still needs the certificate `root`. `known` holds the root
    /// certificates that the sidecar trusts. The sidecar needs only the trusted root with the
    /// shortest path from the issuer.
    pub(super) fn is_needed_by(
        &self,
        known: &KnownRoots,
        root: &Certificate,
        now: Timestamp,
    ) -> bool {
        let mut reached = self.reached(now);
        reached.retain(|(root, _)| known.contains(&Fingerprint::of(root)));
        let newest = reached.iter().min_by_key(|(_, length)| *length);
        newest.is_some_and(|(newest, _)| *newest == root)
    }

    /// Returns true if another rotation would make the chain longer than [`MAX_CHAIN_LEN`].
    pub(super) fn is_full(&self) -> bool {
        self.chain.len() + CERTS_PER_ROTATION > MAX_CHAIN_LEN
    }

    /// Returns true if one of the `known` root certificates could still verify the chain after
    /// another rotation. Also returns true if none of these roots can verify the current chain.
    pub(super) fn can_still_lead_to(&self, known: &KnownRoots, now: Timestamp) -> bool {
        let mut reached = self.reached(now);
        reached.retain(|(root, _)| known.contains(&Fingerprint::of(root)));
        let nearest = reached
            .iter()
            .map(|(_, length)| length + CERTS_PER_ROTATION)
            .min();
        nearest.is_none_or(|length| length <= MAX_CHAIN_LEN)
    }

    /// Appends `roots` to the trust anchors, skipping duplicates.
    pub(super) fn keep_roots(&mut self, roots: &[Certificate]) {
        for root in roots {
            if !self.anchors.contains(root) {
                self.anchors.push(root.clone());
            }
        }
    }

    /// Inserts `root` as the second trust anchor. The active root certificate stays in first
    /// position, because tools inspect the first trust anchor.
    pub(super) fn announce(&mut self, root: &Certificate) {
        if !self.anchors.contains(root) {
            self.anchors.insert(self.anchors.len().min(1), root.clone());
        }
    }

    /// Makes this bundle the successor of `old`. Copies the root certificates of `old` into this
    /// bundle. Also extends the chain with cross-signed certificates, so that the roots of `old`
    /// and of the `earlier` CAs can verify it.
    ///
    /// Returns true if the new issuer can be verified with the old root alone. Also returns true if
    /// the old root has already expired.
    pub(super) fn succeed(
        &mut self,
        old: &Self,
        earlier: Vec<Self>,
        inputs: &Inputs<'_>,
    ) -> Result<bool> {
        let now = inputs.now;
        let Some((root, length)) = self.active(now) else {
            return Ok(false);
        };
        let root = root.clone();
        self.chain.truncate(length);
        let bridges = old.without_bridges(now).into_iter().chain(earlier);
        let mut best = self.bridged(&root, bridges, inputs)?;
        best.anchors.clone_from(&old.anchors);
        // The old chain may lead to roots whose issuer keys are no longer stored.
        let mut appended = self.clone();
        appended.chain.extend(old.tail_for(&root, inputs)?);
        appended.anchors.clone_from(&old.anchors);
        if appended.reached(now).len() > best.reached(now).len() {
            best = appended;
        }
        let target = old.active(now).map(|(target, _)| target);
        let is_cross_signed = target.is_none_or(|target| best.leads_to(target, now));
        if !best.reached(now).is_empty() {
            self.chain = best.chain;
        }
        self.keep_roots(&old.anchors);
        self.anchors.retain(|other| *other != root);
        self.anchors.insert(0, root);
        Ok(is_cross_signed)
    }

    /// Returns a copy of this CA without cross-signed certificates. The copy has only the active
    /// root certificate and the chain up to that root.
    pub(super) fn without_bridges(&self, now: Timestamp) -> Option<Self> {
        let (root, length) = self.active(now)?;
        Some(Self {
            anchors: vec![root.clone()],
            chain: self.chain.iter().take(length).cloned().collect(),
            key: self.key.clone(),
        })
    }

    /// Returns a copy of this bundle with an extended chain. The added certificates lead from
    /// `root` to the root certificate of each bridge. A bridge is an earlier CA that cross-signs a
    /// later root.
    ///
    /// The bridges are ordered by expiry, latest first. This ensures that the path to a root stays
    /// valid at least as long as that root.
    fn bridged(
        &self,
        root: &Certificate,
        bridges: impl Iterator<Item = Self>,
        inputs: &Inputs<'_>,
    ) -> Result<Self> {
        let now = inputs.now;
        let bridges = bridges.filter(|bridge| bridge.path_not_after(now).is_some());
        let mut bridges: Vec<_> = bridges.collect();
        bridges.sort_by_key(|bridge| Reverse(bridge.path_not_after(now)));
        let mut built = self.clone();
        built.anchors = vec![root.clone()];
        for bridge in bridges {
            let [Some(from), Some(to)] = [built.anchors.last(), bridge.anchors.first()] else {
                continue;
            };
            let Some(cross_cert) = bridge.cross_sign(from, inputs)? else {
                continue;
            };
            let mut longer = built.clone();
            longer.chain.push(cross_cert);
            longer.chain.extend(bridge.chain.iter().cloned());
            longer.anchors.push(to.clone());
            let is_new = !built.anchors.contains(to) && longer.chain.len() <= MAX_CHAIN_LEN;
            if is_new && longer.leads_to(to, now) {
                built = longer;
            }
        }
        Ok(built)
    }

    /// Returns the expiry time of the path from the issuer to the closest root, or `None` if no
    /// path is valid at `now`.
    fn path_not_after(&self, now: Timestamp) -> Option<Timestamp> {
        let (root, length) = self.active(now)?;
        let path = self.chain.iter().take(length).chain([root]);
        path.filter_map(expires_at).min()
    }

    /// Returns the certificates to append to the chain of a successor CA. `root` is the successor's
    /// root certificate. The returned certificates link `root` to the root certificates of this
    /// bundle.
    fn tail_for(&self, root: &Certificate, inputs: &Inputs<'_>) -> Result<Vec<Certificate>> {
        match self.active(inputs.now) {
            // The root is unchanged, so the certificates that followed it in the chain still apply.
            Some((active, length)) if active == root => {
                Ok(self.chain.iter().skip(length).cloned().collect())
            }
            _ => {
                let cross_cert = self.cross_sign(root, inputs)?;
                let chain = self.chain.iter().cloned();
                Ok(cross_cert.into_iter().chain(chain).collect())
            }
        }
    }

    /// Cross-signs `root`. Returns a certificate that has the subject and public key of `root`, but
    /// is signed by this bundle's issuer.
    fn cross_sign(&self, root: &Certificate, inputs: &Inputs<'_>) -> Result<Option<Certificate>> {
        let (Some(root), Some(issuer)) = (chain::parse(root), self.issuer()) else {
            return Ok(None);
        };
        let mut extensions = vec![
            extension::key_usage(&[KeyUsage::DigitalSignature, KeyUsage::KeyCertSign]),
            extension::ca_constraints(),
        ];
        let root_key_id = chain::subject_key_id(&root);
        let signer = chain::subject_key_id(&issuer);
        extensions.extend(root_key_id.as_deref().map(extension::subject_key_id));
        extensions.extend(signer.as_deref().map(extension::authority_key_id));
        let skew = inputs.config.profile.skew.as_nanos();
        let template = Template {
            serial: inputs.random.serial()?,
            issuer: issuer.subject().as_raw(),
            subject: root.subject().as_raw(),
            not_before: template::shifted(inputs.now, -skew)?.max(chain::not_before(&issuer)),
            not_after: chain::not_after(&root).min(chain::not_after(&issuer)),
            public_key: root.public_key().raw,
            extensions,
        };
        template.sign(&PrivateKey::from_pem(&self.key)?).map(Some)
    }

    /// Removes trailing certificates from the chain if they are no longer on the path to any root
    /// certificate.
    pub(super) fn trim_chain(&mut self, now: Timestamp) {
        let lengths = self.reached(now).into_iter().map(|(_, length)| length);
        if let Some(needed) = lengths.filter(|length| *length <= MAX_CHAIN_LEN).max() {
            self.chain.truncate(needed);
        }
    }
}
