//! Tests for the individual steps of a CA rotation.

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair,
    KeyUsagePurpose,
};
use rstest::rstest;

use super::*;

/// Returns a cluster whose roots last a year and are rotated every 120 days.
pub(super) fn cluster() -> Cluster {
    Cluster::new(config(365 * DAY, 120 * DAY))
}

#[test]
fn rotates_after_two_thirds_of_lifetime_at_the_latest() {
    let mut cluster = Cluster::new(config(365 * DAY, 3650 * DAY));
    assert_eq!(cluster.step(0), ["RootPublished"]);
    assert!(cluster.step(243 * DAY).is_empty());
    let steps = cluster.step(244 * DAY);
    let expected = ["RootPublished", "RootActivated", "RootPublished"];
    assert_eq!(
        steps, expected,
        "the next CA was also overdue and must be replaced"
    );
    assert!(cluster.step(245 * DAY).is_empty());
}

#[test]
fn replaces_ca_that_expired_while_sentry_was_down() {
    let mut cluster = Cluster::new(config(30, 10));
    cluster.step(0);
    let older = cluster.anchors();
    cluster.step(10);
    let younger = cluster.anchors();
    cluster.step(35);
    assert!(
        cluster.is_trusted_by(&younger, 35),
        "newer sidecars trust the next root"
    );
    assert!(
        !cluster.is_trusted_by(&older, 35),
        "older sidecars trust only expired roots"
    );
}

#[test]
fn postpones_rotation_until_next_root_is_distributed() {
    let mut cluster = cluster();
    // The CA is old enough, but the next root has not been published for long enough.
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
    assert!(cluster.step(122 * DAY).is_empty() && cluster.is_trusted_by(&old, 122 * DAY));
    cluster.known = vec![known(&learned)];
    assert_eq!(cluster.step(123 * DAY), ["RootRemoved"]);
    assert!(!cluster.is_trusted_by(&old, 123 * DAY) && cluster.is_trusted_by(&learned, 123 * DAY));
    assert_eq!(cluster.chain().len(), 1);
}

#[test]
fn keeps_a_root_until_its_last_certificate_expires() {
    let mut cluster = cluster();
    cluster.step(0);
    cluster.step(120 * DAY);
    // Certificates issued the day before are still in use.
    assert!(cluster.step(121 * DAY).is_empty());
    assert_eq!(cluster.step(121 * DAY + 10), ["RootRemoved"]);
}

/// Checks that sentry keeps a root certificate that exists only in the `ConfigMap`. The root must
/// stay until all certificates that depend on it have expired. In this scenario, a tool replaced
/// the whole Secret while sentry was down, so the rotation state is lost.
#[test]
fn keeps_root_found_only_in_config_map_until_its_certificates_expire() {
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
fn handles_each_rotation_request_once() {
    let mut cluster = cluster();
    cluster.request_rotation("1");
    let steps = cluster.step(1);
    assert_eq!(steps, ["RootPublished", "RootActivated", "RootPublished"]);
    assert!(cluster.step(2).is_empty());
    cluster.request_rotation("2");
    assert_eq!(cluster.step(3), ["RootActivated", "RootPublished"]);
    cluster.objects().request.rotate = None;
    assert!(cluster.step(4).is_empty());
}

/// Checks that a rotation is rejected if running sidecars could not verify the resulting chain. The
/// chain has a maximum length, so it can hold cross-signatures from only a limited number of
/// earlier CAs.
#[test]
fn rejects_rotation_that_would_break_running_sidecars() {
    let mut cluster = cluster();
    let old = cluster.anchors();
    cluster.known = vec![known(&old)];
    for minute in 0..20 {
        cluster.request_rotation(&minute.to_string());
        cluster.step(minute);
        assert!(cluster.is_trusted_by(&old, minute), "{minute}");
    }
    cluster.request_rotation("once more");
    assert_eq!(cluster.step(20), ["RotationRejected"]);
    cluster.known.clear();
    cluster.request_rotation("after a restart");
    assert_eq!(cluster.step(21)[..2], ["RootActivated", "RootPublished"]);
}

#[test]
fn rotates_only_on_request_if_automatic_rotation_is_disabled() {
    let mut cluster = cluster();
    cluster.config.rotates_by_age = false;
    assert!(cluster.step(240 * DAY).is_empty());
    // Sentry warns about the expiry but does not rotate.
    assert_eq!(cluster.step(310 * DAY), ["CaExpiring"]);
    assert!(
        cluster.step(311 * DAY).is_empty(),
        "the warning must not be repeated"
    );
    cluster.request_rotation("now");
    assert_eq!(cluster.step(312 * DAY).last(), Some(&"RootPublished"));
}

/// Returns a CA that resembles a user's own CA, created with external tools.
fn supplied(name: &str) -> Parts {
    supplied_with(name, BasicConstraints::Unconstrained)
}

fn supplied_with(name: &str, issuer_constraints: BasicConstraints) -> Parts {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let key = || KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let root = CertifiedIssuer::self_signed(params.clone(), key()).unwrap();
    params.is_ca = IsCa::Ca(issuer_constraints);
    // The root and the issuer share a subject, as with the tool in Dapr's documentation.
    let issuer = CertifiedIssuer::signed_by(params, key(), &root).unwrap();
    Parts {
        anchors: root.pem().into_bytes(),
        issuer_chain: issuer.pem().into_bytes(),
        issuer_key: issuer.key().serialize_pem().into_bytes().into(),
    }
}

/// Checks that sentry adopts and cross-signs a manually replaced CA. `dapr mtls renew-certificate`
/// replaces all three parts of the bundle in one write.
#[rstest]
#[case::generated(None, 3)]
// Sentry does not generate a next root for a user-provided CA.
#[case::user_provided(Some("corp"), 2)]
fn adopts_and_cross_signs_manually_replaced_ca(#[case] name: Option<&str>, #[case] anchors: usize) {
    let mut cluster = cluster();
    let old = cluster.anchors();
    cluster.step(0);
    let new = name.map_or_else(|| cluster.generate(1), supplied);
    cluster.put(&new);
    let steps = cluster.step(5);
    assert_eq!(steps.first(), Some(&"RootAdopted"), "{steps:?}");
    let new_root = roots(&new.anchors);
    assert_eq!(
        cluster.anchors()[0],
        new_root[0],
        "the active root must come first, because tools inspect it"
    );
    assert!(cluster.is_trusted_by(&new_root, 5) && cluster.is_trusted_by(&old, 5));
    assert_eq!(cluster.parts().issuer_key, new.issuer_key);
    cluster.assert_no_warning();
    let before = cluster.parts().clone();
    assert!(cluster.step(6).is_empty());
    assert_eq!(*cluster.parts(), before);
    assert_eq!(cluster.anchors().len(), anchors);
}

#[test]
fn warns_if_the_replaced_ca_may_not_sign_other_cas() {
    let mut cluster = cluster();
    cluster.put(&supplied_with("old", BasicConstraints::Constrained(0)));
    cluster.step(0);
    cluster.put(&supplied("new"));
    let steps = cluster.step(5);
    assert!(steps.contains(&"RootNotCrossSigned"), "{steps:?}");
}

#[test]
fn restores_roots_after_helm_release_with_same_values() {
    let mut cluster = cluster();
    let new = supplied("corp");
    let old = cluster.anchors();
    cluster.step(0);
    cluster.put(&new);
    cluster.step(5);
    let complete = cluster.anchors();
    cluster.put(&new);
    assert_eq!(cluster.step(6), ["TrustBundleCompleted"]);
    assert!(cluster.anchors() == complete && cluster.is_trusted_by(&old, 6));
}

#[test]
fn keeps_current_ca_when_old_helm_values_are_reapplied() {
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
fn allows_switching_back_to_earlier_user_provided_ca() {
    let mut cluster = cluster();
    cluster.step(0);
    let first = supplied("one");
    let second = supplied("two");
    for (minute, parts) in [(1, &first), (2, &second), (3, &first), (4, &second)] {
        cluster.put(parts);
        assert_eq!(cluster.step(minute), ["RootAdopted"]);
        assert!(
            cluster.is_trusted_by(&roots(&first.anchors), minute),
            "{minute}"
        );
    }
}

#[test]
fn bounds_chain_and_rotation_state() {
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
fn forget_roots_drops_earlier_roots() {
    let mut cluster = cluster();
    let new = supplied("clean");
    let old = cluster.anchors();
    cluster.step(0);
    cluster.objects().request.forget = true;
    cluster.put(&new);
    assert!(cluster.step(1).is_empty());
    assert!(*cluster.parts() == new && !cluster.is_trusted_by(&old, 1));
    cluster.objects().request.forget = false;
    cluster.step(2);
    assert_eq!(*cluster.parts(), new, "dropped roots must not be restored");
}

#[test]
fn does_not_modify_user_provided_ca() {
    let mut cluster = cluster();
    let mut parts = supplied("corp");
    parts.anchors.splice(..0, *b"# M\xfcller's\n");
    cluster.put(&parts);
    assert!(cluster.step(0).is_empty());
    cluster.request_rotation("now");
    assert_eq!(cluster.step(1), ["RotationRejected"]);
    assert!(cluster.step(2).is_empty());
    assert_eq!(
        *cluster.parts(),
        parts,
        "the bundle must be unchanged, byte for byte"
    );
}

#[test]
fn state_round_trips_and_debug_output_hides_keys() {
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
#[case::expired(365, Some(ExpiryStage::Expired))]
fn computes_expiry_stage(#[case] day: i64, #[case] expected: Option<ExpiryStage>) {
    let of = |unit| ExpiryStage::of(at(0), at(365 * unit), at(day * unit));
    assert_eq!(of(DAY), expected);
    assert_eq!(of(30), expected, "stages scale down for short lifetimes");
    let ten_years = ExpiryStage::of(at(0), at(3650 * DAY), at((3285 + day) * DAY));
    assert_eq!(
        ten_years, expected,
        "stages do not scale up for long lifetimes"
    );
}

/// Checks a ten-year CA, such as one from `dapr mtls renew-certificate --valid-until`. It is either
/// found at the switch from Dapr, or replaces a CA whose rotation has begun.
#[rstest]
fn long_lived_ca_is_rotated_only_if_enabled(
    #[values(false, true)] is_enabled: bool,
    #[values(false, true)] replaces_another: bool,
) {
    let mut cluster = Cluster::new(CaConfig {
        rotates_long_lived: is_enabled,
        ..config(365 * DAY, 120 * DAY)
    });
    if replaces_another {
        cluster.step(0);
    }
    let profile = config(3650 * DAY, 120 * DAY).profile;
    cluster.put(&profile.generate(at(1), &cluster.random).unwrap());
    let events = [1, 200 * DAY, 3000 * DAY].map(|minute| cluster.step(minute));
    let is_rotated = events.concat().contains(&"RootActivated");
    assert_eq!(is_rotated, is_enabled, "{events:?}");
}

#[test]
fn generated_ca_is_still_rotated_after_the_lifetime_is_lowered() {
    let mut cluster = Cluster::new(config(365 * DAY, 120 * DAY));
    cluster.step(0);
    cluster.config = config(30 * DAY, 10 * DAY);
    assert!(cluster.step(11 * DAY).contains(&"RootActivated"));
}
