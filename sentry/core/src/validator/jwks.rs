//! The validator that believes the tokens of a known key set.
//!
//! The shell brings the key set; what it says, and what a token says, is checked here.

use std::collections::BTreeMap;

use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet::STANDARD};
use jiff::Timestamp;
use jsonwebtoken::jwk::{Jwk, JwkSet, KeyAlgorithm, PublicKeyUse};
use jsonwebtoken::{DecodingKey, Header, Validation, errors::ErrorKind};
use serde::{Deserialize, Serialize};
use trilby_identity_core::{SpiffeId, Workload};

use super::{Claims, Grant, MAX_SKEW, SigningCaller, seconds};
use crate::{Error, Result, jwt::key_set};

/// Base64 as people paste it, with padding or without.
const PASTED: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The keys of trusted issuers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeySet {
    keys: JwkSet,
    revocations: Revocations,
}

/// Revoked tokens, as an additional member of a JSON Web Key Set (RFC 7517, section 5).
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Revocations {
    /// The earliest accepted `iat` claim for each subject, in seconds since the Unix epoch.
    #[serde(rename = "trilby.dev/not-before", default)]
    not_before: BTreeMap<String, i64>,
}

/// Grants what was asked for, if a token of the key set was made for this caller and for the
/// sentry of the id `sentry`.
///
/// The granted trust domain is the wished one: the token's subject contains it.
///
/// # Errors
/// Says what is wrong with the call or the token.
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
    let (trust_domain, images) = (caller.check()?, Vec::new());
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
    /// Reads a set, or a single key as a set of one.
    ///
    /// # Errors
    /// If the text is neither.
    pub fn parse(json: &[u8]) -> Result<Self> {
        let keys = key_set::read(json).and_then(|keys| serde_json::from_value(keys.into()));
        let keys = keys.map_err(Error::NoKeySet)?;
        Ok(Self {
            keys: JwkSet { keys },
            revocations: serde_json::from_slice(json).map_err(Error::NoKeySet)?,
        })
    }

    /// Reads a set that stands in the Configuration itself, as JSON or as base64 of it.
    ///
    /// # Errors
    /// If the text is neither.
    pub fn inline(text: &str) -> Result<Self> {
        match PASTED.decode(text) {
            Ok(json) => Self::parse(&json),
            Err(_) => Self::parse(text.as_bytes()),
        }
    }

    fn verify(&self, token: &str) -> Result<Claims> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| Error::Unverified)?;
        let key = self.key(&header).ok_or(Error::Unverified)?;
        let key = DecodingKey::from_jwk(key).map_err(|_| Error::Unverified)?;
        let verified = jsonwebtoken::decode(token, &key, &signature_only(&header));
        let verified = verified.map_err(|error| match error.kind() {
            ErrorKind::Json(error) => Error::Detail(
                "token validation failed: failed to parse token",
                error.to_string(),
            ),
            _ => Error::Unverified,
        });
        Ok(verified?.claims)
    }

    /// The key that the header names, if it is made for such signatures. A token without a key
    /// id, or with extensions that must be understood, has none.
    fn key(&self, header: &Header) -> Option<&Jwk> {
        let id = header.kid.as_deref().filter(|_| header.crit.is_none())?;
        let key = self.keys.keys.iter().find(|key| {
            let common = &key.common;
            let signs = common.public_key_use.as_ref();
            common.key_id.as_deref() == Some(id)
                && signs.is_none_or(|found| *found == PublicKeyUse::Signature)
        })?;
        let algorithm = KeyAlgorithm::from(header.alg);
        let fits = key.common.key_algorithm.is_none_or(|own| own == algorithm);
        fits.then_some(key)
    }
}

/// The claims are checked here, by the time that is passed in.
fn signature_only(header: &Header) -> Validation {
    let mut validation = Validation::new(header.alg);
    validation.required_spec_claims.clear();
    validation.validate_exp = false;
    validation.validate_aud = false;
    validation
}

// === impl Revocations ===

impl Revocations {
    /// Revokes all tokens that have been issued to `subject` until `now`.
    pub fn revoke(&mut self, subject: &str, now: Timestamp) {
        let latest_issued = self.issue_time(subject, now).as_second();
        self.not_before
            .insert(subject.to_owned(), latest_issued + 1);
    }

    /// Returns the `iat` claim for a new token of `subject`. Claims have a resolution of one
    /// second, so a token that directly follows a revocation is dated slightly after `now`.
    pub fn issue_time(&self, subject: &str, now: Timestamp) -> Timestamp {
        self.earliest(subject)
            .map_or(now, |earliest| earliest.max(now))
    }

    fn earliest(&self, subject: &str) -> Option<Timestamp> {
        let second = *self.not_before.get(subject)?;
        Some(Timestamp::from_second(second).unwrap_or(Timestamp::MAX))
    }

    /// A token without an `iat` claim could predate the revocation, so it is rejected too.
    fn check(&self, subject: &str, claims: &Claims) -> Result<()> {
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
    /// Names the first claim that is not as it must be; times count only where they are given.
    fn check(&self, subject: &str, audience: &str, now: Timestamp) -> Result<()> {
        let now = seconds(now);
        let meant = self.aud.as_ref().is_some_and(|aud| aud.names(audience));
        let checks = [
            ("iat", self.iat.is_none_or(|at| at <= now + MAX_SKEW)),
            ("exp", self.is_current(now)),
            ("nbf", self.nbf.is_none_or(|at| at <= now + MAX_SKEW)),
            ("aud", meant),
            ("sub", self.sub.as_deref() == Some(subject)),
        ];
        let failed = checks.into_iter().find(|(_, holds)| !holds);
        failed.map_or(Ok(()), |(name, _)| Err(Error::Claim(name)))
    }
}
