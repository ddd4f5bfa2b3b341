//! Selects the validator that authenticates a signing request.

use std::net::IpAddr;

use tonic::{Code, Status};
use trilby_proto::sentry::v1::{SignCertificateRequest, sign_certificate_request::TokenValidator};
use trilby_sentry_core::{
    Error,
    settings::Method,
    validator::{Grant, SigningCaller, insecure},
};

use crate::{
    jwks::Jwks,
    kubernetes::{Kubernetes, Unavailable},
};

/// The enabled validators.
#[derive(Clone, Default)]
pub struct Validators {
    /// Default authentication method, used if a request does not specify a validator. If `None`,
    /// every request must specify a validator.
    pub default: Option<Method>,
    /// True if the insecure validator, which performs no authentication, is enabled.
    pub insecure: bool,
    /// The Kubernetes validator, if enabled.
    pub kubernetes: Option<Kubernetes>,
    /// The JWKS validator, if enabled.
    pub jwks: Option<Jwks>,
}

// === impl Validators ===

impl Validators {
    /// Authenticates `request` with the validator that it specifies. An unknown validator number is
    /// rejected in the same way as a disabled validator.
    pub(crate) async fn validate(
        &self,
        request: &SignCertificateRequest,
        source: IpAddr,
    ) -> Result<Grant, Status> {
        let method = match TokenValidator::try_from(request.token_validator) {
            Ok(TokenValidator::Unknown) => Some(self.default.ok_or_else(|| {
                Status::invalid_argument("a validator name must be specified in this environment")
            })?),
            Ok(TokenValidator::Insecure) => Some(Method::Insecure),
            Ok(TokenValidator::Kubernetes) => Some(Method::Kubernetes),
            Ok(TokenValidator::Jwks) => Some(Method::Jwks),
            Err(_) => None,
        };
        let caller = SigningCaller {
            app_id: &request.id,
            namespace: &request.namespace,
            trust_domain: &request.trust_domain,
            signing_request: &request.certificate_signing_request,
        };
        let granted = match (method, &self.kubernetes, &self.jwks) {
            (Some(Method::Insecure), ..) if self.insecure => insecure(&caller).map_err(Into::into),
            (Some(Method::Kubernetes), Some(kubernetes), _) => {
                kubernetes.validate(&caller, &request.token, source).await
            }
            (Some(Method::Jwks), _, Some(jwks)) => jwks.validate(&caller, &request.token),
            _ => {
                let text = "the requested validator is not enabled";
                return Err(Status::invalid_argument(text));
            }
        };
        granted.map_err(|error| {
            if let Some(reason) = error.downcast_ref().and_then(Error::concealed_cause) {
                tracing::debug!(
                    namespace = caller.namespace,
                    app_id = caller.app_id,
                    reason,
                    "rejected token"
                );
            }
            Status::new(code(&error), format!("{error:#}"))
        })
    }
}

/// Returns the status code for a failed authentication. A starting daprd retries `UNAVAILABLE` and
/// exits on `PERMISSION_DENIED` (Dapr: `pkg/security`).
fn code(error: &anyhow::Error) -> Code {
    if error.is::<Unavailable>() {
        Code::Unavailable
    } else {
        Code::PermissionDenied
    }
}
