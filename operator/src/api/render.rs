//! Renders a resource into the JSON that a sidecar receives.

use std::collections::BTreeMap;

use serde_json::Value;
use tonic::Code;
use trilby_operator_core::{
    resource::{Resource, typed},
    secrets::{Unresolved, resolve},
};

use crate::resource_log;
use crate::secrets::{SecretError, Secrets};

/// Error that prevents a resource from being sent to a sidecar.
#[derive(Debug, thiserror::Error)]
pub(super) enum RenderError {
    /// A secret reference cannot be resolved. Only this resource is affected.
    #[error(transparent)]
    Unresolved(#[from] Unresolved),
    /// A Secret has never been read successfully, so the correct content of the resource is unknown.
    #[error(transparent)]
    Secret(#[from] SecretError),
}

impl RenderError {
    /// Returns true if the error persists until the resource, its Secret or a permission changes.
    pub(super) fn is_permanent(&self) -> bool {
        match self {
            Self::Unresolved(_) => true,
            Self::Secret(error) => error.is_forbidden(),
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

/// Renders a resource for a unary response, with secrets resolved and `apiVersion` and `kind` set.
pub(super) async fn response(
    resource: &Resource,
    secrets: &Secrets,
) -> Result<Vec<u8>, RenderError> {
    let object = complete(resource, secrets).await?;
    let typed = object.map(|object| typed(resource.kind(), object).to_string().into_bytes());
    Ok(typed.unwrap_or_else(|| resource.typed_json()))
}

/// Renders a resource for an update stream, with secrets resolved. Does not add a missing
/// `apiVersion` or `kind` (Dapr: `tests/integration/suite/operator/api`).
pub(super) async fn event(resource: &Resource, secrets: &Secrets) -> Result<Vec<u8>, RenderError> {
    let object = complete(resource, secrets).await?;
    let json = object.map(|object| object.to_string().into_bytes());
    Ok(json.unwrap_or_else(|| resource.json().to_vec()))
}

/// Returns the resource with its secrets resolved, or `None` if it references no Secrets.
async fn complete(resource: &Resource, secrets: &Secrets) -> Result<Option<Value>, RenderError> {
    if resource.secrets().is_empty() {
        return Ok(None);
    }
    let mut known = BTreeMap::new();
    for name in resource.secrets() {
        if let Some(secret) = secrets.read(resource, name).await? {
            known.insert(name.clone(), secret);
        }
    }
    resource_log::missing_key(resource, &known);
    let mut object = resource.to_value();
    resolve(resource.kind(), &mut object, &known)?;
    Ok(Some(object))
}
