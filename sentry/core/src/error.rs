//! What can be wrong with what sentry is given.

use aws_lc_rs::error::Unspecified;
use jiff::Timestamp;
use rustls_pki_types::pem;
use trilby_config::duration::DurationError;
use trilby_identity_core::{SpiffeIdError, WorkloadError};

/// The result of most functions here.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// What can be wrong with what sentry is given. Refusals have the texts of Dapr's sentry, since
/// their callers see them and match on them.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the texts say it")]
#[non_exhaustive]
pub enum Error {
    /// What was being done, and why that failed.
    #[error("{0}")]
    While(String, #[source] Box<Self>),
    /// What is wrong, where nothing more is to be said.
    #[error("{0}")]
    Text(&'static str),
    /// The same, and what somebody else said of it.
    #[error("{0}: {1}")]
    Detail(&'static str, String),
    #[error("the cryptographic library failed")]
    Library(#[from] Unspecified),

    // Certificates and keys
    #[error("the PEM text is malformed")]
    Pem(#[source] pem::Error),
    #[error("the PEM text holds no private key")]
    NoPrivateKey(#[source] pem::Error),
    #[error("the private key is of an unsupported kind, or damaged")]
    PrivateKey(#[source] rcgen::Error),
    #[error("the private key could not sign")]
    Sign(#[source] rcgen::Error),
    #[error("a certificate's time is out of range")]
    Time(#[source] jiff::Error),
    #[error("a certificate can't express the time {0}")]
    Year(Timestamp),

    // The certificate authority
    #[error("certificate {0} of the {1} is not an X.509 certificate")]
    NoX509(usize, &'static str),
    #[error("a certificate of its path is expired or not yet valid")]
    Expired,
    #[error("the issuer certificate or its root expired at {0}")]
    IssuerExpired(Timestamp),
    #[error("the trust bundle is incomplete: {0} missing; put back what is missing")]
    Incomplete(String),
    #[error(
        "Secret dapr-trust-bundle is empty, but ConfigMap dapr-trust-bundle holds a root certificate that \
         sidecars may trust: restore the Secret, or, to start over with a new CA, annotate it with \
         trilby.dev/forget-roots=true"
    )]
    LostSecret,
    #[error("what is remembered of rotations could not be written")]
    State(#[source] serde_json::Error),

    // JWT SVIDs
    #[error("{0} is missing; put it back")]
    NoJwtKey(String),
    #[error("\"{0}\" is not a signature algorithm for JWTs; use one of {1}")]
    JwtAlgorithm(String, String),
    #[error("the JWT signing key is not a private key in PEM")]
    JwtKey(#[source] pem::Error),
    #[error("the JWT signing key is of the kind {0}, which can't sign with {1}")]
    JwtKeyUse(&'static str, &'static str),
    #[error("the JWKS is malformed")]
    KeySet(#[source] serde_json::Error),
    #[error("the JWKS holds no key with the ID \"{0}\"")]
    NoKeyId(String),
    #[error("the key \"{0}\" of the JWKS is not that of the JWT signing key")]
    OtherKey(String),

    // Settings
    #[error("error parsing {0} duration")]
    Duration(&'static str, #[source] DurationError),
    #[error("option {0} of the jwks token validator")]
    ValidatorOption(&'static str, #[source] DurationError),
    #[error(
        "invalid token validator: the built-in 'kubernetes' and 'insecure' validators cannot be configured \
         manually"
    )]
    BuiltInValidator,
    #[error("invalid token validator name: '{0}'; supported values: 'jwks'")]
    ValidatorName(String),
    #[error("the path prefix \"{0}\" must begin with a slash and hold no ? and #")]
    PathPrefix(String),

    // Requests and tokens of callers
    #[error(transparent)]
    TrustDomain(#[from] SpiffeIdError),
    #[error("failed to parse trust domain \"{0}\"")]
    ConfiguredTrustDomain(String, #[source] SpiffeIdError),
    #[error("failed to construct SPIFFE ID for requestor")]
    SpiffeId(#[from] WorkloadError),
    #[error("the text is not a JSON Web Key Set")]
    NoKeySet(#[source] serde_json::Error),
    #[error(
        "token validation failed: could not verify message using any of the signatures or keys"
    )]
    Unverified,
    #[error("token validation failed: \"{0}\" not satisfied")]
    Claim(&'static str),
    #[error("token validation failed: the token was revoked")]
    Revoked,
    #[error("app-id mismatch. expected: {0}, received: {1}")]
    AppId(String, String),
    #[error("control plane service in namespace '{0}' is not allowed")]
    ServiceNamespace(String),
    #[error("unknown control plane service '{0}'")]
    UnknownService(String),
    #[error("control plane service '{0}' cannot have annotation 'dapr.io/app-id'")]
    ServiceWithAppId(String),
}

// === impl Error ===

impl Error {
    /// The same, with what was being done.
    pub(crate) fn during(self, what: impl Into<String>) -> Self {
        Self::While(what.into(), Box::new(self))
    }

    /// Whether only the time is wrong: the certificates fit, but one of them has ended or not
    /// begun.
    pub(crate) fn is_expired(&self) -> bool {
        match self {
            Self::While(_, source) => source.is_expired(),
            other => matches!(other, Self::Expired),
        }
    }
}
