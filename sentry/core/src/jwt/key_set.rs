//! The JSON Web Key Set (JWKS) that sentry publishes for verifying its JWTs.

use aws_lc_rs::digest::{SHA256, digest};
use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::{Map, Value, json};

use super::{Algorithm, SigningKey};
use crate::{Error, Result};

/// JWK members that contain private key material (RFC 7518 section 6).
const PRIVATE_MEMBERS: [&str; 8] = ["d", "p", "q", "dp", "dq", "qi", "oth", "k"];

/// Checks that the JWKS contains `key`. If `key_id` is given, the key must have that ID. Returns a
/// copy of the JWKS that has no private key material and is safe to publish.
pub(super) fn publish(json: &[u8], key: &SigningKey, key_id: Option<&str>) -> Result<String> {
    let mut keys = read(json).map_err(Error::KeySet)?;
    let is_named = |found: &&Value| key_id.is_none_or(|id| found["kid"] == *id);
    let mut named = keys.iter().filter(is_named).peekable();
    match key_id {
        _ if keys.is_empty() => return Err(Error::Text("the JWKS contains no key")),
        Some(id) if named.peek().is_none() => return Err(Error::NoKeyId(id.to_owned())),
        _ if named.any(|found| is_public_key_of(found, key)) => {}
        Some(id) => return Err(Error::OtherKey(id.to_owned())),
        None => {
            return Err(Error::Text(
                "the JWKS does not contain the public key of the JWT signing key",
            ));
        }
    }
    for members in keys.iter_mut().filter_map(Value::as_object_mut) {
        members.retain(|name, _| !PRIVATE_MEMBERS.contains(&name.as_str()));
    }
    Ok(json!({ "keys": keys }).to_string())
}

/// Parses a JWKS, or a single JWK, into a list of keys.
pub(crate) fn read(json: &[u8]) -> serde_json::Result<Vec<Value>> {
    let mut set: Map<String, Value> = serde_json::from_slice(json)?;
    if set.contains_key("kty") {
        return Ok(vec![Value::Object(set)]);
    }
    serde_json::from_value(set.remove("keys").unwrap_or_default())
}

fn is_public_key_of(found: &Value, key: &SigningKey) -> bool {
    let mut members = key.public.as_object().into_iter().flatten();
    members.all(|(name, value)| found[name] == *value)
        && found.get("use").is_none_or(|purpose| purpose == "sig")
}

/// Returns a JWKS that contains only the public key of `key`.
pub(super) fn of(key: &SigningKey, algorithm: Algorithm, key_id: Option<&str>) -> Vec<u8> {
    let mut members = key.public.clone();
    members["alg"] = algorithm.to_string().into();
    members["use"] = "sig".into();
    members["kid"] = key_id.map_or_else(|| thumbprint(key), str::to_owned).into();
    json!({ "keys": [members] }).to_string().into_bytes()
}

/// Returns the key's RFC 7638 thumbprint in padded standard base64, the encoding that Dapr uses.
pub(super) fn thumbprint(key: &SigningKey) -> String {
    // The RFC requires the members to be sorted by name and serialized without whitespace.
    STANDARD.encode(digest(&SHA256, key.public.to_string().as_bytes()))
}
