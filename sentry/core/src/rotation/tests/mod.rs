//! Rotations as sidecars see them.

mod steps;
mod store;

use anyhow::Result;
use jiff::{SignedDuration, Timestamp};
use rustls_pki_types::CertificateDer;
use trilby_config::GoDuration;
use trilby_identity_core::{TrustDomain, Workload};
use zeroize::Zeroizing;

use super::*;
use crate::reconcile::{Inputs, Names, Observed, ObservedCluster, Plan, plan};
use crate::{
    Bundle, Ca, CaConfig, CertificateSpec, Parts, PublicKey, Validity, generate::Profile, pem,
    random::Counter, x509::chain,
};

/// In minutes.
const DAY: i64 = 24 * 60;
/// Of the three parts of a bundle.
const KEYS: [&str; 3] = ["ca.crt", "issuer.crt", "issuer.key"];
const SKEW: GoDuration = GoDuration::from_secs(120);

type Roots = Vec<CertificateDer<'static>>;

fn at(minutes: i64) -> Timestamp {
    let start: Timestamp = "2026-02-03T04:05:06Z".parse().unwrap();
    start + SignedDuration::from_mins(minutes)
}

/// Roots live and authorities sign for so many minutes.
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
        rotation_interval: SignedDuration::from_mins(interval),
        workload_ttl: SignedDuration::from_hours(24),
        tokens: None,
        key_id: None,
    }
}

/// In the order of their keys.
fn texts(parts: &Parts) -> [Zeroizing<Vec<u8>>; 3] {
    let (anchors, chain) = (parts.anchors.clone(), parts.issuer_chain.clone());
    [anchors.into(), chain.into(), parts.issuer_key.clone()]
}

fn roots(text: &[u8]) -> Roots {
    pem::certificates(text).unwrap()
}

fn known(roots: &Roots) -> KnownRoots {
    KnownRoots::from_pem(&pem::encode_certificates(roots))
}

/// A Secret and a `ConfigMap`, and the sentry that looks after them minute by minute.
struct Cluster {
    config: CaConfig,
    observed: Observed,
    ca: Option<Ca>,
    known: Vec<KnownRoots>,
    random: Counter,
    events: Vec<BundleEvent>,
}

impl Cluster {
    /// With an authority that the original made.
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

    /// As tools do that know nothing of rotations.
    fn put(&mut self, parts: &Parts) {
        let texts = KEYS.iter().zip(texts(parts));
        let texts = texts.map(|(key, text)| ((*key).to_owned(), text));
        self.observed.store.extend(texts);
    }

    fn objects(&mut self) -> &mut ObservedCluster {
        self.observed.cluster.as_mut().unwrap()
    }

    fn ask(&mut self, rotate: &str) {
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

    /// Carries a plan out, and says whether there was anything to write.
    fn apply(&mut self, plan: Plan) -> bool {
        let writes = !plan.store.is_empty() || !plan.config_map.is_empty();
        self.observed.store.extend(plan.store);
        self.objects().config_map.extend(plan.config_map);
        self.events.extend(plan.events);
        self.ca = Some(plan.ca);
        writes
    }

    /// Carries plans out until there is nothing more to do, and says what happened.
    fn step(&mut self, minute: i64) -> Vec<&'static str> {
        let first = self.events.len();
        for _ in 0..3 {
            let plan = self.plan(minute, true).unwrap();
            if !self.apply(plan) {
                let events = self.events[first..].iter();
                return events.map(|event| event.reason).collect();
            }
        }
        unreachable!("it never settles: {:?}", self.events);
    }

    /// What sentry reads from the pods.
    fn learn(&mut self, sidecars: &[Sidecar]) {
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

    /// Whether somebody who knows these roots alone accepts what is signed now.
    fn serves(&self, anchors: &Roots, minute: i64) -> bool {
        let parts = Parts {
            anchors: pem::encode_certificates(anchors).into_bytes(),
            ..self.parts().clone()
        };
        Bundle::load(&parts, at(minute)).is_ok()
    }

    fn assert_no_warning(&self) {
        let mut events = self.events.iter();
        assert!(!events.any(|event| event.is_warning), "{:?}", self.events);
    }
}

/// A sidecar: the roots it was started with, and a certificate that it renews at half its life.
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
        let (ttl, skew) = (GoDuration::from_secs(24 * 3600), SKEW);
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

/// Those whose last root has not ended renew their certificates, and each of them calls every one;
/// no call may fail. Returns how many calls there were.
fn all_call(sidecars: &mut Vec<Sidecar>, cluster: &Cluster, minute: i64) -> usize {
    let now = at(minute);
    sidecars.retain(|sidecar| known(&sidecar.anchors).end() > Some(now));
    for sidecar in sidecars.iter_mut() {
        sidecar.renew(cluster, now);
    }
    for from in sidecars.iter() {
        let answered = sidecars.iter().all(|to| from.accepts(to, now));
        assert!(answered, "a call failed in minute {minute}");
    }
    sidecars.len().pow(2)
}

/// Roots that live 30 minutes, one every 10: sidecars of every age call each other, the first of
/// them injected by the original, and whoever knows a living root is answered.
#[test]
fn no_sidecar_notices_a_rotation() {
    let mut cluster = Cluster::new(config(30, 10));
    let mut sidecars = vec![Sidecar::new(cluster.anchors())];
    let mut calls = 0;
    for minute in 0..120 {
        cluster.learn(&sidecars);
        cluster.step(minute);
        let anchors = cluster.anchors();
        // The next root is published ahead.
        assert!((2..=5).contains(&anchors.len()), "minute {minute}");
        assert!(cluster.chain().len() <= 7, "minute {minute}");
        if minute % 3 == 1 {
            sidecars.push(Sidecar::new(anchors));
        }
        calls += all_call(&mut sidecars, &cluster, minute);
    }
    let activated = cluster.events.iter();
    let activated = activated.filter(|event| event.reason == "RootActivated");
    assert!(activated.count() >= 11, "{:?}", cluster.events);
    cluster.assert_no_warning();
    assert!(calls > 5_000, "{calls}");
}

/// The original's root lives for a year, the next ones for thirty minutes each: those who know
/// only the original's are served all along.
#[test]
fn a_root_outlives_many_that_came_later() {
    let mut cluster = Cluster::new(config(365 * DAY, 10));
    let mut sidecars = vec![Sidecar::new(cluster.anchors())];
    cluster.config = config(30, 10);
    for minute in 0..90 {
        cluster.learn(&sidecars);
        cluster.step(minute);
        if minute % 10 == 1 {
            sidecars.push(Sidecar::new(cluster.anchors()));
        }
        all_call(&mut sidecars, &cluster, minute);
        assert!(cluster.chain().len() <= 9, "minute {minute}");
    }
    let state = cluster.ca.as_ref().unwrap().state.as_ref().unwrap();
    let retired = state.retired.iter();
    let keys = retired.filter(|retired| retired.bridge.is_some());
    assert!(keys.count() <= 5, "keys of ended roots are forgotten");
    cluster.assert_no_warning();
}
