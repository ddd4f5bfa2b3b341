//! Fuzzes sentry's validation of JWTs and key sets.
//!
//! The input has three lines of JSON: a header, claims and a key set. The fuzz target builds a
//! signed token from the header and the claims. It also tries the whole input as a token.

use std::sync::LazyLock;

use aws_lc_rs::signature::KeyPair;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::{Value, json};
use trilby_identity_core::SpiffeId;
use trilby_sentry_core::validator::{
    SigningCaller,
    jwks::{self, KeySet},
    kubernetes,
};

use crate::fixtures::{KEY, NOW, workload};

const SENTRY: &str = "spiffe://cluster.local/ns/dapr-system/dapr-sentry";
/// The clock skew that sentry tolerates, in seconds.
const SKEW: f64 = 300.0;

static KEYS: LazyLock<KeySet> = LazyLock::new(|| {
    let public_key = URL_SAFE_NO_PAD.encode(KEY.public_key());
    let key = json!({"kty": "OKP", "crv": "Ed25519", "kid": "key", "x": public_key});
    KeySet::parse(key.to_string().as_bytes()).unwrap()
});

pub(crate) fn check(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let mut lines = text.splitn(3, '\n');
    let [header, claims, key_set] = [(); 3].map(|()| lines.next().unwrap_or_default());
    let message = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part));
    let message = message.join(".");
    let signed = |bytes: &[u8]| format!("{message}.{}", URL_SAFE_NO_PAD.encode(KEY.sign(bytes)));
    for forged in [&*text, &format!("{message}."), &signed(b"another message")] {
        assert!(!is_granted(forged, &KEYS), "a forged token was accepted");
    }
    let token = signed(message.as_bytes());
    let own_keys = KeySet::inline(key_set).ok();
    if is_granted(&token, &KEYS) || own_keys.is_some_and(|keys| is_granted(&token, &keys)) {
        check_granted(header, claims);
    }
    for token in [&*text, &token] {
        if let Ok(pod) = kubernetes::pod_name(token, &[SENTRY.to_owned()], NOW) {
            // The name becomes part of a URL of the API server.
            let is_safe = |byte: u8| byte.is_ascii_alphanumeric() || b"-.".contains(&byte);
            assert!(pod.bytes().all(is_safe) && !pod.contains(".."), "{pod:?}");
        }
    }
}

fn is_granted(token: &str, keys: &KeySet) -> bool {
    let workload = workload();
    let caller = SigningCaller {
        app_id: &workload.app_id,
        namespace: &workload.namespace,
        trust_domain: "",
        signing_request: b"csr",
    };
    jwks::validate(&caller, token, keys, &SpiffeId::new(SENTRY).unwrap(), NOW).is_ok()
}

/// Checks that an accepted token has the right algorithm, subject and audience, and is currently
/// valid.
fn check_granted(header: &str, claims: &str) {
    // `Value` rejects some JSON that sentry skips, such as a number that is out of range.
    let (Ok(header), Ok(claims)) = (header.parse::<Value>(), claims.parse::<Value>()) else {
        return;
    };
    assert_eq!(header["alg"], "EdDSA");
    assert_eq!(claims["sub"], workload().spiffe_id().unwrap().to_string());
    let mut audiences = claims["aud"].as_array().into_iter().flatten();
    assert!(claims["aud"] == SENTRY || audiences.any(|audience| audience == SENTRY));
    let now = NOW.as_duration().as_secs_f64();
    assert!(claims["exp"].as_f64().is_none_or(|end| now < end + SKEW));
    assert!(
        claims["nbf"]
            .as_f64()
            .is_none_or(|start| start <= now + SKEW)
    );
}
