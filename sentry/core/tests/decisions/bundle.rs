//! Tests for validating user-provided trust bundles.

use anyhow::Result;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, SignatureAlgorithm,
};
use rstest::rstest;
use trilby_sentry_core::{Bundle, Parts};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::common::{VALIDITY, issue, now, parts, public_key};

/// A CA that resembles a user's own CA, created with external tools.
struct UserCa {
    params: CertificateParams,
    key: KeyPair,
}

impl UserCa {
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

    fn issued_by(&self, issuer: &Self) -> String {
        let issuer = Issuer::from_params(&issuer.params, &issuer.key);
        self.params.signed_by(&self.key, &issuer).unwrap().pem()
    }
}

fn load(anchors: &str, chain: &str, issuer: &UserCa) -> Result<Bundle> {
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
fn signs_with_every_combination_of_key_types() {
    for (at, kind) in KINDS.into_iter().enumerate() {
        let root = UserCa::of("root", KINDS[(at + 1) % KINDS.len()]);
        let issuer = UserCa::of("issuer", kind);
        let bundle = load(&root.root(), &issuer.issued_by(&root), &issuer).unwrap();
        let signed = issue(&bundle, &public_key(), VALIDITY);
        let (_, leaf) = X509Certificate::from_der(&signed.chain[0]).unwrap();
        let (_, by) = X509Certificate::from_der(&signed.chain[1]).unwrap();
        if kind != &rcgen::PKCS_ECDSA_P521_SHA512 {
            // x509-parser does not verify P-521.
            leaf.verify_signature(Some(by.public_key())).unwrap();
        }
    }
}

#[test]
fn accepts_long_chain_with_root_and_comments() {
    let [root, middle, issuer, next] = ["root", "middle", "issuer", "next"].map(UserCa::new);
    let first = issuer.issued_by(&middle);
    let second = middle.issued_by(&root);
    let chain = format!("# issuer\n{first}{second}{}", root.root());
    let anchors = format!("# roots\n{}\n{}", root.root(), next.root());
    let bundle = load(&anchors, &chain, &issuer).unwrap();
    assert_eq!(issue(&bundle, &public_key(), VALIDITY).chain.len(), 3);
    assert_eq!(bundle.anchors_pem().matches("BEGIN CERTIFICATE").count(), 2);
    assert!(!bundle.anchors_pem().contains('#'));
}

#[test]
fn accepts_chain_that_ends_in_cross_signed_root() {
    let [old, new, issuer] = ["old", "new", "issuer"].map(UserCa::new);
    let chain = format!("{}{}", issuer.issued_by(&new), new.issued_by(&old));
    for anchors in [old.root(), new.root()] {
        let bundle = load(&anchors, &chain, &issuer).unwrap();
        assert_eq!(issue(&bundle, &public_key(), VALIDITY).chain.len(), 3);
    }
}

#[rstest]
#[case::anchors(|parts: &mut Parts| parts.anchors.clear(), "failed to read the trust anchors")]
#[case::chain(|parts: &mut Parts| parts.issuer_chain.clear(), "failed to read the issuer chain")]
#[case::key(|parts: &mut Parts| parts.issuer_key.clear(), "failed to read the issuer key")]
fn rejects_missing_parts(#[case] change: fn(&mut Parts), #[case] expected: &str) {
    let mut parts = parts();
    change(&mut parts);
    let error = Bundle::load(&parts, now()).unwrap_err();
    assert_eq!(error.to_string(), expected);
}

#[test]
fn rejects_mismatched_parts() {
    let [root, other, issuer] = ["root", "root", "issuer"].map(UserCa::new);
    let chain = issuer.issued_by(&root);
    let anchors = root.root();
    let reversed = format!("{anchors}{chain}");
    let other_key = "the issuer key does not match the issuer certificate";
    let no_anchor = "trust anchor 1 is not a self-signed CA certificate";
    let order = "certificate 1 of the issuer chain is not signed by the next certificate";
    let untrusted = "no certificate in the chain is signed by a trust anchor";
    for (anchors, chain, key, expected) in [
        (&anchors, &chain, &other, other_key),
        (&other.root(), &chain, &issuer, untrusted),
        (&chain, &chain, &issuer, no_anchor),
        (&anchors, &reversed, &issuer, order),
        (&anchors, &anchors, &root, untrusted),
    ] {
        let error = format!("{:#}", load(anchors, chain, key).unwrap_err());
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn rejects_chains_that_peers_would_reject() {
    type Change = fn(&mut CertificateParams);
    let not_a_ca = "is not allowed to sign certificates";
    let time = "expired or not yet valid";
    let cases: [(&str, Change); 5] = [
        (not_a_ca, |issuer| issuer.is_ca = IsCa::NoCa),
        (not_a_ca, |issuer| {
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
    let load_error = |root: &UserCa, change| {
        let issuer = UserCa::new("issuer").with(change);
        let result = load(&root.root(), &issuer.issued_by(root), &issuer);
        format!("{:#}", result.unwrap_err())
    };
    let root = UserCa::new("root");
    for (expected, change) in cases {
        let error = load_error(&root, change);
        assert!(error.ends_with(expected), "{error}");
    }
    let root = root.with(|root| root.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)));
    assert!(load_error(&root, |_| ()).ends_with("path length constraint allows"));
}

#[test]
fn uses_longest_lived_trust_anchor() {
    let root = UserCa::new("root");
    let issuer = UserCa::new("issuer");
    let short = root.root();
    let chain = issuer.issued_by(&root);
    let sooner = root.with(|params| params.not_after = rcgen::date_time_ymd(2026, 3, 1));
    let both = format!("{}{short}", sooner.root());
    let alone = load(&sooner.root(), &chain, &issuer).unwrap();
    let bundle = load(&both, &chain, &issuer).unwrap();
    assert_eq!(alone.path_not_after().to_string(), "2026-03-01T00:00:00Z");
    assert_eq!(bundle.path_not_after().to_string(), "4096-01-01T00:00:00Z");
}

#[test]
fn debug_output_hides_private_key() {
    let parts = parts();
    let bundle = Bundle::load(&parts, now()).unwrap();
    let shown = format!("{parts:?} {bundle:?}");
    assert!(shown.contains("PrivateKey(..)"), "{shown}");
    assert!(!shown.contains("PRIVATE KEY"), "{shown}");
    assert!(
        !shown.contains("2, 2, 2, 2"),
        "the issuer's seed must not be shown"
    );
}
