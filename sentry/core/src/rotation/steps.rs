//! The steps of a CA rotation: publishing the next root, activating that root, and removing old
//! roots.

use jiff::{SignedDuration, Timestamp};
use rustls_pki_types::CertificateDer;

use super::BundleEvent;
use super::cross_signed::{CrossSignedBundle, expires_at};
use crate::bundle::{Bundle, Parts};
use crate::ca::{Fingerprint, Inputs, KnownRoots, Next, Retired, RotationRequest, State};
use crate::{Result, pem, x509::chain};

/// Time allowed for all sentry replicas to notice a rotation and stop signing with the old CA.
const PROPAGATION_DELAY: SignedDuration = SignedDuration::from_mins(5);

/// Time by which a CA may outlive a newly generated CA without counting as long-lived. This margin
/// covers a different clock skew setting and a leap day.
const LIFETIME_MARGIN: SignedDuration = SignedDuration::from_hours(48);

/// Maximum number of retired CAs in the rotation state. The limit exceeds the number of CAs that
/// fit into a certificate chain.
const MAX_RETIRED: usize = 32;

/// One reconciliation pass, which updates the trust bundle and the rotation state.
pub(crate) struct Rotation<'a> {
    before: Parts,
    bundle: CrossSignedBundle,
    state: State,
    request: &'a RotationRequest,
    inputs: &'a Inputs<'a>,
    events: Vec<BundleEvent>,
}

// === impl Rotation ===

impl<'a> Rotation<'a> {
    pub(crate) fn new(
        before: Parts,
        state: Option<State>,
        request: &'a RotationRequest,
        inputs: &'a Inputs<'a>,
    ) -> Result<Self> {
        Ok(Self {
            bundle: CrossSignedBundle::read(&before)?,
            before,
            state: state.unwrap_or_default(),
            request,
            inputs,
            events: Vec::new(),
        })
    }

    /// Returns the updated bundle, the updated rotation state and the Events to publish.
    pub(crate) fn finish(mut self) -> (Parts, State, Vec<BundleEvent>) {
        let parts = self.bundle.write(&self.before);
        self.state.kept = Some(parts.as_text());
        let surplus = self.state.retired.len().saturating_sub(MAX_RETIRED);
        self.state.retired.drain(..surplus);
        (parts, self.state, self.events)
    }

    /// Handles external changes to the bundle, and returns true if there were any. A user-provided
    /// CA becomes the successor of the previous CA. A removed root certificate is restored if
    /// sidecars still need it.
    ///
    /// `published` is the copy of the roots in the `ConfigMap`. If there is no rotation state, this
    /// copy is the only record of the roots that sidecars received.
    pub(crate) fn reconcile(&mut self, published: &str) -> Result<bool> {
        let Some(kept) = self.state.kept.clone() else {
            return Ok(!self.request.forget && self.keep_published(published));
        };
        let Ok(old) = CrossSignedBundle::read(&kept) else {
            return Ok(false);
        };
        match () {
            () if kept == self.before => return Ok(false),
            () if self.request.forget => self.forget(),
            () if self.bundle.chain.first() == old.chain.first() => self.complete(&old),
            () if self.was_rotated_out() && Bundle::load(&kept, self.inputs.now).is_ok() => {
                self.events.push(BundleEvent::kept_current());
                self.bundle = old;
                // Restore the exact bytes of the last known bundle.
                self.before = kept;
            }
            () => self.adopt(&old)?,
        }
        Ok(true)
    }

    /// Drops the next CA, all retired CAs and the cross-signed part of the chain.
    fn forget(&mut self) {
        self.state.next = None;
        self.state.retired.clear();
        if let Some((_, length)) = self.bundle.active(self.inputs.now) {
            self.bundle.chain.truncate(length);
        }
    }

    /// Restores root certificates that are in the `ConfigMap` but no longer in the bundle. Returns
    /// true if any were restored.
    ///
    /// The issuer keys for these roots are lost, so they cannot cross-sign the current CA.
    /// Restoring the roots still keeps existing certificates trusted until these certificates
    /// expire.
    fn keep_published(&mut self, published: &str) -> bool {
        let now = self.inputs.now;
        let mut lost = pem::certificates(published.as_bytes()).unwrap_or_default();
        lost.retain(|root| {
            let usable = |root| chain::self_signed(&root) && chain::not_after(&root) >= now;
            !self.bundle.anchors.contains(root) && chain::parse(root).is_some_and(usable)
        });
        lost.truncate(MAX_RETIRED);
        self.state.retired.extend(lost.iter().map(|root| Retired {
            root: Fingerprint::of(root),
            at: now,
            ..Retired::default()
        }));
        self.bundle.keep_roots(&lost);
        let restored = !lost.is_empty();
        self.events.extend(restored.then(BundleEvent::completed));
        restored
    }

    /// Restores the unexpired root certificates and the cross-signed certificates from `old`. This
    /// method is for bundle changes that keep the same issuer.
    fn complete(&mut self, old: &CrossSignedBundle) {
        let before = (self.bundle.anchors.len(), self.bundle.chain.len());
        let is_expired = |root: &CertificateDer<'static>| {
            expires_at(root).is_some_and(|at| at < self.inputs.now)
        };
        self.bundle.keep_roots(&old.anchors);
        let anchors = &mut self.bundle.anchors;
        anchors.retain(|root| !(old.anchors.contains(root) && is_expired(root)));
        if old.chain.starts_with(&self.bundle.chain) {
            self.bundle.chain.clone_from(&old.chain);
        }
        if before.0 < self.bundle.anchors.len() || before.1 < self.bundle.chain.len() {
            self.events.push(BundleEvent::completed());
        }
    }

    fn was_rotated_out(&self) -> bool {
        let issuer = self.bundle.chain.first().map(Fingerprint::of);
        let mut retired = self.state.retired.iter();
        retired.any(|retired| retired.rotated && retired.issuer == issuer)
    }

    fn adopt(&mut self, old: &CrossSignedBundle) -> Result<()> {
        let cross_signed = self.take_over(self.bundle.clone(), old, false)?;
        if !self.bundle.is_sentry_generated() || self.is_kept_for_its_lifetime() {
            self.abandon_next();
        }
        let root = self.bundle.anchors.first();
        self.events
            .extend(root.map(|root| BundleEvent::adopted(root, cross_signed)));
        Ok(())
    }

    /// Discards the next CA and removes its root certificate. Sidecars do not need that root,
    /// because the discarded CA will never sign a certificate.
    fn abandon_next(&mut self) {
        let next = self.state.next.take();
        let next = next.map(|next| CrossSignedBundle::read(&next.parts));
        if let Some(Ok(next)) = next {
            self.bundle
                .anchors
                .retain(|root| !next.anchors.contains(root));
        }
    }

    fn take_over(
        &mut self,
        mut new: CrossSignedBundle,
        old: &CrossSignedBundle,
        rotated: bool,
    ) -> Result<bool> {
        let now = self.inputs.now;
        // Retired CAs that can still cross-sign, most recent first.
        let retired = self.state.retired.iter().rev();
        let earlier = retired.filter_map(|retired| retired.bridge.as_ref());
        let earlier = earlier.filter_map(|bridge| CrossSignedBundle::read(bridge).ok());
        let cross_signed = new.succeed(old, earlier.collect(), self.inputs)?;
        let root = old.active(now).map(|(root, _)| root);
        let root = root.or(old.anchors.first());
        self.state.retired.extend(root.map(|root| Retired {
            root: Fingerprint::of(root),
            issuer: old.chain.first().map(Fingerprint::of),
            at: now,
            rotated,
            bridge: old.without_bridges(now).map(|ca| ca.write(&self.before)),
        }));
        self.state.activated_at = Some(now);
        self.bundle = new;
        Ok(cross_signed)
    }

    /// Performs the rotation steps that are due.
    pub(crate) fn advance(&mut self) -> Result<()> {
        let requested = self.request.rotate.is_some() && self.request.rotate != self.state.request;
        if self.bundle.is_sentry_generated() {
            // A rotation that has begun continues even if the configured lifetime was lowered.
            let is_eligible = self.state.next.is_some() || !self.is_kept_for_its_lifetime();
            if requested || (self.inputs.config.rotates_by_age && is_eligible) {
                self.rotate(requested)?;
            }
        } else if requested {
            self.events.push(BundleEvent::rotation_rejected());
        }
        self.state.request.clone_from(&self.request.rotate);
        self.prune();
        Ok(())
    }

    /// Returns true if the CA is long-lived, and such a CA may not be rotated automatically.
    fn is_kept_for_its_lifetime(&self) -> bool {
        let config = self.inputs.config;
        let generated = SignedDuration::from_nanos(config.profile.lifetime.as_nanos());
        let is_long_lived = self.bundle.issuer().is_some_and(|issuer| {
            let lifetime = chain::not_after(&issuer).duration_since(chain::not_before(&issuer));
            lifetime > generated + LIFETIME_MARGIN
        });
        is_long_lived && !config.rotates_long_lived
    }

    fn rotate(&mut self, requested: bool) -> Result<()> {
        let next = self.usable_next().map_or_else(|| self.publish(), Ok)?;
        let should_rotate = requested || self.is_due(next.published_at);
        if should_rotate && !self.is_overdue() && self.would_cut_off_sidecars() {
            self.events.extend(requested.then(BundleEvent::postponed));
        } else if should_rotate {
            let new = CrossSignedBundle::read(&next.parts)?;
            let old = self.bundle.clone();
            let cross_signed = self.take_over(new, &old, true)?;
            let root = self.bundle.anchors.first();
            self.events
                .extend(root.map(|root| BundleEvent::activated(root, cross_signed)));
            self.publish()?;
        }
        Ok(())
    }

    /// Returns true if another rotation would leave a running sidecar unable to verify the
    /// certificate chain. Also returns true if the chain is at its maximum length and the root
    /// certificates of the sidecars are unknown.
    fn would_cut_off_sidecars(&self) -> bool {
        let bundle = &self.bundle;
        let now = self.inputs.now;
        let is_cut_off = |known: &KnownRoots| !bundle.can_still_lead_to(known, now);
        let known = self.inputs.known;
        bundle.is_full() && known.is_none_or(|known| known.iter().any(is_cut_off))
    }

    /// Returns the next CA if it is usable, and discards it otherwise. A next CA that is already
    /// overdue for rotation is used only as a last resort, when the current CA has expired.
    fn usable_next(&mut self) -> Option<Next> {
        let next = self.state.next.clone()?;
        let now = self.inputs.now;
        let bundle = CrossSignedBundle::read(&next.parts).ok()?;
        let is_last_resort = self.bundle.active(now).is_none();
        let is_fresh = overdue_at(&bundle).is_some_and(|late| now < late);
        if !(is_last_resort || is_fresh) || Bundle::load(&next.parts, now).is_err() {
            self.abandon_next();
            return None;
        }
        let roots = bundle.anchors.iter();
        roots.for_each(|root| self.bundle.announce(root));
        Some(next)
    }

    /// Generates the next CA and adds its root to the trust anchors that new sidecars receive.
    fn publish(&mut self) -> Result<Next> {
        let parts = self.inputs.generate()?;
        let published_at = self.inputs.now;
        for root in &CrossSignedBundle::read(&parts)?.anchors {
            self.bundle.announce(root);
            self.events.push(BundleEvent::published(root));
        }
        let next = Next {
            parts,
            published_at,
        };
        self.state.next = Some(next.clone());
        Ok(next)
    }

    /// Returns true if the CA should be rotated now. An overdue CA is always rotated. Otherwise,
    /// the CA must have been active for the whole rotation interval. In addition, the next root
    /// must have been published at least half an interval ago.
    fn is_due(&self, published_at: Timestamp) -> bool {
        let now = self.inputs.now;
        let interval = self.inputs.config.rotation_interval;
        let issuer = self.bundle.issuer();
        let began = issuer.as_ref().map(chain::not_before);
        let began = self.state.activated_at.or(began);
        let aged = began.is_some_and(|began| now.duration_since(began) >= interval);
        let is_distributed = now.duration_since(published_at) >= interval / 2;
        (aged && is_distributed) || self.is_overdue()
    }

    /// Returns true if two thirds of the issuer's lifetime have passed. From then on, rotation
    /// cannot be postponed.
    pub(crate) fn is_overdue(&self) -> bool {
        overdue_at(&self.bundle).is_some_and(|late| self.inputs.now >= late)
    }

    /// Removes expired and unneeded root certificates. Also removes the chain certificates that
    /// were needed only for these roots.
    fn prune(&mut self) {
        let now = self.inputs.now;
        // Without an active root there would be nothing to keep.
        let Some(active) = self.bundle.active(now).map(|(root, _)| root.clone()) else {
            return;
        };
        let others = self.bundle.anchors.iter().filter(|root| **root != active);
        for root in others.cloned().collect::<Vec<_>>() {
            let expired = expires_at(&root).is_some_and(|at| at < now);
            if expired || self.is_unneeded(&root) {
                self.bundle.anchors.retain(|other| *other != root);
                self.events.push(BundleEvent::removed(&root, expired));
            }
        }
        self.bundle.trim_chain(now);
        // The issuer key of a retired CA is only stored while its root is a trust anchor.
        let kept = self.bundle.anchors.iter();
        let kept: Vec<_> = kept.map(|root| Fingerprint::of(root)).collect();
        let retired = self.state.retired.iter_mut();
        retired
            .filter(|retired| !kept.contains(&retired.root))
            .for_each(|retired| retired.bridge = None);
    }

    /// Returns true if `root` is no longer needed. This requires that its CA is retired, all
    /// workload certificates from that CA have expired, and no sidecar needs `root`. If
    /// `trilby.dev/forget-roots` is set, the root of every retired CA is unneeded.
    fn is_unneeded(&self, root: &CertificateDer<'static>) -> bool {
        let now = self.inputs.now;
        let fingerprint = Fingerprint::of(root);
        let mut retired = self.state.retired.iter().rev();
        let Some(retired) = retired.find(|retired| retired.root == fingerprint) else {
            return false;
        };
        let workload_ttl = self.inputs.config.workload_ttl;
        let leaves_expired = now.duration_since(retired.at) >= workload_ttl + PROPAGATION_DELAY;
        let needs = |known| self.bundle.is_needed_by(known, root, now);
        let known = self.inputs.known;
        self.request.forget || leaves_expired && known.is_some_and(|known| !known.iter().any(needs))
    }
}

/// Returns the time at which two thirds of the issuer's lifetime have passed.
fn overdue_at(bundle: &CrossSignedBundle) -> Option<Timestamp> {
    let issuer = bundle.issuer()?;
    let not_before = chain::not_before(&issuer);
    let not_after = chain::not_after(&issuer);
    not_before
        .checked_add(not_after.duration_since(not_before) / 3 * 2)
        .ok()
}
