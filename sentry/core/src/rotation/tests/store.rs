//! Tests for reconciling stores with complete, partial or missing contents.

use proptest::prelude::*;

use super::{steps::cluster, *};
use crate::{jwt::Options, reconcile::Origin};

/// Checks that stored data is never replaced, and that the error for a partial bundle names the
/// missing keys.
#[test]
fn uses_complete_bundle_fills_empty_store_and_rejects_partial_bundle() {
    for (mask, in_use) in (0..8).flat_map(|mask| [(mask, false), (mask, true)]) {
        let mut cluster = cluster();
        let used = cluster.plan(0, false).unwrap().ca;
        let is_missing = |at: &usize| mask >> at & 1 == 1;
        let missing: Vec<_> = (0..3).filter(is_missing).map(|at| KEYS[at]).collect();
        for key in &missing {
            cluster.observed.store.remove(*key);
        }
        // An empty entry counts as missing.
        let empty = missing
            .first()
            .map(|key| (String::from(*key), vec![].into()));
        cluster.observed.store.extend(empty);
        cluster.ca = in_use.then_some(used);
        match (cluster.plan(0, false), missing.len(), in_use) {
            (Ok(plan), 0, _) => assert_eq!(plan.origin, Origin::Store),
            (Ok(plan), 3, true) => assert_eq!(plan.origin, Origin::Memory),
            (Ok(plan), 3, false) => assert_eq!(plan.origin, Origin::New),
            (Err(error), 1 | 2, _) => {
                let text = format!("incomplete: {} missing", missing.join(" and "));
                assert!(error.to_string().contains(&text), "{error}");
            }
            (other, ..) => unreachable!("{missing:?}: {other:?}"),
        }
    }
}

#[test]
fn initializes_empty_secret_without_events_unless_roots_were_published() {
    let mut cluster = cluster();
    let lost = String::from_utf8(cluster.generate(0).anchors).unwrap();
    cluster.observed.store.clear();
    cluster.objects().config_map = [("ca.crt".to_owned(), lost)].into();
    let error = cluster.plan(0, false).unwrap_err().to_string();
    assert!(error.contains("forget-roots=true"), "{error}");
    cluster.objects().request.forget = true;
    assert!(cluster.step(0).is_empty());
    assert_eq!(cluster.anchors().len(), 2);
}

/// Checks that a lost bundle is restored from the stored rotation state, not from the active CA.
/// Another replica may have written a newer state, and Helm does not remove the state from the
/// Secret.
#[test]
fn prefers_stored_state_over_active_ca_when_restoring() {
    let mut cluster = cluster();
    let older = cluster.plan(0, false).unwrap().ca;
    cluster.put(&cluster.generate(0));
    cluster.step(0);
    let newer = cluster.parts().clone();
    cluster.observed.store.retain(|name, _| name == STATE_KEY);
    cluster.ca = Some(older);
    assert_eq!(cluster.step(1), ["TrustBundleRestored"]);
    assert_eq!(*cluster.parts(), newer);
}

/// Checks that old roots keep working if the CA is renewed after the Secret was emptied.
///
/// Helm removes the Secret's entire `data` field if a release omits the certificates that the
/// previous release had. `dapr mtls renew-certificate` may then run before or after sentry restores
/// the Secret.
#[test]
fn renewal_after_secret_was_emptied_keeps_old_roots_working() {
    for restored_between in [true, false] {
        let mut cluster = cluster();
        let old = cluster.anchors();
        let new = cluster.generate(0);
        cluster.step(0);
        cluster.observed.store.clear();
        if restored_between {
            cluster.step(1);
        }
        cluster.put(&new);
        cluster.step(2);
        assert_eq!(cluster.parts().issuer_key, new.issuer_key);
        assert!(cluster.is_trusted_by(&old, 2));
    }
}

#[test]
fn uses_tls_secret_keys_only_if_both_are_present() {
    let mut cluster = cluster();
    let mut old = Vec::new();
    for minute in 0..2 {
        let parts = cluster.generate(minute);
        old.extend(roots(&parts.anchors));
        let [anchors, chain, key] = texts(&parts);
        let texts = [anchors, chain, key.clone()];
        let texts = ["ca.crt", "tls.crt", "tls.key"].into_iter().zip(texts);
        let texts = texts.map(|(name, text)| (name.to_owned(), text));
        cluster.observed.store.retain(|name, _| name == STATE_KEY);
        cluster.observed.store.extend(texts);
        cluster.step(minute);
        assert_eq!(cluster.observed.store["tls.key"], key);
        assert!(!cluster.observed.store.contains_key("issuer.crt"));
    }
    assert!(cluster.is_trusted_by(&old[..1].to_vec(), 1));
    cluster.observed.store.remove("tls.key");
    let error = cluster.plan(2, false).unwrap_err().to_string();
    assert!(error.contains("issuer.crt and issuer.key missing"));
}

#[test]
fn replaces_corrupt_rotation_state() {
    let mut cluster = cluster();
    cluster.step(0);
    let garbage = (STATE_KEY.to_owned(), b"{\"kept\": 7".to_vec().into());
    cluster.observed.store.extend([garbage]);
    assert_eq!(cluster.step(1), ["RotationStateLost"]);
    State::read(&cluster.observed.store[STATE_KEY]).unwrap();
}

/// Checks that Dapr's sentry still accepts the bundle after any number of rotations. Dapr's sentry
/// has three requirements. The chain must be linear and contain no root certificate. The root
/// certificates must be self-signed. The issuer key must belong to the chain's first certificate.
#[test]
fn bundle_stays_readable_by_dapr_sentry() {
    let mut cluster = cluster();
    for round in 0..4 {
        cluster.request_rotation(&round.to_string());
        assert!(cluster.step(round).contains(&"RootActivated"));
    }
    let keys: Vec<_> = cluster.observed.store.keys().collect();
    assert_eq!(keys, ["ca.crt", "issuer.crt", "issuer.key", STATE_KEY]);
    let anchors = cluster.anchors();
    let chain = cluster.chain();
    assert_eq!(
        chain.len(),
        9,
        "expected five issuers and four cross-signed roots"
    );
    assert!(chain.iter().all(|cert| !anchors.contains(cert)));
    let published = &cluster.objects().config_map;
    assert_eq!(published.keys().collect::<Vec<_>>(), ["ca.crt"]);
    assert_eq!(roots(published["ca.crt"].as_bytes()), anchors);
}

#[test]
fn generates_completes_and_restores_jwt_key_and_jwks() {
    let mut cluster = cluster();
    let [enabled, incompatible] = ["RS256", "ES256"].map(|algorithm| {
        Some(Options {
            algorithm: algorithm.parse().unwrap(),
            key_id: None,
            issuer: None,
            ttl: SKEW,
            skew: SKEW,
        })
    });
    cluster.config.tokens = incompatible;
    let plan_error = |cluster: &Cluster| format!("{:#}", cluster.plan(3, true).unwrap_err());
    assert!(plan_error(&cluster).ends_with("which cannot sign with ES256"));
    cluster.config.tokens = enabled.clone();
    cluster.step(0);
    let made = cluster.observed.store.clone();
    assert!(!cluster.objects().config_map.contains_key("jwt.key"));
    assert!(cluster.objects().config_map.contains_key("jwks.json"));
    cluster.observed.store.remove("jwks.json");
    cluster.step(1);
    assert!(
        cluster.observed.store == made,
        "the JWKS must be rebuilt from the key"
    );
    cluster.observed.store.clear();
    cluster.step(2);
    assert_eq!(cluster.observed.store["jwt.key"], made["jwt.key"]);
    cluster.observed.store.remove("jwt.key");
    assert!(plan_error(&cluster).contains("jwt.key is missing"));
    // Stored keys are validated even if JWT SVIDs are disabled.
    cluster.config.tokens = None;
    cluster.plan(3, true).unwrap();
    let good = made["jwt.key"].as_slice();
    for (key, set, expected) in [
        (good, Some("{\"keys\":[]}"), "the JWKS contains no key"),
        (b"garbage", None, "the JWT signing key is"),
    ] {
        let store = &mut cluster.observed.store;
        store.insert("jwt.key".to_owned(), key.to_vec().into());
        store.remove("jwks.json");
        store.extend(set.map(|set| ("jwks.json".to_owned(), set.as_bytes().to_vec().into())));
        assert!(plan_error(&cluster).contains(expected), "{expected}");
    }
}

/// An external change to the Secret or `ConfigMap`, or an action of sentry.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Sets one key of the Secret to its new value (true) or deletes it (false).
    Key(usize, bool),
    /// Replaces the whole Secret with the new bundle (true) or empties it (false).
    Secret(bool),
    /// Replaces the `ConfigMap` with the new roots (true) or empties it (false).
    Copy(bool),
    Reconcile(bool),
    Restart,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        (0..3_usize, any::<bool>()).prop_map(|(key, new)| Step::Key(key, new)),
        any::<bool>().prop_map(Step::Secret),
        any::<bool>().prop_map(Step::Copy),
        any::<bool>().prop_map(Step::Reconcile),
        Just(Step::Restart),
    ];
    proptest::collection::vec(step, 1..14)
}

impl Cluster {
    fn take(&mut self, step: Step, new: &Parts) {
        match step {
            Step::Key(at, true) => {
                let text = texts(new)[at].clone();
                self.observed.store.insert(KEYS[at].to_owned(), text);
            }
            Step::Key(at, false) => _ = self.observed.store.remove(KEYS[at]),
            Step::Secret(is_new) => {
                self.observed.store.clear();
                if is_new {
                    self.put(new);
                }
            }
            Step::Copy(is_new) => {
                let anchors = String::from_utf8_lossy(&new.anchors).into_owned();
                let copy = is_new.then(|| ("ca.crt".to_owned(), anchors));
                self.objects().config_map = copy.into_iter().collect();
            }
            Step::Restart => {
                self.ca = None;
                self.take(Step::Reconcile(false), new);
            }
            // With no data left anywhere, the cluster is indistinguishable from a new install.
            Step::Reconcile(_) if self.ca.is_none() && self.is_blank() => {}
            Step::Reconcile(rotates) => {
                if let Ok(plan) = self.plan(1, rotates) {
                    self.apply(plan);
                }
            }
        }
    }

    fn is_blank(&mut self) -> bool {
        let store = &self.observed.store;
        let is_empty = !store.contains_key("ca.crt") && !store.contains_key(STATE_KEY);
        is_empty && self.objects().config_map.is_empty()
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, ..ProptestConfig::default() })]

    /// Checks that sentry never generates a replacement CA, for any sequence of external changes,
    /// reconciliations and restarts. Sentry must sign with either the old CA or the user's new CA.
    /// New sidecars must also receive the root certificate that running sidecars use. This last
    /// rule does not apply if sentry's `ConfigMap` is modified externally.
    #[test]
    fn never_generates_replacement_ca_or_drops_root_of_running_sidecars(
        steps in steps(),
        rotated in any::<bool>(),
    ) {
        let mut cluster = cluster();
        let old = cluster.anchors();
        let new = cluster.generate(0);
        let old_key = cluster.observed.store["issuer.key"].clone();
        cluster.take(Step::Reconcile(rotated), &new);
        let is_touched = steps.iter().any(|step| matches!(step, Step::Copy(_)));
        for step in steps {
            cluster.take(step, &new);
            if let Some(ca) = &cluster.ca {
                prop_assert!(ca.roots().not_after().is_some());
            }
            if let Some(key) = cluster.observed.store.get("issuer.key") {
                prop_assert!([&old_key, &new.issuer_key].contains(&key), "{step:?}");
            }
            let published = cluster.objects().config_map.get("ca.crt");
            let is_known = |text: &String| roots(text.as_bytes()).contains(&old[0]);
            prop_assert!(is_touched || published.is_some_and(is_known), "{step:?}");
        }
    }
}
