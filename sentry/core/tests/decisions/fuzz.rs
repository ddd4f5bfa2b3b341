//! Good inputs, damaged in many ways: whatever comes out, nothing panics, and what is accepted is
//! still right.

use proptest::{collection::vec, prelude::*, sample::Index};
use trilby_sentry_core::{
    Bundle, PublicKey, pem,
    rotation::{KnownRoots, State},
    validator::kubernetes,
};

use crate::common::{VALIDITY, issue, now, parts, public_key, request};

/// Where something is changed, how, and by what.
type Damage = Vec<(Index, u8, u8)>;

fn damage() -> impl Strategy<Value = Damage> {
    vec((any::<Index>(), 0..6_u8, any::<u8>()), 1..5)
}

/// Some places changed, left out, doubled or cut off.
fn damaged(good: &[u8], damage: &Damage) -> Vec<u8> {
    let mut bytes = good.to_vec();
    for (at, how, what) in damage {
        let at = at.index(bytes.len() + 1);
        let part = at..(at + usize::from(*what) % 40).min(bytes.len());
        match how {
            0 => bytes.truncate(at),
            1 => drop(bytes.drain(part)),
            2 => drop(bytes.splice(at..at, bytes[part].to_vec())),
            3 => bytes.insert(at, *what),
            _ if at < bytes.len() => bytes[at] ^= what,
            _ => {}
        }
    }
    bytes
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 5_000, ..ProptestConfig::default() })]

    #[test]
    fn damaged_requests(damage in damage(), kind in 0..3_usize, in_pem in any::<bool>()) {
        static GOOD: std::sync::LazyLock<[String; 3]> = std::sync::LazyLock::new(|| {
            let kinds = [&rcgen::PKCS_ED25519, &rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_RSA_SHA256];
            kinds.map(request)
        });
        let good = GOOD[kind].as_bytes();
        let text = if in_pem {
            damaged(good, &damage)
        } else {
            let der = rustls_pki_types::pem::from_buf(&mut &*good).unwrap().unwrap().1;
            pem::encode("CERTIFICATE REQUEST", &damaged(&der, &damage)).into_bytes()
        };
        if let Ok(key) = PublicKey::from_request(&text) {
            // The signature holds for no other key.
            prop_assert_eq!(key, PublicKey::from_request(good).unwrap());
        }
    }

    #[test]
    fn damaged_bundles(damage in damage(), part in 0..5_usize) {
        let (good, mut bad) = (parts(), parts());
        let below = |text: &[u8]| {
            let der = damaged(&pem::certificates(text).unwrap()[0], &damage);
            pem::encode("CERTIFICATE", &der).into_bytes()
        };
        match part {
            0 => bad.anchors = damaged(&good.anchors, &damage),
            1 => bad.issuer_chain = damaged(&good.issuer_chain, &damage),
            2 => bad.issuer_key = damaged(&good.issuer_key, &damage).into(),
            3 => bad.anchors = below(&good.anchors),
            _ => bad.issuer_chain = below(&good.issuer_chain),
        }
        let _ = KnownRoots::from_pem(&String::from_utf8_lossy(&bad.anchors));
        if let Ok(bundle) = Bundle::load(&bad, now()) {
            let certificates = |text: &[u8]| pem::certificates(text).unwrap()[0].clone();
            // No signature holds for other bytes.
            prop_assert_eq!(certificates(&bad.anchors), certificates(&good.anchors));
            prop_assert_eq!(certificates(&bad.issuer_chain), certificates(&good.issuer_chain));
            issue(&bundle, &public_key(), VALIDITY);
        }
    }

    #[test]
    fn damaged_tokens_and_states(damage in damage()) {
        let token = br#"{"kubernetes.io":{"pod":{"name":"pod-1","uid":"1"},"namespace":"shop"}}"#;
        let token = damaged(token, &damage);
        let _ = kubernetes::pod_name(&String::from_utf8_lossy(&token), &[], now());
        let state = State { kept: Some(parts()), ..State::default() };
        if let Ok(state) = State::read(&damaged(&state.write().unwrap(), &damage)) {
            state.write().unwrap();
        }
    }

    #[test]
    fn random_texts(bytes in vec(any::<u8>(), 0..600)) {
        let text = pem::encode("CERTIFICATE REQUEST", &bytes);
        prop_assert!(PublicKey::from_request(&bytes).is_err());
        prop_assert!(PublicKey::from_request(text.as_bytes()).is_err());
        let text = String::from_utf8_lossy(&bytes);
        for token in [text.to_string(), format!("a.{text}.b")] {
            let _ = kubernetes::pod_name(&token, &[], now());
        }
    }
}
