//! Who a caller may be: decisions over facts that the shell looked up.
//!
//! The texts of refusals are those of Dapr's validators, since the caller sees them.

pub mod jwks;
pub mod kubernetes;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use trilby_identity_core::TrustDomain;

use crate::{Error, Result, images::Image, trust_domain};

/// Longest app ID, in bytes.
const MAX_APP_ID: usize = 64;

/// How far the clock of a token's issuer may be off, in seconds.
const MAX_SKEW: f64 = 300.0;

/// Who asks for a certificate, by its own words.
#[derive(Debug, Clone, Copy)]
pub struct SigningCaller<'a> {
    /// App ID.
    pub app_id: &'a str,
    /// Namespace.
    pub namespace: &'a str,
    /// Trust domain; may be empty.
    pub trust_domain: &'a str,
    /// The signing request, not yet parsed.
    pub signing_request: &'a [u8],
}

/// What a validator grants beyond app ID and namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// Trust domain of the certificate.
    pub trust_domain: TrustDomain,
    /// Images that the caller runs, if the validator knows them.
    pub images: Vec<Image>,
}

/// What of a token counts.
#[derive(Debug, Deserialize)]
struct Claims {
    sub: Option<String>,
    aud: Option<Audience>,
    exp: Option<f64>,
    nbf: Option<f64>,
    iat: Option<f64>,
    #[serde(rename = "kubernetes.io", default)]
    kubernetes: Value,
}

/// For whom a token is made.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Audience {
    One(String),
    Many(Vec<String>),
}

// === impl Claims ===

impl Claims {
    /// Whether it has not ended, as far as it says when it does.
    fn is_current(&self, now: f64) -> bool {
        self.exp.is_none_or(|end| now < end + MAX_SKEW)
    }
}

/// As tokens have it.
#[expect(
    clippy::cast_precision_loss,
    reason = "seconds since 1970 are far below 2^52"
)]
fn seconds(now: Timestamp) -> f64 {
    now.as_second() as f64
}

// === impl Audience ===

impl Audience {
    fn names(&self, audience: &str) -> bool {
        match self {
            Self::One(one) => one == audience,
            Self::Many(many) => many.iter().any(|one| one == audience),
        }
    }
}

// === impl SigningCaller ===

impl SigningCaller<'_> {
    /// Checks what every validator wants, and reads the trust domain, `public` if none is named.
    ///
    /// # Errors
    /// All that is wrong at once, else an illegal trust domain.
    pub fn check(&self) -> Result<TrustDomain> {
        let wrong = [
            (self.app_id.is_empty(), "parameter app-id cannot be empty"),
            // Dots are kept for names that daprd resolves.
            (
                self.app_id.contains('.'),
                "parameter app-id cannot contain dots",
            ),
            (
                self.app_id.len() > MAX_APP_ID,
                "app ID must be 64 characters or less",
            ),
            (self.signing_request.is_empty(), "CSR is required"),
            (self.namespace.is_empty(), "namespace is required"),
        ];
        let wrong = wrong.iter().filter(|(is, _)| *is).map(|(_, text)| *text);
        let wrong: Vec<_> = wrong.collect();
        if !wrong.is_empty() {
            return Err(Error::Detail("invalid request", wrong.join("\n")));
        }
        Ok(trust_domain::parse_or_public(self.trust_domain)?)
    }
}

/// Grants what was asked for, the trust domain included: for machines where only trusted processes
/// reach sentry.
///
/// # Errors
/// Only if the call is flawed by itself.
pub fn insecure(caller: &SigningCaller<'_>) -> Result<Grant> {
    let (trust_domain, images) = (caller.check()?, Vec::new());
    Ok(Grant {
        trust_domain,
        images,
    })
}
