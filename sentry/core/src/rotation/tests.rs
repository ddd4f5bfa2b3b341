//! Simulates CA rotations and checks that sidecars can always verify each other.

mod frozen;
mod steps;
mod store;

use anyhow::Result;
use jiff::{SignedDuration, Timestamp};
use rustls_pki_types::CertificateDer;
use trilby_config::GoDuration;
use trilby_identity_core::{TrustDomain, Workload};
use zeroize::Zeroizing;

use super::*;
use crate::ca::{ExpiryStage, KnownRoots, STATE_KEY, State};
use crate::reconcile::{Inputs, Names, Observed, ObservedCluster, Plan, plan};
use crate::{
    Bundle, Ca, CaConfig, CertificateSpec, Parts, PublicKey, Validity, generate::Profile, pem,
    random::Counter, x509::chain,
};

/// One day, in minutes.
const DAY: i64 = 24 * 60;
/// Secret keys of the three parts of a trust bundle.
const KEYS: [&str; 3] = ["ca.crt", "issuer.crt", "issuer.key"];
const SKEW: GoDuration = GoDuration::from_secs(120);

type Roots = Vec<CertificateDer<'static>>;

fn at(minutes: i64) -> Timestamp {
    let start: Timestamp = "2026-02-03T04:05:06Z".parse().unwrap();
    start + SignedDuration::from_mins(minutes)
}

/// Returns a CA configuration with the given root lifetime and rotation interval, both in minutes.
fn config(lifetime: i64, interval: i64) -> CaConfig {
    CaConfig {
        names: Names {
            anchors: "ca.crt".to_owned(),
            issuer_chain: "issuer.crt".to_owned(),
            issuer_key: "issuer.key".to_owned(),
            jwt_key: "jwt.key".to_owned(),
            key_set: "jwks.json".to_owned(),
        },
        profile: Profile {
            trust_domain: TrustDomain::new("cluster.local").unwrap(),
            namespace: "dapr-system".to_owned(),
            skew: SKEW,
            lifetime: GoDuration::from_secs(lifetime * 60),
        },
        rotates_by_age: true,
        rotates_long_lived: false,
        rotation_interval: SignedDuration::from_mins(interval),
        workload_ttl: SignedDuration::from_hours(24),
        tokens: None,
        key_id: None,
    }
}

/// Returns the parts of a bundle in the order of [`KEYS`].
fn texts(parts: &Parts) -> [Zeroizing<Vec<u8>>; 3] {
    let anchors = parts.anchors.clone();
    let chain = parts.issuer_chain.clone();
    [anchors.into(), chain.into(), parts.issuer_key.clone()]
}

fn roots(text: &[u8]) -> Roots {
    pem::certificates(text).unwrap()
}

fn known(roots: &Roots) -> KnownRoots {
    KnownRoots::from_pem(&pem::encode_certificates(roots))
}

/// A simulated Secret and `ConfigMap`, and the sentry that reconciles them.
struct Cluster {
    config: CaConfig,
    observed: Observed,
    ca: Option<Ca>,
    known: Vec<KnownRoots>,
    random: Counter,
    events: Vec<BundleEvent>,
}

impl Cluster {
    /// Creates a cluster that has a CA but no rotation state. This is the situation after running
    /// Dapr's sentry.
    fn new(config: CaConfig) -> Self {
        let mut cluster = Self {
            config,
            observed: Observed::default(),
            ca: None,
            known: Vec::new(),
            random: Counter::default(),
            events: Vec::new(),
        };
        cluster.observed.cluster = Some(ObservedCluster::default());
        cluster.put(&cluster.generate(0));
        cluster
    }

    fn generate(&self, minute: i64) -> Parts {
        let generated = self.config.profile.generate(at(minute), &self.random);
        generated.unwrap()
    }

    /// Overwrites the three bundle keys, like a tool that is unaware of the rotation state.
    fn put(&mut self, parts: &Parts) {
        let texts = KEYS.iter().zip(texts(parts));
        let texts = texts.map(|(key, text)| ((*key).to_owned(), text));
        self.observed.store.extend(texts);
    }

    fn objects(&mut self) -> &mut ObservedCluster {
        self.observed.cluster.as_mut().unwrap()
    }

    fn request_rotation(&mut self, rotate: &str) {
        self.objects().request.rotate = Some(rotate.to_owned());
    }

    fn plan(&self, minute: i64, rotates: bool) -> Result<Plan> {
        let inputs = Inputs {
            config: &self.config,
            in_use: self.ca.as_ref(),
            rotates,
            known: Some(&self.known),
            now: at(minute),
            random: &self.random,
        };
        Ok(plan(&self.observed, &inputs)?)
    }

    /// Applies `plan` and returns true if it wrote anything.
    fn apply(&mut self, plan: Plan) -> bool {
        let writes = !plan.store.is_empty() || !plan.config_map.is_empty();
        self.observed.store.extend(plan.store);
        self.objects().config_map.extend(plan.config_map);
        self.events.extend(plan.events);
        self.ca = Some(plan.ca);
        writes
    }

    /// Reconciles until nothing is left to write, and returns the reasons of the resulting Events.
    fn step(&mut self, minute: i64) -> Vec<&'static str> {
        let first = self.events.len();
        for _ in 0..3 {
            let plan = self.plan(minute, true).unwrap();
            if !self.apply(plan) {
                let events = self.events[first..].iter();
                return events.map(|event| event.reason.name()).collect();
            }
        }
        unreachable!("reconciliation did not converge: {:?}", self.events);
    }

    /// Records the roots that `sidecars` trust, as sentry's pod watch would.
    fn observe_sidecars(&mut self, sidecars: &[Sidecar]) {
        let roots = sidecars.iter().map(|sidecar| known(&sidecar.anchors));
        self.known = roots.collect();
    }

    fn parts(&self) -> &Parts {
        &self.ca.as_ref().unwrap().parts
    }

    fn anchors(&self) -> Roots {
        roots(&self.observed.store["ca.crt"])
    }

    fn chain(&self) -> Roots {
        roots(&self.parts().issuer_chain)
    }

    /// Returns true if a peer that trusts only `anchors` accepts certificates from the active CA.
    fn is_trusted_by(&self, anchors: &Roots, minute: i64) -> bool {
        let parts = Parts {
            anchors: pem::encode_certificates(anchors).into_bytes(),
            ..self.parts().clone()
        };
        Bundle::load(&parts, at(minute)).is_ok()
    }

    fn assert_no_warning(&self) {
        let mut events = self.events.iter();
        assert!(!events.any(BundleEvent::is_warning), "{:?}", self.events);
    }
}

/// A simulated sidecar with a fixed set of roots. It renews its certificate halfway through the
/// certificate's lifetime.
struct Sidecar {
    anchors: Roots,
    chain: Roots,
    renew_at: Timestamp,
}

impl Sidecar {
    fn new(anchors: Roots) -> Self {
        Self {
            anchors,
            chain: Vec::new(),
            renew_at: Timestamp::MIN,
        }
    }

    fn renew(&mut self, cluster: &Cluster, now: Timestamp) {
        if now < self.renew_at {
            return;
        }
        let spec = CertificateSpec {
            public_key: &PublicKey::from(&crate::PrivateKey::ed25519(&[9; 32]).unwrap()),
            workload: &Workload::new(TrustDomain::new("public").unwrap(), "shop", "cart"),
            dns: &[],
            images: &[],
        };
        let ttl = GoDuration::from_secs(24 * 3600);
        let skew = SKEW;
        let bundle = &cluster.ca.as_ref().unwrap().bundle;
        let issued = bundle.issue(&spec, Validity { ttl, skew }, now, &cluster.random);
        let issued = issued.unwrap();
        self.renew_at = issued.not_before + issued.not_after.duration_since(issued.not_before) / 2;
        self.chain = issued.chain;
    }

    fn accepts(&self, peer: &Self, now: Timestamp) -> bool {
        let chain: Vec<_> = peer.chain.iter().filter_map(chain::parse).collect();
        let mut anchors = self.anchors.iter().filter_map(chain::parse);
        anchors.any(|anchor| chain::reach(&chain, &anchor, now).is_some())
    }
}

/// Asserts that all sidecars accept each other's certificates, and returns the number of simulated
/// calls. First removes the sidecars that have only expired root certificates, and renews the
/// certificates of the remaining sidecars.
fn assert_all_calls_succeed(sidecars: &mut Vec<Sidecar>, cluster: &Cluster, minute: i64) -> usize {
    let now = at(minute);
    sidecars.retain(|sidecar| known(&sidecar.anchors).not_after() > Some(now));
    for sidecar in sidecars.iter_mut() {
        sidecar.renew(cluster, now);
    }
    for from in sidecars.iter() {
        let accepted = sidecars.iter().all(|to| from.accepts(to, now));
        assert!(accepted, "a call failed in minute {minute}");
    }
    sidecars.len().pow(2)
}

/// Checks that every sidecar with an unexpired root keeps working across rotations. Roots last 30
/// minutes and are rotated every 10 minutes. Sidecars of all ages call each other. The oldest
/// sidecar trusts only the root that Dapr generated.
#[test]
fn rotation_does_not_disrupt_sidecars() {
    let mut cluster = Cluster::new(config(30, 10));
    let mut sidecars = vec![Sidecar::new(cluster.anchors())];
    let mut calls = 0;
    for minute in 0..120 {
        cluster.observe_sidecars(&sidecars);
        cluster.step(minute);
        let anchors = cluster.anchors();
        // The next root is published ahead of time.
        assert!((2..=5).contains(&anchors.len()), "minute {minute}");
        assert!(cluster.chain().len() <= 7, "minute {minute}");
        if minute % 3 == 1 {
            sidecars.push(Sidecar::new(anchors));
        }
        calls += assert_all_calls_succeed(&mut sidecars, &cluster, minute);
    }
    let activated = cluster.events.iter();
    let activated = activated.filter(|event| event.reason.name() == "RootActivated");
    assert!(activated.count() >= 11, "{:?}", cluster.events);
    cluster.assert_no_warning();
    assert!(calls > 5_000, "{calls}");
}

/// Checks that sidecars keep working across many rotations, even if they trust only the root
/// certificate that Dapr generated. That root is valid for a year, and each later root is valid for
/// 30 minutes.
#[test]
fn long_lived_root_stays_usable_across_many_rotations() {
    let mut cluster = Cluster::new(config(365 * DAY, 10));
    let mut sidecars = vec![Sidecar::new(cluster.anchors())];
    cluster.config = config(30, 10);
    for minute in 0..90 {
        cluster.observe_sidecars(&sidecars);
        cluster.step(minute);
        if minute % 10 == 1 {
            sidecars.push(Sidecar::new(cluster.anchors()));
        }
        assert_all_calls_succeed(&mut sidecars, &cluster, minute);
        assert!(cluster.chain().len() <= 9, "minute {minute}");
    }
    let state = cluster.ca.as_ref().unwrap().state.as_ref().unwrap();
    let retired = state.retired.iter();
    let keys = retired.filter(|retired| retired.bridge.is_some());
    assert!(
        keys.count() <= 5,
        "issuer keys of expired roots must be dropped"
    );
    cluster.assert_no_warning();
}
