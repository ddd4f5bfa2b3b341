//! The status of an `ApiKey`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// Type of the condition that is true if the key's Secret exists and its shared instance is ready.
pub const READY: &str = "Ready";
/// Type of the condition that is true if the Gateway has accepted the route to the shared instance.
/// A `SharedInstance` with keys has the same condition.
pub const EXPOSED: &str = "Exposed";
/// Type of the condition that is true if the key's clients can receive the app's calls.
pub const CAN_RECEIVE: &str = "CanReceive";

/// The observed state of an API key.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ApiKeyStatus {
    /// Generation of the `ApiKey` that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions of the key: `Ready` (clients can use the key), `Exposed` (the Gateway routes to the
    /// app; only if a Gateway is configured) and `CanReceive` (only if `spec.receive` is set).
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// SHA-256 digest of the key's token, in hexadecimal. The shared instance accepts the token that
    /// has this digest. Absent until the token is issued.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// URL of the Dapr HTTP API for this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Name of the Configuration that restricts the key's shared instance. If that instance is
    /// deleted, Trilby creates the next one with this Configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configuration: Option<String>,
    /// Time at which the key expires. Absent if the key never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub expires_at: Option<Time>,
    /// Start of the last hour in which a client used the key. Absent if the key was never used.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::time")]
    pub last_used: Option<Time>,
}
