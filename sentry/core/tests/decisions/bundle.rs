//! Bundles that users bring, good and bad.

use anyhow::Result;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, SignatureAlgorithm,
};
use rstest::rstest;
use trilby_sentry_core::{Bundle, Parts};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::common::{VALIDITY, issue, now, parts, public_key};

/// An authority as a user's own tools make it.
struct Own {
    params: CertificateParams,
    key: KeyPair,
}

impl Own {
    fn new(name: &str) -> Self {
        Self::of(name, &rcgen::PKCS_ED25519)
    }

    fn of(name: &str, algorithm: &'static SignatureAlgorithm) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        let names = &mut params.distinguished_name;
        names.push(DnType::OrganizationName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Self {
            params,
            key: KeyPair::generate_for(algorithm).unwrap(),
        }
    }

    fn with(mut self, change: impl FnOnce(&mut CertificateParams)) -> Self {
        change(&mut self.params);
        self
    }

    fn root(&self) -> String {
        self.params.self_signed(&self.key).unwrap().pem()
    }

    fn below(&self, issuer: &Self) -> String {
        let issuer = Issuer::from_params(&issuer.params, &issuer.key);
        self.params.signed_by(&self.key, &issuer).unwrap().pem()
    }
}

fn load(anchors: &str, chain: &str, issuer: &Own) -> Result<Bundle> {
    let parts = Parts {
        anchors: anchors.into(),
        issuer_chain: chain.into(),
        issuer_key: issuer.key.serialize_pem().into_bytes().into(),
    };
    Ok(Bundle::load(&parts, now())?)
}

const KINDS: [&SignatureAlgorithm; 5] = [
    &rcgen::PKCS_ED25519,
    &rcgen::PKCS_ECDSA_P256_SHA256,
    &rcgen::PKCS_ECDSA_P384_SHA384,
    &rcgen::PKCS_ECDSA_P521_SHA512,
    &rcgen::PKCS_RSA_SHA256,
];

#[test]
fn signs_with_every_mix_of_keys() {
    for (at, kind) in KINDS.into_iter().enumerate() {
        let root = Own::of("root", KINDS[(at + 1) % KINDS.len()]);
        let issuer = Own::of("issuer", kind);
        let bundle = load(&root.root(), &issuer.below(&root), &issuer).unwrap();
        let answer = issue(&bundle, &public_key(), VALIDITY);
        let (_, leaf) = X509Certificate::from_der(&answer.chain[0]).unwrap();
        let (_, by) = X509Certificate::from_der(&answer.chain[1]).unwrap();
        if kind != &rcgen::PKCS_ECDSA_P521_SHA512 {
            // x509-parser does not verify P-521.
            leaf.verify_signature(Some(by.public_key())).unwrap();
        }
    }
}

#[test]
fn takes_a_long_chain_with_its_root_and_comments() {
    let [root, middle, issuer, next] = ["root", "middle", "issuer", "next"].map(Own::new);
    let (first, second) = (issuer.below(&middle), middle.below(&root));
    let chain = format!("# issuer\n{first}{second}{}", root.root());
    let anchors = format!("# ours\n{}\n{}", root.root(), next.root());
    let bundle = load(&anchors, &chain, &issuer).unwrap();
    assert_eq!(issue(&bundle, &public_key(), VALIDITY).chain.len(), 3);
    assert_eq!(bundle.anchors_pem().matches("BEGIN CERTIFICATE").count(), 2);
    assert!(!bundle.anchors_pem().contains('#'));
}

#[test]
fn takes_an_issuer_that_ends_in_a_cross_certificate() {
    let [old, new, issuer] = ["old", "new", "issuer"].map(Own::new);
    let chain = format!("{}{}", issuer.below(&new), new.below(&old));
    for anchors in [old.root(), new.root()] {
        let bundle = load(&anchors, &chain, &issuer).unwrap();
        assert_eq!(issue(&bundle, &public_key(), VALIDITY).chain.len(), 3);
    }
}

#[rstest]
#[case::anchors(|parts: &mut Parts| parts.anchors.clear(), "read the trust anchors")]
#[case::chain(|parts: &mut Parts| parts.issuer_chain.clear(), "read the issuer chain")]
#[case::key(|parts: &mut Parts| parts.issuer_key.clear(), "read the issuer key")]
fn refuses_missing_texts(#[case] change: fn(&mut Parts), #[case] expected: &str) {
    let mut parts = parts();
    change(&mut parts);
    let error = Bundle::load(&parts, now()).unwrap_err();
    assert_eq!(error.to_string(), expected);
}

#[test]
fn refuses_what_does_not_fit_together() {
    let [root, other, issuer] = ["root", "root", "issuer"].map(Own::new);
    let (chain, anchors) = (issuer.below(&root), root.root());
    let turned = format!("{anchors}{chain}");
    let other_key = "the issuer key does not belong to the issuer certificate";
    let no_anchor = "trust anchor 1 is not a self-signed certificate authority";
    let order = "certificate 1 of the issuer chain was not signed by the next one";
    for (anchors, chain, key, expected) in [
        (&anchors, &chain, &other, other_key),
        (&other.root(), &chain, &issuer, "no trust anchor signed it"),
        (&chain, &chain, &issuer, no_anchor),
        (&anchors, &turned, &issuer, order),
        (&anchors, &anchors, &root, "no trust anchor signed it"),
    ] {
        let error = format!("{:#}", load(anchors, chain, key).unwrap_err());
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn refuses_what_peers_would_refuse() {
    type Change = fn(&mut CertificateParams);
    let (no_authority, time) = ("may not sign certificates", "expired or not yet valid");
    let cases: [(&str, Change); 5] = [
        (no_authority, |issuer| issuer.is_ca = IsCa::NoCa),
        (no_authority, |issuer| {
            issuer.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        }),
        ("does not allow server authentication", |issuer| {
            issuer.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning];
        }),
        (time, |issuer| {
            issuer.not_after = rcgen::date_time_ymd(2020, 1, 1);
        }),
        (time, |issuer| {
            issuer.not_before = rcgen::date_time_ymd(2030, 1, 1);
        }),
    ];
    let refused = |root: &Own, change| {
        let issuer = Own::new("issuer").with(change);
        let refused = load(&root.root(), &issuer.below(root), &issuer);
        format!("{:#}", refused.unwrap_err())
    };
    let root = Own::new("root");
    for (expected, change) in cases {
        let refused = refused(&root, change);
        assert!(refused.ends_with(expected), "{refused}");
    }
    let root = root.with(|root| root.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)));
    assert!(refused(&root, |_| ()).ends_with("limits the path's length"));
}

#[test]
fn chooses_the_anchor_that_lasts_longest() {
    let (root, issuer) = (Own::new("root"), Own::new("issuer"));
    let short = root.root();
    let chain = issuer.below(&root);
    let sooner = root.with(|params| params.not_after = rcgen::date_time_ymd(2026, 3, 1));
    let both = format!("{}{short}", sooner.root());
    let alone = load(&sooner.root(), &chain, &issuer).unwrap();
    let bundle = load(&both, &chain, &issuer).unwrap();
    assert_eq!(alone.path_not_after().to_string(), "2026-03-01T00:00:00Z");
    assert_eq!(bundle.path_not_after().to_string(), "4096-01-01T00:00:00Z");
}

#[test]
fn shows_no_key_in_debug() {
    let parts = parts();
    let bundle = Bundle::load(&parts, now()).unwrap();
    let shown = format!("{parts:?} {bundle:?}");
    assert!(shown.contains("PrivateKey(..)"), "{shown}");
    assert!(!shown.contains("PRIVATE KEY"), "{shown}");
    assert!(!shown.contains("2, 2, 2, 2"), "the issuer's seed");
}
