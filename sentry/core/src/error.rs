//! Errors for invalid trust bundles, settings and signing requests.

use aws_lc_rs::error::Unspecified;
use jiff::Timestamp;
use rustls_pki_types::pem;
use trilby_config::duration::DurationError;
use trilby_identity_core::{SpiffeIdError, WorkloadError};

/// Result type of this crate, with [`Error`] as the default error.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An invalid trust bundle, setting or signing request.
///
/// When a request is rejected, the error message is the same as in Dapr's sentry. Clients depend on
/// the message text.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the error messages describe the variants")]
#[non_exhaustive]
pub enum Error {
    /// A description of the operation that failed, and the underlying error.
    #[error("{0}")]
    While(String, #[source] Box<Self>),
    /// A fixed message without further details.
    #[error("{0}")]
    Text(&'static str),
    /// A fixed message, followed by details such as the error from a parser or the API server.
    #[error("{0}: {1}")]
    Detail(&'static str, String),
    #[error("cryptographic operation failed")]
    Library(#[from] Unspecified),

    // Certificates and keys
    #[error("the PEM data is malformed")]
    Pem(#[source] pem::Error),
    #[error("the PEM data contains no private key")]
    NoPrivateKey(#[source] pem::Error),
    #[error("the private key is corrupt or of an unsupported type")]
    PrivateKey(#[source] rcgen::Error),
    #[error("failed to sign with the private key")]
    Sign(#[source] rcgen::Error),
    #[error("the validity period of a certificate is out of range")]
    Time(#[source] jiff::Error),
    #[error("the time {0} cannot be encoded in a certificate")]
    Year(Timestamp),

    // The CA and its trust bundle
    #[error("certificate {0} of the {1} is not an X.509 certificate")]
    NoX509(usize, &'static str),
    #[error("a certificate in the path is expired or not yet valid")]
    Expired,
    #[error("the issuer certificate or its root expired at {0}")]
    IssuerExpired(Timestamp),
    #[error("the trust bundle is incomplete: {0} missing; restore the missing data")]
    Incomplete(String),
    #[error(
        "Secret dapr-trust-bundle is empty, but ConfigMap dapr-trust-bundle contains a root \
         certificate that sidecars may still trust. Restore the Secret, or annotate it with \
         trilby.dev/forget-roots=true to start over with a new CA"
    )]
    LostSecret,
    #[error("failed to serialize the CA rotation state")]
    State(#[source] serde_json::Error),

    // JWT SVIDs
    #[error("{0} is missing although a JWKS exists; restore the JWT signing key")]
    NoJwtKey(String),
    #[error("\"{0}\" is not a supported JWT signature algorithm; use one of {1}")]
    JwtAlgorithm(String, String),
    #[error("the JWT signing key is not a private key in PEM format")]
    JwtKey(#[source] pem::Error),
    #[error("the JWT signing key has type {0}, which cannot sign with {1}")]
    JwtKeyUse(&'static str, &'static str),
    #[error("the JWKS is malformed")]
    KeySet(#[source] serde_json::Error),
    #[error("the JWKS contains no key with the ID \"{0}\"")]
    NoKeyId(String),
    #[error("key \"{0}\" in the JWKS does not match the JWT signing key")]
    OtherKey(String),

    // Settings
    #[error("error parsing {0} duration")]
    Duration(&'static str, #[source] DurationError),
    #[error("invalid option {0} of the jwks token validator")]
    ValidatorOption(&'static str, #[source] DurationError),
    #[error(
        "invalid token validator: the built-in 'kubernetes' and 'insecure' validators cannot be configured \
         manually"
    )]
    BuiltInValidator,
    #[error("invalid token validator name: '{0}'; supported values: 'jwks'")]
    ValidatorName(String),
    #[error("the path prefix \"{0}\" must start with a slash and must not contain ? or #")]
    PathPrefix(String),

    // Signing requests and client tokens
    #[error(transparent)]
    TrustDomain(#[from] SpiffeIdError),
    #[error("failed to parse trust domain \"{0}\"")]
    ConfiguredTrustDomain(String, #[source] SpiffeIdError),
    #[error("failed to construct SPIFFE ID for requestor")]
    SpiffeId(#[from] WorkloadError),
    #[error("the data is not a valid JSON Web Key Set")]
    NoKeySet(#[source] serde_json::Error),
    /// The field is the [concealed cause](Self::concealed_cause).
    #[error("authentication failed")]
    Unauthenticated(&'static str),
    /// The field is the [concealed cause](Self::concealed_cause).
    #[error(
        "token validation failed: could not verify message using any of the signatures or keys"
    )]
    Unverified(&'static str),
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
    /// Returns why a token was rejected, if the message for the caller omits the cause.
    pub const fn concealed_cause(&self) -> Option<&'static str> {
        match self {
            Self::Unauthenticated(cause) | Self::Unverified(cause) => Some(cause),
            _ => None,
        }
    }

    /// Wraps this error with a description of the operation that failed.
    pub(crate) fn during(self, context: impl Into<String>) -> Self {
        Self::While(context.into(), Box::new(self))
    }

    /// Returns true if the cause is a certificate that is expired or not yet valid.
    pub(crate) fn is_expired(&self) -> bool {
        match self {
            Self::While(_, source) => source.is_expired(),
            other => matches!(other, Self::Expired),
        }
    }
}
