//! The validator that asks the API server whose token it was given.
//!
//! The shell looks things up in this order, and each answer is checked here:
//! the call, the token, the token's review, the pod that the token names, the pod's Configuration.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jiff::Timestamp;
use k8s_openapi::api::authentication::v1::{TokenReviewStatus, UserInfo};
use trilby_config::name::is_subdomain;
use trilby_identity_core::TrustDomain;

use super::{Audience, Claims, Grant, SigningCaller, seconds};
use crate::{Error, Result, images::Image, trust_domain};

/// The audience of tokens before Dapr 1.12; still offered, since old sidecars send no other.
pub const LEGACY_AUDIENCE: &str = "dapr.io/sentry";

const CONTROL_PLANE: &str = "dapr.io/control-plane";
const APP_ID: &str = "dapr.io/app-id";
const CONFIGURATION: &str = "dapr.io/config";
const SERVICES: [&str; 5] = ["operator", "placement", "injector", "sentry", "scheduler"];

/// Key under which the API server tells the pod of a token it has reviewed.
const POD_UID: &str = "authentication.kubernetes.io/pod-uid";

/// Whose token was reviewed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceAccount {
    /// Namespace of the service account, and of the pod.
    pub namespace: String,
    /// Name of the service account.
    pub name: String,
    /// UID of the pod that the token is bound to, where the API server tells it.
    pub pod_uid: Option<String>,
}

/// What of a pod counts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Pod {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its UID; every real API server gives one.
    pub uid: Option<String>,
    /// Name of the service account that it runs as.
    pub service_account: String,
    /// `dapr.io/control-plane`: which service of the control plane it is.
    pub control_plane: Option<String>,
    /// `dapr.io/app-id`.
    pub app_id: Option<String>,
    /// `dapr.io/config`: name of its Configuration.
    pub configuration: Option<String>,
    /// Images of its long-running containers.
    pub images: Vec<Image>,
}

/// Sentry's own place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControlPlane {
    /// Namespace of the control plane.
    pub namespace: String,
    /// Trust domain of the control plane.
    pub trust_domain: TrustDomain,
}

/// What decides the trust domain of a pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrustDomainSource {
    /// It is known already.
    Known(TrustDomain),
    /// The Configuration of this name in the pod's namespace.
    Configuration(String),
}

/// Reads the API server's answer about the token.
///
/// # Errors
/// If the token is not accepted or belongs to no service account.
pub fn service_account(status: &TokenReviewStatus) -> Result<ServiceAccount> {
    if let Some(error) = status.error.as_deref().filter(|error| !error.is_empty()) {
        return Err(Error::Detail("invalid token", error.to_owned()));
    }
    if !status.authenticated.unwrap_or_default() {
        return Err(Error::Text("authentication failed"));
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

/// The name of the pod that the token is bound to. The signature is left to the API server, which
/// is not to be asked about a token that it would refuse anyway: one that has ended, or is for none
/// of these audiences.
///
/// # Errors
/// If the token can't be read, can't be accepted, or is bound to no pod.
pub fn pod_name(token: &str, audiences: &[String], now: Timestamp) -> Result<String> {
    let claims = claims(token).ok_or(Error::Text("failed to parse Kubernetes token"))?;
    let meant = |aud: &Audience| audiences.iter().any(|one| aud.names(one));
    if !claims.aud.as_ref().is_none_or(meant) || !claims.is_current(seconds(now)) {
        return Err(Error::Text("authentication failed"));
    }
    let name = claims.kubernetes["pod"]["name"].as_str();
    let name = name.filter(|name| is_subdomain(name)).map(str::to_owned);
    name.ok_or(Error::Text(
        "kubernetes.io/pod/name claim is missing from Kubernetes token",
    ))
}

/// Of a JWT, or of a bare JSON object like its payload.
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

/// Checks that caller, service account and pod are one identity.
///
/// # Errors
/// If any of them is another.
pub fn authorize(
    caller: &SigningCaller<'_>,
    account: &ServiceAccount,
    pod: &Pod,
    own: &ControlPlane,
) -> Result<TrustDomainSource> {
    let (namespace, app_id) = (caller.namespace, caller.app_id);
    if account.namespace != namespace {
        return Err(Error::Detail(
            "namespace mismatch; received namespace",
            namespace.to_owned(),
        ));
    }
    if !pod.is_of(account) {
        return Err(Error::Text(
            "pod of identity was replaced since the token was issued",
        ));
    }
    if pod.service_account != account.name {
        return Err(Error::Text("pod service account mismatch"));
    }
    let expected = expected_id(pod, own)?;
    if expected != app_id {
        return Err(Error::AppId(expected, app_id.to_owned()));
    }
    if pod.control_plane.is_some() {
        return Ok(TrustDomainSource::Known(own.trust_domain.clone()));
    }
    match &pod.configuration {
        Some(name) => Ok(TrustDomainSource::Configuration(name.clone())),
        None => configured_trust_domain("").map(TrustDomainSource::Known),
    }
}

fn expected_id(pod: &Pod, own: &ControlPlane) -> Result<String> {
    let Some(service) = &pod.control_plane else {
        return Ok(pod.app_id.clone().unwrap_or_else(|| pod.name.clone()));
    };
    if pod.namespace != own.namespace {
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

/// The trust domain that an app's Configuration gives it in `spec.accessControl.trustDomain`,
/// `public` if that is empty.
///
/// # Errors
/// If it is illegal.
pub fn configured_trust_domain(name: &str) -> Result<TrustDomain> {
    let domain = trust_domain::parse_or_public(name);
    domain.map_err(|error| Error::ConfiguredTrustDomain(name.to_owned(), error))
}

// === impl Pod ===

impl Pod {
    /// Takes the annotations that count.
    pub fn annotate(&mut self, annotations: &BTreeMap<String, String>) {
        self.control_plane = annotations.get(CONTROL_PLANE).cloned();
        self.app_id = annotations.get(APP_ID).cloned();
        self.configuration = annotations.get(CONFIGURATION).cloned();
    }

    /// Whether the token was made for this very pod, as far as is known, and not for an earlier
    /// one of the same name.
    pub fn is_of(&self, account: &ServiceAccount) -> bool {
        match (&self.uid, &account.pod_uid) {
            (Some(uid), Some(expected)) => uid == expected,
            _ => true,
        }
    }

    /// What the caller gets once its trust domain is decided.
    pub fn grant(&self, trust_domain: TrustDomain) -> Grant {
        let images = self.images.clone();
        Grant {
            trust_domain,
            images,
        }
    }
}
