//! Rotations step by step.

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair,
    KeyUsagePurpose,
};
use rstest::rstest;

use super::*;

/// Roots live for a year, and sign for 120 days.
pub(super) fn cluster() -> Cluster {
    Cluster::new(config(365 * DAY, 120 * DAY))
}

#[test]
fn takes_over_at_two_thirds_of_a_life_at_the_latest() {
    let mut cluster = Cluster::new(config(365 * DAY, 3650 * DAY));
    assert_eq!(cluster.step(0), ["RootPublished"]);
    assert!(cluster.step(243 * DAY).is_empty());
    let steps = cluster.step(244 * DAY);
    let expected = ["RootPublished", "RootActivated", "RootPublished"];
    assert_eq!(steps, expected, "the next one was late itself");
    assert!(cluster.step(245 * DAY).is_empty());
}

#[test]
fn replaces_what_ended_while_nobody_looked() {
    let mut cluster = Cluster::new(config(30, 10));
    cluster.step(0);
    let older = cluster.anchors();
    cluster.step(10);
    let younger = cluster.anchors();
    cluster.step(35);
    assert!(cluster.serves(&younger, 35), "they know the next root");
    assert!(!cluster.serves(&older, 35), "they know none that lives");
}

#[test]
fn waits_for_sidecars_to_learn_the_next_root() {
    let mut cluster = cluster();
    // Old enough, but not yet known.
    assert_eq!(cluster.step(130 * DAY), ["RootPublished"]);
    assert!(cluster.step(189 * DAY).is_empty());
    assert_eq!(cluster.step(190 * DAY), ["RootActivated", "RootPublished"]);
}

#[test]
fn keeps_a_root_as_long_as_a_sidecar_needs_it() {
    let mut cluster = cluster();
    let old = cluster.anchors();
    cluster.step(0);
    let learned = cluster.anchors();
    cluster.known = vec![known(&old), known(&learned)];
    assert_eq!(cluster.step(120 * DAY), ["RootActivated", "RootPublished"]);
    assert!(cluster.step(122 * DAY).is_empty() && cluster.serves(&old, 122 * DAY));
    cluster.known = vec![known(&learned)];
    assert_eq!(cluster.step(123 * DAY), ["RootRemoved"]);
    assert!(!cluster.serves(&old, 123 * DAY) && cluster.serves(&learned, 123 * DAY));
    assert_eq!(cluster.chain().len(), 1);
}

#[test]
fn keeps_a_root_until_the_last_certificate_under_it_has_ended() {
    let mut cluster = cluster();
    cluster.step(0);
    cluster.step(120 * DAY);
    // Certificates of yesterday are in use.
    assert!(cluster.step(121 * DAY).is_empty());
    assert_eq!(cluster.step(121 * DAY + 10), ["RootRemoved"]);
}

/// A tool wrote the whole Secret while no sentry ran that would remember what it held.
#[test]
fn keeps_a_root_that_only_the_public_copy_tells_of_until_certificates_under_it_have_ended() {
    let mut cluster = cluster();
    let lost = String::from_utf8(cluster.generate(0).anchors).unwrap();
    let root = roots(lost.as_bytes()).remove(0);
    cluster.objects().config_map = [("ca.crt".to_owned(), lost)].into();
    assert_eq!(cluster.step(0), ["TrustBundleCompleted", "RootPublished"]);
    assert!(cluster.step(DAY).is_empty() && cluster.anchors().contains(&root));
    assert_eq!(cluster.step(DAY + 10), ["RootRemoved"]);
    assert!(!cluster.anchors().contains(&root));
}

#[test]
fn obeys_each_request_once() {
    let mut cluster = cluster();
    cluster.ask("1");
    let steps = cluster.step(1);
    assert_eq!(steps, ["RootPublished", "RootActivated", "RootPublished"]);
    assert!(cluster.step(2).is_empty());
    cluster.ask("2");
    assert_eq!(cluster.step(3), ["RootActivated", "RootPublished"]);
    cluster.objects().request.rotate = None;
    assert!(cluster.step(4).is_empty());
}

/// A chain holds only so many authorities.
#[test]
fn refuses_a_rotation_that_would_cut_off_sidecars() {
    let mut cluster = cluster();
    let old = cluster.anchors();
    cluster.known = vec![known(&old)];
    for minute in 0..20 {
        cluster.ask(&minute.to_string());
        cluster.step(minute);
        assert!(cluster.serves(&old, minute), "{minute}");
    }
    cluster.ask("once more");
    assert_eq!(cluster.step(20), ["RotationRejected"]);
    cluster.known.clear();
    cluster.ask("after a restart");
    assert_eq!(cluster.step(21)[..2], ["RootActivated", "RootPublished"]);
}

#[test]
fn only_requests_and_age_rotate() {
    let mut cluster = cluster();
    cluster.config.rotates_by_age = false;
    assert!(cluster.step(240 * DAY).is_empty());
    // It is told that it ends, and nothing else happens.
    assert_eq!(cluster.step(310 * DAY), ["CaExpiring"]);
    assert!(cluster.step(311 * DAY).is_empty(), "once is enough");
    cluster.ask("now");
    assert_eq!(cluster.step(312 * DAY).last(), Some(&"RootPublished"));
}

/// An authority as somebody's own tools make it.
fn supplied(name: &str) -> Parts {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let key = || KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let root = CertifiedIssuer::self_signed(params.clone(), key()).unwrap();
    // Root and issuer of one name, as the tool of Dapr's documentation makes them.
    let issuer = CertifiedIssuer::signed_by(params, key(), &root).unwrap();
    Parts {
        anchors: root.pem().into_bytes(),
        issuer_chain: issuer.pem().into_bytes(),
        issuer_key: issuer.key().serialize_pem().into_bytes().into(),
    }
}

/// `dapr mtls renew-certificate` replaces all three texts at once.
#[rstest]
#[case::generated(None, 3)]
// Nobody makes the next root of another's authority.
#[case::brought(Some("corp"), 2)]
fn succeeds_an_authority_that_was_replaced_by_hand(
    #[case] name: Option<&str>,
    #[case] anchors: usize,
) {
    let mut cluster = cluster();
    let old = cluster.anchors();
    cluster.step(0);
    let new = name.map_or_else(|| cluster.generate(1), supplied);
    cluster.put(&new);
    let steps = cluster.step(5);
    assert_eq!(steps.first(), Some(&"RootAdopted"), "{steps:?}");
    let new_root = roots(&new.anchors);
    assert_eq!(cluster.anchors()[0], new_root[0], "tools look at it");
    assert!(cluster.serves(&new_root, 5) && cluster.serves(&old, 5));
    assert_eq!(cluster.parts().issuer_key, new.issuer_key);
    cluster.assert_no_warning();
    let before = cluster.parts().clone();
    assert!(cluster.step(6).is_empty());
    assert_eq!(*cluster.parts(), before);
    assert_eq!(cluster.anchors().len(), anchors);
}

#[test]
fn completes_what_a_release_with_the_same_values_reset() {
    let (mut cluster, new) = (cluster(), supplied("corp"));
    let old = cluster.anchors();
    cluster.step(0);
    cluster.put(&new);
    cluster.step(5);
    let complete = cluster.anchors();
    cluster.put(&new);
    assert_eq!(cluster.step(6), ["TrustBundleCompleted"]);
    assert!(cluster.anchors() == complete && cluster.serves(&old, 6));
}

#[test]
fn stays_with_the_new_when_old_values_come_back() {
    let mut cluster = cluster();
    let old = cluster.generate(0);
    cluster.put(&old);
    cluster.step(0);
    cluster.step(120 * DAY);
    let new = cluster.parts().clone();
    cluster.put(&old);
    assert_eq!(cluster.step(121 * DAY), ["TrustBundleRestored"]);
    assert_eq!(*cluster.parts(), new);
}

#[test]
fn goes_back_where_somebody_wants_to() {
    let mut cluster = cluster();
    cluster.step(0);
    let (first, second) = (supplied("one"), supplied("two"));
    for (minute, parts) in [(1, &first), (2, &second), (3, &first), (4, &second)] {
        cluster.put(parts);
        assert_eq!(cluster.step(minute), ["RootAdopted"]);
        assert!(cluster.serves(&roots(&first.anchors), minute), "{minute}");
    }
}

#[test]
fn never_grows_without_end() {
    let mut cluster = cluster();
    cluster.step(0);
    for minute in 1..40 {
        cluster.put(&supplied(&format!("authority {minute}")));
        cluster.step(minute);
        assert!(cluster.chain().len() <= 17);
    }
    let state = cluster.ca.unwrap().state.unwrap();
    assert!(state.retired.len() <= 32);
}

#[test]
fn forgets_when_told_to() {
    let (mut cluster, new) = (cluster(), supplied("clean"));
    let old = cluster.anchors();
    cluster.step(0);
    cluster.objects().request.forget = true;
    cluster.put(&new);
    assert!(cluster.step(1).is_empty());
    assert!(*cluster.parts() == new && !cluster.serves(&old, 1));
    cluster.objects().request.forget = false;
    cluster.step(2);
    assert_eq!(*cluster.parts(), new, "what was forgotten stays forgotten");
}

#[test]
fn leaves_the_authority_of_others_alone() {
    let (mut cluster, mut parts) = (cluster(), supplied("corp"));
    parts.anchors.splice(..0, *b"# M\xfcller's\n");
    cluster.put(&parts);
    assert!(cluster.step(0).is_empty());
    cluster.ask("now");
    assert_eq!(cluster.step(1), ["RotationRejected"]);
    assert!(cluster.step(2).is_empty());
    assert_eq!(*cluster.parts(), parts, "to the byte");
}

#[test]
fn remembers_in_text_and_shows_no_key() {
    let mut cluster = cluster();
    cluster.step(0);
    cluster.step(120 * DAY);
    let state = cluster.ca.unwrap().state.unwrap();
    assert_eq!(State::read(&state.write().unwrap()).unwrap(), state);
    let shown = format!("{state:?}");
    assert!(shown.contains("Parts(..)") && !shown.contains("PRIVATE"));
    assert_eq!(State::read(b"{}").unwrap(), State::default());
    assert!(State::read(b"garbage").is_err());
}

#[rstest]
#[case::fresh(0, None)]
#[case::far(304, None)]
#[case::days60(305, Some(ExpiryStage::Days60))]
#[case::days30(335, Some(ExpiryStage::Days30))]
#[case::days7(358, Some(ExpiryStage::Days7))]
#[case::ended(365, Some(ExpiryStage::Ended))]
fn announces_an_end(#[case] day: i64, #[case] expected: Option<ExpiryStage>) {
    let of = |unit| ExpiryStage::of(at(0), at(365 * unit), at(day * unit));
    assert_eq!(of(DAY), expected);
    assert_eq!(of(30), expected, "a short life has short days");
    let ten_years = ExpiryStage::of(at(0), at(3650 * DAY), at((3285 + day) * DAY));
    assert_eq!(ten_years, expected, "a long one in days");
}
