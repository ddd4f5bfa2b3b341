//! Checks each field of the certificates that sentry issues (Dapr: `pkg/sentry/server/ca`).

use jiff::{SignedDuration, Timestamp};
use proptest::prelude::*;
use rstest::rstest;
use trilby_config::GoDuration;
use trilby_identity_core::svid;
use trilby_sentry_core::{
    CertificateSpec, Issued, PublicKey, Validity,
    images::{self, Image},
    pem,
};
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::common::{
    Counter, VALIDITY, bundle, issue, now, parts, public_key, request, spec, workload,
};

fn parse(der: &[u8]) -> X509Certificate<'_> {
    X509Certificate::from_der(der).unwrap().1
}

fn oids(certificate: &X509Certificate<'_>) -> Vec<(String, bool)> {
    let extensions = certificate.extensions().iter();
    let oids = extensions.map(|extension| (extension.oid.to_id_string(), extension.critical));
    oids.collect()
}

/// Returns `not_before` and `not_after` in seconds relative to `now()`.
fn validity(certificate: &X509Certificate<'_>) -> [i64; 2] {
    let validity = certificate.validity();
    [validity.not_before, validity.not_after].map(|at| at.timestamp() - now().as_second())
}

#[test]
fn workload_certificate_has_expected_fields() {
    let bundle = bundle();
    let key = public_key();
    let issued = issue(&bundle, &key, VALIDITY);
    assert_eq!(issued.chain.len(), 2, "the chain must not include the root");
    let [leaf, by] = [0, 1].map(|at: usize| parse(&issued.chain[at]));
    assert_eq!(leaf.version().0, 2);
    assert_eq!(leaf.raw_serial(), [1; 16]);
    assert_eq!(leaf.subject().iter().count(), 0);
    assert_eq!(leaf.issuer().as_raw(), by.subject().as_raw());
    assert_eq!(leaf.public_key().raw, key.der());
    assert_eq!(validity(&leaf), [-15 * 60, 24 * 3600]);
    let end = leaf.validity().not_after.timestamp();
    assert_eq!(issued.not_after.as_second(), end);
    let expected = [
        ("2.5.29.15", true),
        ("2.5.29.37", false),
        ("2.5.29.35", false),
        ("2.5.29.17", true),
    ];
    let expected = expected.map(|(oid, critical)| (oid.to_owned(), critical));
    assert_eq!(oids(&leaf), expected);
    let usage = leaf.key_usage().unwrap().unwrap().value;
    assert!(usage.digital_signature() && usage.flags.is_power_of_two());
    let purposes = leaf.extended_key_usage().unwrap().unwrap().value;
    assert!(purposes.server_auth && purposes.client_auth);
    let id = svid::peer_id(&issued.chain[0]).unwrap();
    assert_eq!(id.to_string(), "spiffe://public/ns/default/myapp");
    leaf.verify_signature(Some(by.public_key())).unwrap();
}

#[test]
fn root_and_issuer_have_expected_fields() {
    let parts = parts();
    let [root, issuer] =
        [&parts.anchors, &parts.issuer_chain].map(|text| pem::certificates(text).unwrap());
    let [root, issuer] = [&root, &issuer].map(|found| parse(&found[0]));
    let expected = [
        ("2.5.29.15", true),
        ("2.5.29.19", true),
        ("2.5.29.14", false),
        ("2.5.29.35", false),
    ];
    let expected = expected.map(|(oid, critical)| (oid.to_owned(), critical));
    let sentry = "O=spiffe://cluster.local/ns/dapr-system/dapr-sentry";
    let usage = "Digital Signature, Key Cert Sign";
    for (certificate, extensions, subject, usage) in [
        (&root, 3, "O=cluster.local", usage.to_owned()),
        (&issuer, 4, sentry, format!("{usage}, CRL Sign")),
    ] {
        assert_eq!(certificate.subject().to_string(), subject);
        assert_eq!(oids(certificate), expected[..extensions]);
        assert_eq!(validity(certificate), [-15 * 60, 365 * 24 * 3600]);
        let constraints = certificate.basic_constraints().unwrap().unwrap().value;
        assert!(constraints.path_len_constraint.is_none());
        let found = certificate.key_usage().unwrap().unwrap().value;
        assert_eq!(found.to_string(), usage);
        certificate
            .verify_signature(Some(root.public_key()))
            .unwrap();
    }
}

/// Checks that a certificate's authority key ID matches the subject key ID of its signer.
/// Successive roots share one subject, so a verifier may rely on key IDs alone.
#[test]
fn authority_key_id_matches_subject_key_id_of_signer() {
    let issued = issue(&bundle(), &public_key(), VALIDITY);
    let roots = pem::certificates(&parts().anchors).unwrap();
    let chain = [&issued.chain[0], &issued.chain[1], &roots[0]];
    for (signed, by) in [(chain[0], chain[1]), (chain[1], chain[2])] {
        let signed = parse(signed);
        let by = parse(by);
        let authority = find(&signed, |extension| match extension {
            ParsedExtension::AuthorityKeyIdentifier(id) => id.key_identifier.clone(),
            _ => None,
        });
        let subject = find(&by, |extension| match extension {
            ParsedExtension::SubjectKeyIdentifier(id) => Some(id.clone()),
            _ => None,
        });
        assert_eq!(authority.as_ref().unwrap().0.len(), 20);
        assert_eq!(authority, subject);
    }
}

fn find<'a, T>(
    certificate: &X509Certificate<'a>,
    select: impl Fn(&ParsedExtension<'a>) -> Option<T>,
) -> Option<T> {
    let mut extensions = certificate.iter_extensions();
    extensions.find_map(|extension| select(extension.parsed_extension()))
}

#[test]
fn encodes_hosts_before_spiffe_id_and_images_as_octet_string() {
    let key = public_key();
    let workload = workload("ns", "dapr-operator");
    let daprd = Image::new("daprd", "daprio/daprd", "x@sha256:1");
    let images = [daprd, Image::new("app", "a", "")];
    let spec = CertificateSpec {
        dns: &["dapr-webhook.ns.svc".to_owned(), "10.0.0.1".to_owned()],
        images: &images,
        ..spec(&key, &workload)
    };
    let issued = bundle().issue(&spec, VALIDITY, now(), &Counter::default());
    let issued = issued.unwrap();
    let leaf = parse(&issued.chain[0]);
    let names = leaf.subject_alternative_name().unwrap().unwrap();
    let expected = [
        GeneralName::DNSName("dapr-webhook.ns.svc"),
        GeneralName::IPAddress(&[10, 0, 0, 1]),
        GeneralName::URI("spiffe://public/ns/ns/dapr-operator"),
    ];
    assert_eq!(names.value.general_names, expected);
    let oid = images::OID.iter().map(u64::to_string);
    let oid = oid.collect::<Vec<_>>().join(".");
    let mut extensions = leaf.extensions().iter();
    let extension = extensions.find(|found| found.oid.to_id_string() == oid);
    let extension = extension.unwrap();
    assert!(!extension.critical);
    let json = serde_json::to_vec(&images).unwrap();
    // The header of an octet string that is longer than 127 bytes.
    assert_eq!(extension.value[..2], [0x04, 0x81]);
    assert_eq!(extension.value[3..], json);
}

#[test]
fn never_outlives_its_issuer() {
    let bundle = bundle();
    let key = public_key();
    let end = bundle.issuer_not_after();
    let ttl = GoDuration::from_secs(500 * 24 * 3600);
    let issued = issue(&bundle, &key, Validity { ttl, ..VALIDITY });
    assert_eq!(issued.not_after.as_second(), end.as_second());
    let workload = workload("default", "myapp");
    let error = bundle.issue(&spec(&key, &workload), VALIDITY, end, &Counter::default());
    let error = error.unwrap_err().to_string();
    assert!(error.contains("its root expired at"), "{error}");
}

/// Asserts that renewal is not due for at least a quarter of `life`. daprd renews halfway through
/// the validity period. If that point were in the past, daprd would renew in a tight loop.
fn assert_time_until_renewal(issued: &Issued, at: Timestamp, life: i64) {
    let half = issued.not_after.duration_since(issued.not_before) / 2;
    let wait = (issued.not_before + half).duration_since(at);
    assert!(wait.as_secs() >= life / 4, "{wait}");
    assert!(issued.not_before <= at);
}

#[test]
fn certificate_capped_by_issuer_expiry_is_not_renewed_immediately() {
    let bundle = bundle();
    let key = public_key();
    let workload = workload("default", "myapp");
    for remaining in [20 * 3600, 13 * 60, 9] {
        let at = bundle.issuer_not_after() - SignedDuration::from_secs(remaining);
        let issued = bundle.issue(&spec(&key, &workload), VALIDITY, at, &Counter::default());
        assert_time_until_renewal(&issued.unwrap(), at, remaining);
    }
}

#[rstest]
#[case::shorter_than_the_skew(600, 600)]
#[case::as_long_as_the_skew(900, 900)]
#[case::zero(0, 10)]
#[case::negative(-5, 10)]
fn short_lived_certificate_is_not_renewed_immediately(#[case] ttl: i64, #[case] expected: i64) {
    let ttl = GoDuration::from_secs(ttl);
    let issued = issue(&bundle(), &public_key(), Validity { ttl, ..VALIDITY });
    assert_time_until_renewal(&issued, now(), expected);
}

#[rstest]
#[case::colon("a:b", "default")]
#[case::empty("", "default")]
#[case::slash("a/b", "default")]
#[case::dots("..", "default")]
#[case::no_namespace("app", "")]
#[case::bad_namespace("app", "a b")]
fn rejects_invalid_spiffe_id(#[case] app_id: &str, #[case] namespace: &str) {
    let key = public_key();
    let workload = workload(namespace, app_id);
    let error = bundle().issue(&spec(&key, &workload), VALIDITY, now(), &Counter::default());
    let error = error.unwrap_err().to_string();
    assert_eq!(error, "failed to construct SPIFFE ID for requestor");
}

#[rstest]
#[case::ed25519(&rcgen::PKCS_ED25519)]
#[case::p256(&rcgen::PKCS_ECDSA_P256_SHA256)]
#[case::p384(&rcgen::PKCS_ECDSA_P384_SHA384)]
#[case::p521(&rcgen::PKCS_ECDSA_P521_SHA512)]
#[case::rsa(&rcgen::PKCS_RSA_SHA256)]
#[case::rsa512(&rcgen::PKCS_RSA_SHA512)]
fn accepts_every_key_type(#[case] algorithm: &'static rcgen::SignatureAlgorithm) {
    let key = PublicKey::from_request(request(algorithm).as_bytes()).unwrap();
    let issued = issue(&bundle(), &key, VALIDITY);
    assert_eq!(parse(&issued.chain[0]).public_key().raw, key.der());
    assert!(!issued.pem().contains("example.com"));
}

proptest! {
    /// Checks that no configured lifetime produces a certificate that outlives its issuer.
    /// Returning an error is also acceptable.
    #[test]
    fn any_validity_stays_within_issuer_lifetime(ttl in any::<i64>(), skew in any::<i64>(), serial in any::<u8>()) {
        let bundle = bundle();
        let key = public_key();
        let workload = workload("default", "app");
        let [ttl, skew] = [ttl, skew].map(GoDuration::from_nanos);
        let random = Counter(serial.wrapping_sub(1).into());
        let issued = bundle.issue(&spec(&key, &workload), Validity { ttl, skew }, now(), &random);
        if let Ok(issued) = issued {
            prop_assert!(issued.not_after <= bundle.path_not_after());
            let number = if serial == 0 { vec![0] } else { vec![serial; 16] };
            prop_assert_eq!(parse(&issued.chain[0]).serial.to_bytes_be(), number);
        }
    }
}
