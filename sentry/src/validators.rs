//! Which validator decides about a call.

use std::net::IpAddr;

use tonic::Status;
use trilby_proto::sentry::v1::{SignCertificateRequest, sign_certificate_request::TokenValidator};
use trilby_sentry_core::{
    settings::Method,
    validator::{Grant, SigningCaller, insecure},
};

use crate::{jwks::Jwks, kubernetes::Kubernetes};

/// The validators that are on.
#[derive(Clone, Default)]
pub struct Validators {
    /// For calls that name no validator; `None` if they must name one.
    pub default: Option<Method>,
    /// Whether anybody is believed who asks for that.
    pub insecure: bool,
    /// The API server, if it is asked.
    pub kubernetes: Option<Kubernetes>,
    /// The key set, if there is one.
    pub jwks: Option<Jwks>,
}

// === impl Validators ===

impl Validators {
    /// What the validator that the call names grants it. Numbers that no validator has are refused
    /// like validators that are off.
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
        granted.map_err(|refusal| Status::permission_denied(format!("{refusal:#}")))
    }
}
