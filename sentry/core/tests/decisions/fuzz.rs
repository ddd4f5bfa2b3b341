//! Property tests that corrupt valid inputs. Parsing must never panic, and any input that is
//! accepted must still be correct.

use proptest::{collection::vec, prelude::*, sample::Index};
use trilby_sentry_core::{
    Bundle, PublicKey,
    ca::{KnownRoots, State},
    pem,
    validator::kubernetes,
};

use crate::common::{VALIDITY, issue, now, parts, public_key, request};

/// A list of mutations, each with a position, a kind and an operand.
type Damage = Vec<(Index, u8, u8)>;

fn damage() -> impl Strategy<Value = Damage> {
    vec((any::<Index>(), 0..6_u8, any::<u8>()), 1..5)
}

/// Applies `damage` to `good` by truncating, deleting, duplicating, inserting or flipping bytes.
fn damaged(good: &[u8], damage: &Damage) -> Vec<u8> {
    let mut bytes = good.to_vec();
    for (at, kind, operand) in damage {
        let at = at.index(bytes.len() + 1);
        let part = at..(at + usize::from(*operand) % 40).min(bytes.len());
        match kind {
            0 => bytes.truncate(at),
            1 => drop(bytes.drain(part)),
            2 => drop(bytes.splice(at..at, bytes[part].to_vec())),
            3 => bytes.insert(at, *operand),
            _ if at < bytes.len() => bytes[at] ^= operand,
            _ => {}
        }
    }
    bytes
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 5_000, ..ProptestConfig::default() })]

    #[test]
    fn corrupt_csr_never_yields_another_key(damage in damage(), kind in 0..3_usize, in_pem in any::<bool>()) {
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
            // The signature is not valid for any other key.
            prop_assert_eq!(key, PublicKey::from_request(good).unwrap());
        }
    }

    #[test]
    fn corrupt_bundle_never_yields_other_certificates(damage in damage(), part in 0..5_usize) {
        let good = parts();
        let mut bad = parts();
        let corrupt_der = |text: &[u8]| {
            let der = damaged(&pem::certificates(text).unwrap()[0], &damage);
            pem::encode("CERTIFICATE", &der).into_bytes()
        };
        match part {
            0 => bad.anchors = damaged(&good.anchors, &damage),
            1 => bad.issuer_chain = damaged(&good.issuer_chain, &damage),
            2 => bad.issuer_key = damaged(&good.issuer_key, &damage).into(),
            3 => bad.anchors = corrupt_der(&good.anchors),
            _ => bad.issuer_chain = corrupt_der(&good.issuer_chain),
        }
        let _ = KnownRoots::from_pem(&String::from_utf8_lossy(&bad.anchors));
        if let Ok(bundle) = Bundle::load(&bad, now()) {
            let certificates = |text: &[u8]| pem::certificates(text).unwrap()[0].clone();
            // The signatures are not valid for modified certificates.
            prop_assert_eq!(certificates(&bad.anchors), certificates(&good.anchors));
            prop_assert_eq!(certificates(&bad.issuer_chain), certificates(&good.issuer_chain));
            issue(&bundle, &public_key(), VALIDITY);
        }
    }

    #[test]
    fn corrupt_tokens_and_states_do_not_panic(damage in damage()) {
        let token = br#"{"kubernetes.io":{"pod":{"name":"pod-1","uid":"1"},"namespace":"shop"}}"#;
        let token = damaged(token, &damage);
        let _ = kubernetes::pod_name(&String::from_utf8_lossy(&token), &[], now());
        let state = State { kept: Some(parts()), ..State::default() };
        if let Ok(state) = State::read(&damaged(&state.write().unwrap(), &damage)) {
            state.write().unwrap();
        }
    }

    #[test]
    fn random_input_does_not_panic(bytes in vec(any::<u8>(), 0..600)) {
        let text = pem::encode("CERTIFICATE REQUEST", &bytes);
        prop_assert!(PublicKey::from_request(&bytes).is_err());
        prop_assert!(PublicKey::from_request(text.as_bytes()).is_err());
        let text = String::from_utf8_lossy(&bytes);
        for token in [text.to_string(), format!("a.{text}.b")] {
            let _ = kubernetes::pod_name(&token, &[], now());
        }
    }
}
