//! Signs JWT SVIDs.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jiff::Timestamp;
use serde_json::json;

use super::{Options, Parts, SigningKey, key_set};
use crate::{Result, random::Random};

/// Signs JWT SVIDs with one key.
#[derive(Debug)]
pub struct Signer {
    pub(crate) parts: Parts,
    key: SigningKey,
    options: Options,
    /// The base64url-encoded JWT header, which is the same for every token.
    header: String,
    key_set: String,
}

// === impl Signer ===

impl Signer {
    /// Parses the signing key and the JWKS. Checks that the key, the JWKS and `options` are
    /// consistent.
    ///
    /// # Errors
    /// Fails if the key or JWKS is invalid, the JWKS does not contain the key, or the key does not
    /// support the algorithm.
    pub fn load(parts: Parts, options: Options) -> Result<Self> {
        let key = SigningKey::from_pem(&parts.key)?;
        let key_id = options.key_id.as_deref();
        let key_set = key_set::publish(&parts.key_set, &key, key_id)?;
        key.check(options.algorithm)?;
        let key_id = key_id.map_or_else(|| key_set::thumbprint(&key), str::to_owned);
        let header = json!({"alg": options.algorithm.0, "kid": key_id, "typ": "JWT"});
        Ok(Self {
            parts,
            key,
            options,
            header: URL_SAFE_NO_PAD.encode(header.to_string()),
            key_set,
        })
    }

    /// Returns the public JWKS as JSON.
    pub fn key_set(&self) -> &str {
        &self.key_set
    }

    /// Issues a JWT with `spiffe_id` as its subject, for the given audiences.
    ///
    /// # Errors
    /// Fails if the random source or the signing operation fails.
    pub fn sign(
        &self,
        spiffe_id: &str,
        audiences: &[&str],
        now: Timestamp,
        random: &dyn Random,
    ) -> Result<String> {
        let seconds =
            |length: trilby_config::GoDuration| length.as_nanos().div_euclid(1_000_000_000);
        let at = now.as_second();
        let mut claims = json!({
            "aud": audiences,
            "exp": at.saturating_add(seconds(self.options.ttl)),
            "iat": at,
            "jti": format!("{:032x}", u128::from_be_bytes(random.serial()?)),
            "nbf": at.saturating_sub(seconds(self.options.skew)),
            "sub": spiffe_id,
            // Azure requires this claim.
            "use": "sig",
        });
        if let Some(issuer) = &self.options.issuer {
            claims["iss"] = issuer.as_str().into();
        }
        let claims = URL_SAFE_NO_PAD.encode(claims.to_string());
        let mut text = format!("{}.{claims}", self.header);
        let signature = self.key.sign(self.options.algorithm, text.as_bytes())?;
        text.push('.');
        URL_SAFE_NO_PAD.encode_string(signature, &mut text);
        Ok(text)
    }
}
