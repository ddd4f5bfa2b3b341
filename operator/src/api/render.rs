//! Renders a resource into the JSON that a sidecar receives.

use std::collections::BTreeMap;

use serde_json::Value;
use tonic::Code;
use trilby_identity_core::Workload;
use trilby_model::Kind;
use trilby_operator_core::{
    resource::{Resource, typed},
    secrets::{Unresolved, resolve},
};

use super::Api;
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
}

impl RenderError {
    /// Returns true if the error persists until the resource, its Secret or a permission changes.
    pub(super) fn is_permanent(&self) -> bool {
        match self {
            Self::Unresolved(_) => true,
            Self::Secret(error) => error.is_forbidden(),
            Self::Revoked => false,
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

impl Api {
    /// Renders a resource for a unary response, with secrets resolved and `apiVersion` and `kind`
    /// set.
    pub(super) async fn render_response(
        &self,
        resource: &Resource,
        app: &Workload,
    ) -> Result<Vec<u8>, RenderError> {
        let object = self.with_secrets(resource, app).await?;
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
        let object = self.with_secrets(resource, app).await?;
        let json = object.map(|object| object.to_string().into_bytes());
        Ok(json.unwrap_or_else(|| resource.json().to_vec()))
    }

    /// Returns the resource with its secrets resolved, or `None` if it references no Secrets.
    async fn with_secrets(
        &self,
        resource: &Resource,
        app: &Workload,
    ) -> Result<Option<Value>, RenderError> {
        if resource.secrets().is_empty() {
            return Ok(None);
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
        let mut object = resource.to_value();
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
