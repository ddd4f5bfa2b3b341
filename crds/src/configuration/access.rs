//! Access control settings for service invocation, sidecar APIs, components and secrets.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Controls which apps may invoke this app.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessControl {
    /// Action to take when no policy matches the caller: `allow` or `deny`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_action: Option<String>,
    /// Trust domain of the app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trust_domain: Option<String>,
    /// Access policies, one for each calling app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policies: Option<Vec<AppPolicy>>,
}

/// The access policy for one calling app.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AppPolicy {
    /// App ID of the calling app.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub app_id: Option<String>,
    /// Action to take when no entry in `operations` matches the call: `allow` or `deny`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_action: Option<String>,
    /// Trust domain of the calling app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trust_domain: Option<String>,
    /// Namespace of the calling app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Rules that allow or deny individual operations for the calling app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operations: Option<Vec<AppOperation>>,
}

/// A rule that allows or denies calls to a path.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AppOperation {
    /// Path that the rule applies to. May contain wildcards.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub name: Option<String>,
    /// HTTP methods that the rule applies to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_verb: Option<Vec<String>>,
    /// Action to take for matching calls: `allow` or `deny`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub action: Option<String>,
}

/// Controls which Dapr APIs the sidecar serves.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Api {
    /// APIs to enable. If the list contains an API of one protocol, all unlisted APIs of that
    /// protocol are disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allowed: Option<Vec<ApiRule>>,
    /// APIs to disable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub denied: Option<Vec<ApiRule>>,
}

/// Identifies one Dapr API of the sidecar.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApiRule {
    /// Name of the API.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub name: Option<String>,
    /// Version of the API.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub version: Option<String>,
    /// Protocol of the API: `http` or `grpc`. daprd ignores an entry without a protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<String>,
}

/// Restricts the component types that sidecars may load.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Components {
    /// Component types that sidecars must not load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deny: Option<Vec<String>>,
}

/// Restricts the secrets that the app may read.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Secrets {
    /// Access rules, one for each secret store.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub scopes: Option<Vec<SecretScope>>,
}

/// The access rules for one secret store.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SecretScope {
    /// Default access to secrets that are in neither `allowedSecrets` nor `deniedSecrets`: `allow`
    /// or `deny`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_access: Option<String>,
    /// Name of the secret store.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub store_name: Option<String>,
    /// Secrets that the app may read. If not empty, all other secrets are denied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allowed_secrets: Option<Vec<String>>,
    /// Secrets that the app must not read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub denied_secrets: Option<Vec<String>>,
}
