//! From a resource to the bytes that a sidecar gets.

use std::collections::BTreeMap;

use serde_json::Value;
use trilby_operator_core::{
    resource::{Resource, typed},
    secrets::{Unresolved, resolve},
};

use crate::secrets::{SecretError, Secrets};

/// Why a resource cannot be sent.
#[derive(Debug, thiserror::Error)]
pub(super) enum RenderError {
    /// Only this resource is affected.
    #[error(transparent)]
    Unresolved(#[from] Unresolved),
    /// It cannot be told what the resource should be.
    #[error(transparent)]
    Secret(#[from] SecretError),
}

/// The resource with its type and its secrets, as responses carry it.
pub(super) async fn response(
    resource: &Resource,
    secrets: &Secrets,
) -> Result<Vec<u8>, RenderError> {
    let object = complete(resource, secrets).await?;
    let typed = object.map(|object| typed(resource.kind(), object).to_string().into_bytes());
    Ok(typed.unwrap_or_else(|| resource.typed_json()))
}

/// The resource with its secrets and with no more type than it came with, as streams carry it (Dapr:
/// `tests/integration/suite/operator/api`).
pub(super) async fn event(resource: &Resource, secrets: &Secrets) -> Result<Vec<u8>, RenderError> {
    let object = complete(resource, secrets).await?;
    let json = object.map(|object| object.to_string().into_bytes());
    Ok(json.unwrap_or_else(|| resource.json().to_vec()))
}

/// The resource with its secrets; none if it refers to none.
async fn complete(resource: &Resource, secrets: &Secrets) -> Result<Option<Value>, RenderError> {
    if resource.secrets().is_empty() {
        return Ok(None);
    }
    let mut known = BTreeMap::new();
    for name in resource.secrets() {
        if let Some(secret) = secrets.read(resource.namespace(), name).await? {
            known.insert(name.clone(), secret);
        }
    }
    let mut object = resource.to_value();
    resolve(resource.kind(), &mut object, &known)?;
    Ok(Some(object))
}
