//! Validators, which authenticate the caller of a signing request. They do no I/O and work on data
//! that the `trilby-sentry` crate looked up.
//!
//! Rejections use the same messages as Dapr's validators, because these messages are sent to
//! callers.

pub mod jwks;
pub mod kubernetes;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use trilby_identity_core::TrustDomain;

use crate::{Error, Result, images::Image, trust_domain};

/// Maximum length of an app ID, in bytes.
const MAX_APP_ID_LEN: usize = 64;

/// Maximum clock skew between sentry and a token's issuer, in seconds.
const MAX_SKEW: f64 = 300.0;

/// The identity that the caller of a signing request claims, before authentication.
#[derive(Debug, Clone, Copy)]
pub struct SigningCaller<'a> {
    /// App ID that the caller claims.
    pub app_id: &'a str,
    /// Namespace that the caller claims.
    pub namespace: &'a str,
    /// Trust domain that the caller requests. It may be empty.
    pub trust_domain: &'a str,
    /// The certificate signing request (CSR), not yet parsed.
    pub signing_request: &'a [u8],
}

/// The certificate attributes that a validator grants in addition to the app ID and namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grant {
    /// Trust domain of the certificate.
    pub trust_domain: TrustDomain,
    /// Container images of the caller, or empty if the validator does not know them.
    pub images: Vec<Image>,
}

/// The JWT claims that the validators use.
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

/// The `aud` claim of a JWT, which is either a string or an array of strings.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Audience {
    One(String),
    Many(Vec<String>),
}

// === impl Claims ===

impl Claims {
    /// Returns true if the token has no `exp` claim or has not expired, allowing for clock skew.
    fn is_current(&self, now: f64) -> bool {
        self.exp.is_none_or(|end| now < end + MAX_SKEW)
    }
}

/// Converts `now` to seconds since the Unix epoch, the time format of JWT claims.
#[expect(
    clippy::cast_precision_loss,
    reason = "seconds since 1970 are far below 2^52"
)]
fn seconds(now: Timestamp) -> f64 {
    now.as_second() as f64
}

// === impl Audience ===

impl Audience {
    fn all(&self) -> &[String] {
        match self {
            Self::One(one) => std::slice::from_ref(one),
            Self::Many(many) => many,
        }
    }

    fn contains(&self, audience: &str) -> bool {
        self.all().iter().any(|one| one == audience)
    }
}

// === impl SigningCaller ===

impl SigningCaller<'_> {
    /// Performs the checks that all validators share. Returns the requested trust domain, which
    /// defaults to `public`.
    ///
    /// # Errors
    /// Fails if the app ID, CSR or namespace is missing or invalid. One error lists all such
    /// problems. The trust domain is checked only after these three fields, and also causes an
    /// error if it is invalid.
    pub fn check(&self) -> Result<TrustDomain> {
        let problems = [
            (self.app_id.is_empty(), "parameter app-id cannot be empty"),
            // Dots are reserved as separators in the names that daprd resolves.
            (
                self.app_id.contains('.'),
                "parameter app-id cannot contain dots",
            ),
            (
                self.app_id.len() > MAX_APP_ID_LEN,
                "app ID must be 64 characters or less",
            ),
            (self.signing_request.is_empty(), "CSR is required"),
            (self.namespace.is_empty(), "namespace is required"),
        ];
        let problems = problems
            .iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, text)| *text);
        let problems: Vec<_> = problems.collect();
        if !problems.is_empty() {
            return Err(Error::Detail("invalid request", problems.join("\n")));
        }
        Ok(trust_domain::parse_or_public(self.trust_domain)?)
    }
}

/// Grants the requested identity and trust domain without authentication. Use this only on hosts
/// where untrusted processes cannot reach sentry.
///
/// # Errors
/// Fails only if the request is malformed (see [`SigningCaller::check`]).
pub fn insecure(caller: &SigningCaller<'_>) -> Result<Grant> {
    let trust_domain = caller.check()?;
    let images = Vec::new();
    Ok(Grant {
        trust_domain,
        images,
    })
}
