//! Tests for JWT SVIDs, their signing keys and the published JWKS.

use aws_lc_rs::signature::{ECDSA_P521_SHA512_FIXED, UnparsedPublicKey};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use jsonwebtoken::jwk::{Jwk, JwkSet, ThumbprintHash};
use jsonwebtoken::{DecodingKey, Validation};
use rcgen::{KeyPair, PublicKeyData as _, SignatureAlgorithm};
use rstest::rstest;
use serde_json::{Value, json};
use trilby_config::GoDuration;
use trilby_sentry_core::jwt::{Algorithm, Options, Parts, Signer, check, complete, generate};
use zeroize::Zeroizing;

use crate::common::{Counter, now};

const SUBJECT: &str = "spiffe://public/ns/default/myapp";

fn options(algorithm: &str) -> Options {
    Options {
        algorithm: algorithm.parse().unwrap(),
        key_id: None,
        issuer: None,
        ttl: GoDuration::from_secs(7200),
        skew: GoDuration::from_secs(900),
    }
}

fn key(kind: &'static SignatureAlgorithm) -> KeyPair {
    KeyPair::generate_for(kind).unwrap()
}

fn parts(key: &KeyPair, algorithm: &str) -> Parts {
    let pem = Zeroizing::new(key.serialize_pem().into_bytes());
    complete(pem, &options(algorithm)).unwrap()
}

fn signer(key: &KeyPair, algorithm: &str) -> Signer {
    Signer::load(parts(key, algorithm), options(algorithm)).unwrap()
}

fn sign(signer: &Signer, audiences: &[&str]) -> String {
    let token = signer.sign(SUBJECT, audiences, now(), &Counter::default());
    token.unwrap()
}

fn section(token: &str, index: usize) -> Value {
    let text = token.split('.').nth(index).unwrap();
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(text).unwrap()).unwrap()
}

fn only_jwk(signer: &Signer) -> Value {
    let set: Value = serde_json::from_str(signer.key_set()).unwrap();
    assert_eq!(set["keys"].as_array().unwrap().len(), 1);
    set["keys"][0].clone()
}

#[rstest]
#[case::rsa(&rcgen::PKCS_RSA_SHA256, &["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"])]
#[case::p256(&rcgen::PKCS_ECDSA_P256_SHA256, &["ES256"])]
#[case::p384(&rcgen::PKCS_ECDSA_P384_SHA384, &["ES384"])]
#[case::p521(&rcgen::PKCS_ECDSA_P521_SHA512, &["ES512"])]
#[case::ed25519(&rcgen::PKCS_ED25519, &["EdDSA"])]
fn each_key_type_signs_verifiable_tokens_with_its_algorithms(
    #[case] kind: &'static SignatureAlgorithm,
    #[case] supported: &[&str],
) {
    let foreign = key(kind);
    let key = key(kind);
    for algorithm in [
        "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA",
    ] {
        let loaded = Signer::load(parts(&key, supported[0]), options(algorithm));
        assert_eq!(
            loaded.is_ok(),
            supported.contains(&algorithm),
            "{algorithm}"
        );
        match loaded {
            // The jsonwebtoken crate does not support ES512.
            Ok(signer) if algorithm == "ES512" => verify_es512(&key, &sign(&signer, &["public"])),
            Ok(_) => verify(&key, &foreign, algorithm),
            Err(error) => assert!(error.to_string().ends_with(algorithm), "{error}"),
        }
    }
    assert!("HS256".parse::<Algorithm>().is_err() && "none".parse::<Algorithm>().is_err());
}

fn verify(key: &KeyPair, foreign: &KeyPair, algorithm: &str) {
    let foreign = signer(foreign, algorithm);
    let signer = signer(key, algorithm);
    let token = sign(&signer, &["public"]);
    let set: JwkSet = serde_json::from_str(signer.key_set()).unwrap();
    let header = jsonwebtoken::decode_header(&token).unwrap();
    let found = set.find(header.kid.as_ref().unwrap()).unwrap();
    let mut validation = Validation::new(algorithm.parse().unwrap());
    validation.validate_exp = false;
    validation.set_audience(&["public"]);
    let verifier = DecodingKey::from_jwk(found).unwrap();
    let accepts = |token| jsonwebtoken::decode::<Value>(token, &verifier, &validation).is_ok();
    assert!(accepts(&token) && !accepts(&sign(&foreign, &["public"])));
}

fn verify_es512(key: &KeyPair, token: &str) {
    let (message, signature) = token.rsplit_once('.').unwrap();
    let signature = URL_SAFE_NO_PAD.decode(signature).unwrap();
    let verifier = UnparsedPublicKey::new(&ECDSA_P521_SHA512_FIXED, key.der_bytes());
    verifier.verify(message.as_bytes(), &signature).unwrap();
}

#[test]
fn header_and_claims_match_dapr() {
    let signer = signer(&key(&rcgen::PKCS_ED25519), "EdDSA");
    let token = sign(&signer, &["public", "a", "a"]);
    let jwk = only_jwk(&signer);
    let header = json!({"alg": "EdDSA", "typ": "JWT", "kid": jwk["kid"]});
    assert_eq!(section(&token, 0), header);
    let at = now().as_second();
    let claims = json!({
        "sub": SUBJECT, "aud": ["public", "a", "a"], "use": "sig", "jti": "01".repeat(16),
        "iat": at, "nbf": at - 900, "exp": at + 7200,
    });
    assert_eq!(section(&token, 1), claims);
    assert_eq!(section(&sign(&signer, &["one"]), 1)["aud"], json!(["one"]));
}

#[test]
fn sets_issuer_claim_if_configured() {
    let key = key(&rcgen::PKCS_ED25519);
    for issuer in [None, Some(""), Some("https://a")] {
        let options = Options {
            issuer: issuer.map(str::to_owned),
            ..options("EdDSA")
        };
        let signer = Signer::load(parts(&key, "EdDSA"), options).unwrap();
        let claims = section(&sign(&signer, &["a"]), 1);
        assert_eq!(claims.get("iss").cloned(), issuer.map(Value::from));
    }
}

#[test]
fn key_id_defaults_to_padded_base64_thumbprint() {
    for (kind, algorithm) in [
        (&rcgen::PKCS_RSA_SHA256, "RS256"),
        (&rcgen::PKCS_ECDSA_P521_SHA512, "ES512"),
        (&rcgen::PKCS_ED25519, "EdDSA"),
    ] {
        let members = only_jwk(&signer(&key(kind), algorithm));
        let jwk: Jwk = serde_json::from_value(members.clone()).unwrap();
        let expected = jwk.thumbprint(ThumbprintHash::SHA256).unwrap();
        let expected = STANDARD.encode(URL_SAFE_NO_PAD.decode(expected).unwrap());
        let found = ["kid", "alg", "use"].map(|name| members[name].as_str().unwrap());
        assert_eq!(found, [&expected, algorithm, "sig"]);
    }
}

#[test]
fn generates_a_key_that_it_can_load() {
    let options = Options {
        key_id: Some("mine".to_owned()),
        ..options("RS256")
    };
    let parts = generate(&options, &Counter::default()).unwrap();
    assert!(parts.key.starts_with(b"-----BEGIN PRIVATE KEY-----\n"));
    check(&parts, Some("mine")).unwrap();
    let signer = Signer::load(parts, options).unwrap();
    assert_eq!(only_jwk(&signer)["kid"], "mine");
    assert_eq!(section(&sign(&signer, &["a"]), 0)["kid"], "mine");
}

#[test]
fn strips_private_members_from_jwks() {
    let mut parts = parts(&key(&rcgen::PKCS_ED25519), "EdDSA");
    let mut set: Value = serde_json::from_slice(&parts.key_set).unwrap();
    for name in ["d", "p", "q", "dp", "dq", "qi", "oth", "k"] {
        set["keys"][0][name] = json!("secret");
    }
    set["keys"][0]["x5u"] = json!("https://a");
    let shared = json!({"kty": "oct", "kid": "shared", "k": "secret"});
    set["keys"].as_array_mut().unwrap().push(shared);
    parts.key_set = set.to_string().into_bytes();
    let signer = Signer::load(parts, options("EdDSA")).unwrap();
    assert!(!signer.key_set().contains("secret"), "{}", signer.key_set());
    assert!(signer.key_set().contains("https://a"));
    let shown = format!("{signer:?}");
    assert!(shown.contains("SigningKey(..)"), "{shown}");
    assert!(shown.contains("Parts(..)"), "{shown}");
    assert!(!shown.contains("secret"), "{shown}");
}

#[test]
fn rejects_unusable_jwks() {
    let [own, foreign] = [(); 2].map(|()| parts(&key(&rcgen::PKCS_ED25519), "EdDSA"));
    let encrypts = String::from_utf8(own.key_set.clone()).unwrap();
    let encrypts = encrypts.replace("\"sig\"", "\"enc\"").into_bytes();
    let set: Value = serde_json::from_slice(&foreign.key_set).unwrap();
    let id = set["keys"][0]["kid"].as_str();
    for (key_set, key_id, expected) in [
        (b"".to_vec(), None, "is malformed"),
        (b"{}".to_vec(), None, "is malformed"),
        (br#"{"keys":[]}"#.to_vec(), None, "contains no key"),
        (
            foreign.key_set.clone(),
            None,
            "does not contain the public key",
        ),
        (encrypts, None, "does not contain the public key"),
        (own.key_set, Some("x"), "no key with the ID \"x\""),
        (foreign.key_set, id, "does not match the JWT signing key"),
    ] {
        let key = own.key.clone();
        let error = check(&Parts { key, key_set }, key_id).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[test]
fn rejects_invalid_signing_key() {
    let garbage = trilby_sentry_core::pem::encode("PRIVATE KEY", b"hello");
    for (text, expected) in [
        ("", "not a private key"),
        (&garbage, "neither RSA nor ECDSA"),
    ] {
        let error = complete(Zeroizing::new(text.into()), &options("RS256"));
        let error = error.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
