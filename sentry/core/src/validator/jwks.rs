//! The JWKS validator, which authenticates callers with JWTs signed by a trusted key set.
//!
//! The `trilby-sentry` crate loads the key set. This module parses the key set and validates
//! tokens.

use std::collections::BTreeMap;

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet::STANDARD};
use jiff::Timestamp;
use jsonwebtoken::jwk::{Jwk, JwkSet, KeyAlgorithm, PublicKeyUse};
use jsonwebtoken::{DecodingKey, Header, Validation, errors::ErrorKind};
use serde::{Deserialize, Serialize};
use trilby_identity_core::{SpiffeId, Workload};

use super::{Audience, Claims, Grant, MAX_SKEW, SigningCaller, seconds};
use crate::{Error, Result, jwt::key_set};

/// Base64 decoder that accepts input with or without padding.
const LENIENT_BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The public keys of trusted token issuers, and the revocations that apply to their tokens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeySet {
    keys: JwkSet,
    revocations: Revocations,
}

/// Token revocations. They are stored in an additional field of a JSON Web Key Set (RFC 7517,
/// section 5).
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Revocations {
    /// The earliest accepted `iat` claim for each subject, in seconds since the Unix epoch.
    #[serde(rename = "trilby.dev/not-before", default)]
    not_before: BTreeMap<String, i64>,
}

/// Authenticates a caller with a JWT. The token must be signed by one of `keys`. Its subject must
/// be the caller's SPIFFE ID, and its audiences must include `sentry`.
///
/// The caller is granted the trust domain that it requested. This is safe, because the token's
/// subject must contain that trust domain.
///
/// # Errors
/// Fails if the request is malformed, or the token is missing, invalid or revoked.
pub fn validate(
    caller: &SigningCaller<'_>,
    token: &str,
    keys: &KeySet,
    sentry: &SpiffeId,
    now: Timestamp,
) -> Result<Grant> {
    if token.is_empty() {
        return Err(Error::Text("the request does not contain a token"));
    }
    let trust_domain = caller.check()?;
    let images = Vec::new();
    let subject = Workload::new(trust_domain.clone(), caller.namespace, caller.app_id);
    let subject = subject.spiffe_id()?.to_string();
    let claims = keys.verify(token)?;
    claims.check(&subject, &sentry.to_string(), now)?;
    keys.revocations.check(&subject, &claims)?;
    Ok(Grant {
        trust_domain,
        images,
    })
}

// === impl KeySet ===

impl KeySet {
    /// Parses a JWKS. A single JWK is treated as a set with one key.
    ///
    /// # Errors
    /// Fails if `json` is neither a JWKS nor a JWK.
    pub fn parse(json: &[u8]) -> Result<Self> {
        let keys = key_set::read(json).and_then(|keys| serde_json::from_value(keys.into()));
        let keys = keys.map_err(Error::NoKeySet)?;
        Ok(Self {
            keys: JwkSet { keys },
            revocations: serde_json::from_slice(json).map_err(Error::NoKeySet)?,
        })
    }

    /// Parses a JWKS that is inlined in the Configuration, as JSON or base64-encoded JSON.
    ///
    /// # Errors
    /// Fails if `text` is not a JWKS or JWK in either encoding.
    pub fn inline(text: &str) -> Result<Self> {
        match LENIENT_BASE64.decode(text) {
            Ok(json) => Self::parse(&json),
            Err(_) => Self::parse(text.as_bytes()),
        }
    }

    fn verify(&self, token: &str) -> Result<Claims> {
        let header = jsonwebtoken::decode_header(token);
        let header = header.map_err(|_| Error::Unverified("the token is not a JWT"))?;
        let key = self.key(&header).ok_or(Error::Unverified(
            "no key in the JWKS matches the token's header",
        ))?;
        let key = DecodingKey::from_jwk(key)
            .map_err(|_| Error::Unverified("the key in the JWKS is invalid"))?;
        let verified = jsonwebtoken::decode(token, &key, &signature_only(&header));
        let verified = verified.map_err(|error| match error.kind() {
            ErrorKind::Json(error) => Error::Detail(
                "token validation failed: failed to parse token",
                error.to_string(),
            ),
            _ => Error::Unverified("the token's signature is invalid"),
        });
        Ok(verified?.claims)
    }

    /// Returns the key whose ID matches the header's `kid`. The key's `use` and `alg` must allow
    /// this signature. Returns `None` if the header has no `kid` or has critical extensions
    /// (`crit`).
    fn key(&self, header: &Header) -> Option<&Jwk> {
        if header.crit.is_some() {
            return None;
        }
        let id = header.kid.as_deref()?;
        let key = self.keys.keys.iter().find(|key| {
            let common = &key.common;
            let signs = common.public_key_use.as_ref();
            common.key_id.as_deref() == Some(id)
                && signs.is_none_or(|found| *found == PublicKeyUse::Signature)
        })?;
        let algorithm = KeyAlgorithm::from(header.alg);
        let is_compatible = key
            .common
            .key_algorithm
            .is_none_or(|allowed| allowed == algorithm);
        is_compatible.then_some(key)
    }
}

/// Returns validation settings that verify only the signature. [`Claims::check`] validates the
/// claims, using the time that the caller passes in.
fn signature_only(header: &Header) -> Validation {
    let mut validation = Validation::new(header.alg);
    validation.required_spec_claims.clear();
    validation.validate_exp = false;
    validation.validate_aud = false;
    validation
}

// === impl Revocations ===

impl Revocations {
    /// Revokes all tokens that were issued to `subject` up to the time `now`.
    pub fn revoke(&mut self, subject: &str, now: Timestamp) {
        let latest_issued = self.issue_time(subject, now).as_second();
        self.not_before
            .insert(subject.to_owned(), latest_issued + 1);
    }

    /// Adds the revocations of `other`. The order of merges does not affect the result.
    pub fn merge(&mut self, other: &Self) {
        for (subject, second) in &other.not_before {
            let own = self.not_before.entry(subject.clone()).or_insert(*second);
            *own = (*own).max(*second);
        }
    }

    /// Returns true if all revocations of `other` apply here too.
    pub fn includes(&self, other: &Self) -> bool {
        let mut entries = other.not_before.iter();
        entries.all(|(subject, second)| self.not_before.get(subject) >= Some(second))
    }

    /// Returns the subjects that have been revoked at any time.
    pub fn subjects(&self) -> impl Iterator<Item = &str> {
        self.not_before.keys().map(String::as_str)
    }

    /// Returns true if a credential that `subject` got at the Unix time `issued` is revoked.
    pub fn has_revoked(&self, subject: &str, issued: i64) -> bool {
        self.not_before.get(subject) > Some(&issued)
    }

    /// Returns the audience that makes a token invalid as soon as the credential of
    /// [`Self::has_revoked`] is.
    pub fn bound_audience(subject: &str, issued: i64) -> String {
        format!("{subject}@{issued}")
    }

    /// Returns the `iat` claim for a new token of `subject`. Right after a revocation, the result
    /// is slightly later than `now`. The claim has a resolution of one second, so the new token
    /// would otherwise count as revoked.
    pub fn issue_time(&self, subject: &str, now: Timestamp) -> Timestamp {
        self.earliest(subject)
            .map_or(now, |earliest| earliest.max(now))
    }

    fn earliest(&self, subject: &str) -> Option<Timestamp> {
        let second = *self.not_before.get(subject)?;
        Some(Timestamp::from_second(second).unwrap_or(Timestamp::MAX))
    }

    /// Rejects a token that was issued before the subject's last revocation. A token without an
    /// `iat` claim could predate the revocation, so it is rejected too.
    fn check(&self, subject: &str, claims: &Claims) -> Result<()> {
        let audiences = claims.aud.iter().flat_map(Audience::all);
        let mut bound = audiences.filter_map(|audience| {
            let (subject, issued) = audience.rsplit_once('@')?;
            Some((subject, issued.parse().ok()?))
        });
        if bound.any(|(subject, issued)| self.has_revoked(subject, issued)) {
            return Err(Error::Revoked);
        }
        match self.earliest(subject) {
            Some(earliest) if claims.iat.is_none_or(|at| at < seconds(earliest)) => {
                Err(Error::Revoked)
            }
            _ => Ok(()),
        }
    }
}

// === impl Claims ===

impl Claims {
    /// Validates the claims and returns an error that names the first invalid one. Time claims are
    /// only checked if present.
    fn check(&self, subject: &str, audience: &str, now: Timestamp) -> Result<()> {
        let now = seconds(now);
        let has_audience = self.aud.as_ref().is_some_and(|aud| aud.contains(audience));
        let checks = [
            ("iat", self.iat.is_none_or(|at| at <= now + MAX_SKEW)),
            ("exp", self.is_current(now)),
            ("nbf", self.nbf.is_none_or(|at| at <= now + MAX_SKEW)),
            ("aud", has_audience),
            ("sub", self.sub.as_deref() == Some(subject)),
        ];
        let failed = checks.into_iter().find(|(_, is_valid)| !is_valid);
        failed.map_or(Ok(()), |(name, _)| Err(Error::Claim(name)))
    }
}
