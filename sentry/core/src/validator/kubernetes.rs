//! The Kubernetes validator, which authenticates callers by their service account token.
//!
//! The `trilby-sentry` crate performs the lookups, and this module validates each result.
//! Validation covers, in this order: the request, the token's claims, the `TokenReview`, the
//! token's pod, and the pod's Configuration.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jiff::Timestamp;
use k8s_openapi::api::authentication::v1::{TokenReviewStatus, UserInfo};
use trilby_config::name::is_subdomain;
use trilby_identity_core::TrustDomain;

use super::{Audience, Claims, Grant, SigningCaller, seconds};
use crate::{Error, Result, images::Image, trust_domain};

/// Token audience used before Dapr 1.12. It is still accepted, because older sidecars send no other
/// audience.
pub const LEGACY_AUDIENCE: &str = "dapr.io/sentry";

const CONTROL_PLANE: &str = "dapr.io/control-plane";
const APP_ID: &str = "dapr.io/app-id";
const CONFIGURATION: &str = "dapr.io/config";
const SERVICES: [&str; 6] = [
    "operator",
    "placement",
    "injector",
    "sentry",
    "scheduler",
    "scheduler-backups",
];

/// The key of the pod UID in a `TokenReview` response. The key is in the `extra` field of the user
/// info, and identifies the pod that the token is bound to.
const POD_UID: &str = "authentication.kubernetes.io/pod-uid";

/// The service account that a `TokenReview` authenticated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceAccount {
    /// Namespace of the service account and its pod.
    pub namespace: String,
    /// Name of the service account.
    pub name: String,
    /// UID of the pod that the token is bound to, if the API server reports it.
    pub pod_uid: Option<String>,
}

/// The fields of a pod that determine its identity.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodIdentity {
    /// Namespace of the pod.
    pub namespace: String,
    /// Name of the pod.
    pub name: String,
    /// UID of the pod. A real API server always sets it.
    pub uid: Option<String>,
    /// Name of the service account that the pod runs as.
    pub service_account: String,
    /// Value of the `dapr.io/control-plane` annotation, which names the control plane service that
    /// the pod runs.
    pub control_plane: Option<String>,
    /// Value of the `dapr.io/app-id` annotation.
    pub app_id: Option<String>,
    /// Value of the `dapr.io/config` annotation, which names the pod's Configuration.
    pub configuration: Option<String>,
    /// Images of the pod's regular containers and native sidecar containers.
    pub images: Vec<Image>,
}

/// The namespace and trust domain of the control plane that sentry belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControlPlane {
    /// Namespace of the control plane.
    pub namespace: String,
    /// Trust domain of the control plane.
    pub trust_domain: TrustDomain,
}

/// The source of a pod's trust domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrustDomainSource {
    /// The trust domain is known without a further lookup.
    Known(TrustDomain),
    /// The trust domain must be read from the named Configuration in the pod's namespace.
    Configuration(String),
}

/// Extracts the authenticated service account from the status of a `TokenReview`.
///
/// # Errors
/// Fails if the token was not authenticated or does not belong to a service account.
pub fn service_account(status: &TokenReviewStatus) -> Result<ServiceAccount> {
    if let Some(error) = status.error.as_deref().filter(|error| !error.is_empty()) {
        return Err(Error::Detail("invalid token", error.to_owned()));
    }
    if !status.authenticated.unwrap_or_default() {
        return Err(Error::Unauthenticated("the API server rejected the token"));
    }
    let user = status.user.as_ref();
    let name = user
        .and_then(|user| user.username.as_deref())
        .unwrap_or_default();
    let ["system", _, namespace, name] = name.split(':').collect::<Vec<_>>()[..] else {
        return Err(Error::Text(
            "provided token is not a properly structured service account token",
        ));
    };
    Ok(ServiceAccount {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        pod_uid: user.and_then(pod_uid),
    })
}

fn pod_uid(user: &UserInfo) -> Option<String> {
    user.extra.as_ref()?.get(POD_UID)?.first().cloned()
}

/// Returns the name of the pod that the token is bound to, without verifying the signature.
///
/// The API server verifies the signature later. This function rejects tokens that are expired or
/// match none of `audiences`. The early rejection saves a `TokenReview` that would fail anyway.
///
/// # Errors
/// Fails if the token is malformed, expired, for another audience, or not bound to a pod.
pub fn pod_name(token: &str, audiences: &[String], now: Timestamp) -> Result<String> {
    let claims = claims(token).ok_or(Error::Text("failed to parse Kubernetes token"))?;
    let is_accepted = |aud: &Audience| audiences.iter().any(|audience| aud.contains(audience));
    if !claims.aud.as_ref().is_none_or(is_accepted) {
        return Err(Error::Unauthenticated("the token is for another audience"));
    }
    if !claims.is_current(seconds(now)) {
        return Err(Error::Unauthenticated("the token has expired"));
    }
    let name = claims.kubernetes["pod"]["name"].as_str();
    let name = name.filter(|name| is_subdomain(name)).map(str::to_owned);
    name.ok_or(Error::Text(
        "kubernetes.io/pod/name claim is missing from Kubernetes token",
    ))
}

/// Parses the claims of a JWT, or of a bare JSON payload, without verifying them.
fn claims(token: &str) -> Option<Claims> {
    let token = token.trim();
    if token.starts_with('{') {
        return serde_json::from_str(token).ok();
    }
    let [_, payload, _] = token.split('.').collect::<Vec<_>>()[..] else {
        return None;
    };
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(payload).ok()?).ok()
}

/// Checks that the caller's claimed identity matches the caller's service account and pod. Returns
/// the source of the pod's trust domain.
///
/// # Errors
/// Fails if the namespace, pod UID, service account or app ID does not match, or if the pod's
/// `dapr.io/control-plane` annotation is not allowed.
pub fn authorize(
    caller: &SigningCaller<'_>,
    account: &ServiceAccount,
    pod: &PodIdentity,
    control_plane: &ControlPlane,
) -> Result<TrustDomainSource> {
    let namespace = caller.namespace;
    let app_id = caller.app_id;
    if account.namespace != namespace {
        return Err(Error::Detail(
            "namespace mismatch; received namespace",
            namespace.to_owned(),
        ));
    }
    if !pod.matches_token(account) {
        return Err(Error::Text(
            "pod of identity was replaced since the token was issued",
        ));
    }
    if pod.service_account != account.name {
        return Err(Error::Text("pod service account mismatch"));
    }
    let expected = expected_id(pod, control_plane)?;
    if expected != app_id {
        return Err(Error::AppId(expected, app_id.to_owned()));
    }
    if pod.control_plane.is_some() {
        return Ok(TrustDomainSource::Known(control_plane.trust_domain.clone()));
    }
    match &pod.configuration {
        Some(name) => Ok(TrustDomainSource::Configuration(name.clone())),
        None => configured_trust_domain("").map(TrustDomainSource::Known),
    }
}

fn expected_id(pod: &PodIdentity, control_plane: &ControlPlane) -> Result<String> {
    let Some(service) = &pod.control_plane else {
        return Ok(pod.app_id.clone().unwrap_or_else(|| pod.name.clone()));
    };
    if pod.namespace != control_plane.namespace {
        return Err(Error::ServiceNamespace(pod.namespace.clone()));
    }
    if !SERVICES.contains(&service.as_str()) {
        return Err(Error::UnknownService(pod.name.clone()));
    }
    if pod.app_id.is_some() {
        return Err(Error::ServiceWithAppId(pod.name.clone()));
    }
    Ok(format!("dapr-{service}"))
}

/// Parses `spec.accessControl.trustDomain` of an app's Configuration. An empty value means
/// `public`.
///
/// # Errors
/// Fails if `name` is not a valid trust domain.
pub fn configured_trust_domain(name: &str) -> Result<TrustDomain> {
    let domain = trust_domain::parse_or_public(name);
    domain.map_err(|error| Error::ConfiguredTrustDomain(name.to_owned(), error))
}

// === impl PodIdentity ===

impl PodIdentity {
    /// Copies the annotations that determine the pod's identity.
    pub fn annotate(&mut self, annotations: &BTreeMap<String, String>) {
        self.control_plane = annotations.get(CONTROL_PLANE).cloned();
        self.app_id = annotations.get(APP_ID).cloned();
        // A Helm template renders an unset value as an empty annotation. daprd then loads nothing.
        let configuration = annotations.get(CONFIGURATION);
        self.configuration = configuration.filter(|name| !name.is_empty()).cloned();
    }

    /// Returns true if the token was issued for this pod, not for an earlier pod with the same
    /// name. Also returns true if the pod UID is missing from either the pod or the token.
    pub fn matches_token(&self, account: &ServiceAccount) -> bool {
        match (&self.uid, &account.pod_uid) {
            (Some(uid), Some(expected)) => uid == expected,
            _ => true,
        }
    }

    /// Returns the certificate attributes that this pod is granted in `trust_domain`.
    pub fn grant(&self, trust_domain: TrustDomain) -> Grant {
        let images = self.images.clone();
        Grant {
            trust_domain,
            images,
        }
    }
}
