//! Tests for the JWKS validator with valid and invalid tokens.

use base64::{Engine, engine::general_purpose::STANDARD};
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode, jwk::Jwk};
use proptest::prelude::*;
use rstest::rstest;
use serde_json::{Value, json};
use trilby_identity_core::SpiffeId;
use trilby_sentry_core::{
    Result, key,
    validator::{
        Grant, SigningCaller,
        jwks::{KeySet, validate},
    },
};

use crate::common::{caller, now};

type Change = fn(&mut Value);

const SUBJECT: &str = "spiffe://public/ns/default/myapp";
const SENTRY: &str = "spiffe://localhost/ns/default/dapr-sentry";

fn signing_key(seed: u8) -> EncodingKey {
    EncodingKey::from_ed_der(&key::ed25519_pkcs8(&[seed; 32]))
}

fn set(change: impl FnOnce(&mut Value)) -> Value {
    let jwk = Jwk::from_encoding_key(&signing_key(1), Algorithm::EdDSA).unwrap();
    let mut jwk = serde_json::to_value(jwk).unwrap();
    jwk["kid"] = json!("mykey");
    change(&mut jwk);
    json!({"keys": [jwk]})
}

fn keys(change: impl FnOnce(&mut Value)) -> KeySet {
    KeySet::parse(set(change).to_string().as_bytes()).unwrap()
}

fn claims() -> Value {
    let at = now().as_second();
    json!({"sub": SUBJECT, "aud": [SENTRY], "iat": at, "exp": at + 3600})
}

fn token(header: &Header, claims: &Value, seed: u8) -> String {
    encode(header, claims, &signing_key(seed)).unwrap()
}

fn header() -> Header {
    let mut header = Header::new(Algorithm::EdDSA);
    header.kid = Some("mykey".to_owned());
    header
}

fn authenticate(caller: &SigningCaller<'_>, token: &str, keys: &KeySet) -> Result<Grant> {
    validate(caller, token, keys, &SpiffeId::new(SENTRY).unwrap(), now())
}

fn myapp() -> SigningCaller<'static> {
    caller("myapp", "default")
}

#[test]
fn grants_trust_domain_of_token_subject() {
    for (requested, granted) in [("", "public"), ("corp", "corp")] {
        let mut caller = myapp();
        caller.trust_domain = requested;
        let mut claims = claims();
        claims["sub"] = json!(format!("spiffe://{granted}/ns/default/myapp"));
        let grant = authenticate(&caller, &token(&header(), &claims, 1), &keys(|_| ())).unwrap();
        assert_eq!(grant.trust_domain.as_str(), granted);
        assert!(grant.images.is_empty());
    }
}

#[rstest]
#[case::audience("aud", json!(["invalid"]), Some("\"aud\""))]
#[case::no_audience("aud", json!(null), Some("\"aud\""))]
#[case::one_audience("aud", json!(SENTRY), None)]
#[case::second_audience("aud", json!(["other", SENTRY]), None)]
#[case::subject("sub", json!("invalid"), Some("\"sub\""))]
#[case::no_subject("sub", json!(null), Some("\"sub\""))]
#[case::expired("exp", json!(now().as_second() - 3600), Some("\"exp\""))]
#[case::just_expired("exp", json!(now().as_second() - 299), None)]
#[case::no_expiry("exp", json!(null), None)]
#[case::early("nbf", json!(now().as_second() + 3600), Some("\"nbf\""))]
#[case::early_within_skew("nbf", json!(now().as_second() + 299), None)]
#[case::from_the_future("iat", json!(now().as_second() + 301), Some("\"iat\""))]
#[case::fraction("iat", json!(1.5), None)]
#[case::non_numeric_time("exp", json!("soon"), Some("failed to parse token"))]
fn validates_claims(
    #[case] name: &str,
    #[case] value: Value,
    #[case] expected_error: Option<&str>,
) {
    let mut claims = claims();
    claims[name] = value;
    let result = authenticate(&myapp(), &token(&header(), &claims, 1), &keys(|_| ()));
    match (result, expected_error) {
        (Ok(_), None) => (),
        (Err(error), Some(text)) => {
            let message = error.to_string();
            assert!(message.contains("token validation failed"), "{message}");
            assert!(message.contains(text), "{message}");
        }
        (result, _) => unreachable!("{result:?}"),
    }
}

#[rstest]
#[case::before(SUBJECT, json!(now().as_second() - 1), true)]
#[case::undated(SUBJECT, json!(null), true)]
#[case::after(SUBJECT, json!(now().as_second()), false)]
#[case::other_app("spiffe://public/ns/default/other", json!(0), false)]
fn rejects_revoked_tokens(#[case] revoked: &str, #[case] iat: Value, #[case] is_rejected: bool) {
    let mut set = set(|_| ());
    let mut claims = claims();
    set["trilby.dev/not-before"] = json!({revoked: now().as_second()});
    claims["iat"] = iat;
    let keys = KeySet::parse(set.to_string().as_bytes()).unwrap();
    let error = authenticate(&myapp(), &token(&header(), &claims, 1), &keys).err();
    let expected = is_rejected.then_some("token validation failed: the token was revoked");
    assert_eq!(error.map(|error| error.to_string()).as_deref(), expected);
}

fn assert_unverified(result: &Result<Grant>) {
    let expected = "token validation failed: could not verify message using any of the signatures \
                    or keys";
    assert_eq!(result.as_ref().unwrap_err().to_string(), expected);
}

#[test]
fn requires_signature_from_key_in_set() {
    let good = token(&header(), &claims(), 1);
    let nameless = token(&Header::new(Algorithm::EdDSA), &claims(), 1);
    let mut critical = header();
    critical.crit = Some(vec!["b64".to_owned()]);
    let forged = token(&header(), &claims(), 2);
    let (head, _) = good.split_once('.').unwrap();
    let cases: [(&str, Change); 8] = [
        (&forged, |_| ()),
        (&nameless, |_| ()),
        (&token(&critical, &claims(), 1), |_| ()),
        (&good, |key| key["kid"] = json!("other")),
        (&good, |key| key["use"] = json!("enc")),
        (&good, |key| key["alg"] = json!("RS256")),
        ("not.a.token", |_| ()),
        (&format!("{head}.e30."), |_| ()),
    ];
    for (token, change) in cases {
        assert_unverified(&authenticate(&myapp(), token, &keys(change)));
    }
}

#[test]
fn rejects_algorithm_confusion() {
    let secret = STANDARD.encode([7; 32]);
    let mut header = Header::new(Algorithm::HS256);
    header.kid = Some("mykey".to_owned());
    let key = EncodingKey::from_base64_secret(&secret).unwrap();
    let token = encode(&header, &claims(), &key).unwrap();
    assert_unverified(&authenticate(&myapp(), &token, &keys(|_| ())));
}

#[test]
fn validates_request_before_signature() {
    let dots = "invalid request: parameter app-id cannot contain dots";
    for (app_id, token, expected) in [
        ("myapp", "", "the request does not contain a token"),
        ("a.b", "x", dots),
        ("a:b", "x", "failed to construct SPIFFE ID for requestor"),
    ] {
        let result = authenticate(&caller(app_id, "default"), token, &keys(|_| ()));
        assert_eq!(result.unwrap_err().to_string(), expected);
    }
}

#[test]
fn parses_inline_key_set_as_json_or_base64() {
    let alone = set(|_| ())["keys"][0].to_string();
    let set = set(|_| ());
    let encoded = STANDARD.encode(set.to_string());
    let expected = keys(|_| ());
    let unpadded = encoded.trim_end_matches('=');
    for text in [&set.to_string(), &alone, &encoded, unpadded] {
        assert_eq!(KeySet::inline(text).unwrap(), expected, "{text}");
    }
    for text in ["", "{}", "[]", "aGVsbG8="] {
        assert!(KeySet::inline(text).is_err(), "{text}");
    }
}

proptest! {
    #[test]
    fn arbitrary_tokens_and_key_sets_do_not_panic(token in ".{0,80}", set in proptest::collection::vec(any::<u8>(), 0..80)) {
        prop_assert!(authenticate(&myapp(), &token, &keys(|_| ())).is_err());
        let _ = KeySet::parse(&set);
    }
}
