//! Renders a resource into the JSON that a sidecar receives.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use tonic::Code;
use trilby_identity_core::Workload;
use trilby_model::Kind;
use trilby_operator_core::{
    denials::deny_all_verbs,
    protection::Protection,
    resource::{Resource, typed},
    secrets::{Unresolved, resolve},
};
use trilby_sidecar::shared::{ReplicaSize, scale_component};

use super::Api;
use crate::app_pods::PodsError;
use crate::resource_log;
use crate::secrets::SecretError;

/// Error that prevents a resource from being sent to a sidecar.
#[derive(Debug, thiserror::Error)]
pub(super) enum RenderError {
    /// A secret reference cannot be resolved. Only this resource is affected.
    #[error(transparent)]
    Unresolved(#[from] Unresolved),
    /// A Secret has never been read successfully, so the correct content of the resource is unknown.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// The resource or the app's pods changed during the request, and the app has lost a secret.
    #[error("the app lost its access to a secret during the request")]
    Revoked,
    /// daprd would run without the protection that the resource asks for.
    #[error("{0}")]
    Unprotected(String),
    /// The app's pods are unknown, and with them the settings of its sidecars.
    #[error(transparent)]
    Pods(#[from] Arc<PodsError>),
}

impl RenderError {
    /// Returns true if the error persists until the resource, its Secret or a permission changes.
    pub(super) fn is_permanent(&self) -> bool {
        match self {
            Self::Unresolved(_) | Self::Unprotected(_) => true,
            Self::Secret(error) => error.is_forbidden(),
            Self::Revoked | Self::Pods(_) => false,
        }
    }

    /// Returns the gRPC status code for the error. A starting daprd retries only `UNAVAILABLE` and
    /// `RESOURCE_EXHAUSTED` (Dapr: `pkg/operator/client`).
    pub(super) fn code(&self) -> Code {
        if self.is_permanent() {
            Code::Unknown
        } else {
            Code::Unavailable
        }
    }
}

/// Returns true if every app gets the resource as it is stored.
pub(super) fn is_verbatim(resource: &Resource) -> bool {
    resource.secrets().is_empty()
        && match resource.kind() {
            Kind::Component => *resource.protection() == Protection::None,
            Kind::Configuration => false,
            _ => true,
        }
}

/// Multiplies the limits in a rendered Component for a replica of a shared instance.
pub(super) fn scaled(kind: Kind, json: Vec<u8>, size: ReplicaSize) -> Vec<u8> {
    if kind != Kind::Component || size == ReplicaSize::ONE {
        return json;
    }
    let Ok(mut component) = serde_json::from_slice(&json) else {
        return json;
    };
    scale_component(&mut component, size);
    component.to_string().into_bytes()
}

impl Api {
    /// Renders a resource for a unary response, with secrets resolved and `apiVersion` and `kind`
    /// set.
    pub(super) async fn render_response(
        &self,
        resource: &Resource,
        app: &Workload,
    ) -> Result<Vec<u8>, RenderError> {
        let object = self.render(resource, app).await?;
        let typed = object.map(|object| typed(resource.kind(), object).to_string().into_bytes());
        Ok(typed.unwrap_or_else(|| resource.typed_json()))
    }

    /// Renders a resource for an update stream, with secrets resolved. Does not add a missing
    /// `apiVersion` or `kind` (Dapr: `tests/integration/suite/operator/api`).
    pub(super) async fn render_event(
        &self,
        resource: &Resource,
        app: &Workload,
    ) -> Result<Vec<u8>, RenderError> {
        let object = self.render(resource, app).await?;
        let json = object.map(|object| object.to_string().into_bytes());
        Ok(json.unwrap_or_else(|| resource.json().to_vec()))
    }

    /// Returns the resource as the app must get it, or `None` if it needs no change.
    async fn render(
        &self,
        resource: &Resource,
        app: &Workload,
    ) -> Result<Option<Value>, RenderError> {
        if is_verbatim(resource) {
            return Ok(None);
        }
        let mut object = resource.to_value();
        if resource.kind() == Kind::Component {
            Box::pin(self.enforce(app, resource, &mut object)).await?;
        } else if let (Kind::Configuration, Some(spec)) = (resource.kind(), object.get_mut("spec"))
        {
            deny_all_verbs(spec);
        }
        if resource.secrets().is_empty() {
            return Ok(Some(object));
        }
        let mut known = BTreeMap::new();
        for name in resource.secrets() {
            if let Some(secret) = self.secrets.read(resource, name).await? {
                known.insert(name.clone(), secret);
            }
        }
        // This check must follow the reads. An app can delay its own request until it has lost its
        // access and the Secrets have been rotated.
        if !self.may_read_secrets(resource, app).await {
            return Err(RenderError::Revoked);
        }
        resource_log::missing_key(resource, &known);
        resolve(resource.kind(), &mut object, &known)?;
        Ok(Some(object))
    }

    /// Returns true if the resource's current version gives the app all secrets of this version.
    async fn may_read_secrets(&self, resource: &Resource, app: &Workload) -> bool {
        if resource.kind() == Kind::Configuration {
            // Boxing keeps this rare wait out of the memory of every stream.
            let is_assigned = Box::pin(self.pods.refer_to(app, resource.name())).await;
            if !is_assigned.unwrap_or(false) {
                return false;
            }
        }
        let store = self.stores.of(resource.kind());
        let current = store.get(resource.namespace(), resource.name());
        current.is_some_and(|current| {
            current.is_visible_to(&app.app_id) && current.keeps_secrets_of(resource)
        })
    }
}
