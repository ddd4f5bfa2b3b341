//! The spec of an `ApiKey`.

use std::collections::BTreeSet;

use k8s_openapi::jiff::SignedDuration;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::{
    BuildingBlock,
    targets::{Targets, actor_types},
};
use crate::shared_instance::app_id;

/// Value of `spec.expiresAfter` for a key that does not expire.
pub const NEVER: &str = "never";
const DEFAULT_LIFETIME: SignedDuration = SignedDuration::from_hours(2160);

/// The app, lifetime, limits and permissions of an API key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["appId"], "x-kubernetes-validations" = [{
    "rule": "self.appId == oldSelf.appId",
    "message": "appId is immutable: create an ApiKey for the new app ID and delete this one",
}]))]
pub struct ApiKeySpec {
    /// App ID as which the key's clients use Dapr. Trilby creates a shared instance for the app if
    /// there is none. Cannot be changed.
    #[schemars(schema_with = "app_id")]
    pub app_id: String,
    /// Lifetime of the key, counted from its creation, in hours, minutes and seconds. Defaults to
    /// `2160h` (90 days). Use `never` for a key that does not expire.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "expires_after")]
    pub expires_after: Option<String>,
    /// Limits of the key. They apply to each replica of the shared instance separately.
    #[schemars(extend("x-default" = {}))]
    pub limits: Limits,
    /// The building blocks that the key may call. If absent, the key may call all of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "building_blocks")]
    pub building_blocks: Option<BTreeSet<BuildingBlock>>,
    /// The apps and actor types that the key may call. If absent, the key may call none.
    #[serde(skip_serializing_if = "Targets::is_empty")]
    pub targets: Targets,
    /// The actor types that the key may host and call, and whose state, timers and reminders it may
    /// use. To host actors, the key also needs `receive`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(schema_with = "actor_types")]
    pub actor_types: BTreeSet<String>,
    /// Additional permissions. A target needs `OwnApp` if it is the key's own app, and
    /// `OtherNamespaces` if it is in another namespace. `Urls` allows the invocation of any URL.
    /// `CrossAppWorkflows` lets workflows run activities and child workflows in the targets, and
    /// allows reruns. `KubernetesSecrets` allows the use of the built-in secret store `kubernetes`.
    /// `StateQueries` allows queries, which cover the data of all apps in a state store.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(schema_with = "permissions")]
    pub allow: BTreeSet<Permission>,
    /// If set, clients with this key may use `trilby connect` to receive the app's invocations,
    /// messages, binding events, jobs and actor calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receive: Option<Receive>,
}

/// The limits of an API key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Limits {
    /// Maximum number of requests per second, from 1 to 100000. A stream counts as one request.
    /// The limit does not apply to the work items and results of workflow workers.
    #[schemars(schema_with = "requests_per_second")]
    pub requests_per_second: u32,
    /// Maximum number of concurrent requests and streams, from 1 to 1000.
    #[schemars(schema_with = "concurrent")]
    pub concurrent: u32,
}

/// A use of the Dapr API that a key is denied by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Permission {
    /// Invoke any URL.
    Urls,
    /// Invoke apps in other namespaces.
    OtherNamespaces,
    /// Use daprd's built-in secret store `kubernetes`.
    KubernetesSecrets,
    /// Invoke the key's own app. Access control lists do not apply to these calls.
    OwnApp,
    /// Run activities and child workflows in other apps, and rerun workflows.
    CrossAppWorkflows,
    /// Query state stores. A query covers the data of all apps that share the store.
    StateQueries,
}

/// Settings for receiving the app's calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct Receive {
    /// Protocol of the receiving process. If the app also has pods, it must match their protocol.
    #[schemars(extend("x-default" = "http"))]
    pub protocol: ReceiveProtocol,
}

/// The protocol of a process that receives an app's calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ReceiveProtocol {
    /// HTTP/1.1.
    #[default]
    Http,
    /// HTTP/2 without TLS.
    H2c,
    /// gRPC without TLS.
    Grpc,
}

// === impl ApiKeySpec ===

impl ApiKeySpec {
    /// Returns the lifetime, or `None` for an unlimited lifetime. An invalid lifetime is zero.
    pub(super) fn lifetime(&self) -> Option<SignedDuration> {
        match self.expires_after.as_deref() {
            None => Some(DEFAULT_LIFETIME),
            Some(NEVER) => None,
            Some(text) => Some(text.parse().unwrap_or_default()),
        }
    }
}

// === impl Limits ===

impl Default for Limits {
    fn default() -> Self {
        Self {
            requests_per_second: 100,
            concurrent: 50,
        }
    }
}

// === impl Permission ===

impl Permission {
    /// All permissions.
    pub const ALL: [Self; 6] = [
        Self::Urls,
        Self::OtherNamespaces,
        Self::KubernetesSecrets,
        Self::OwnApp,
        Self::CrossAppWorkflows,
        Self::StateQueries,
    ];

    /// Returns the permission as it is written in `spec.allow`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Urls => "Urls",
            Self::OtherNamespaces => "OtherNamespaces",
            Self::KubernetesSecrets => "KubernetesSecrets",
            Self::OwnApp => "OwnApp",
            Self::CrossAppWorkflows => "CrossAppWorkflows",
            Self::StateQueries => "StateQueries",
        }
    }
}

// === impl ReceiveProtocol ===

impl ReceiveProtocol {
    /// All protocols.
    pub const ALL: [Self; 3] = [Self::Http, Self::H2c, Self::Grpc];

    /// Returns the protocol as it is written in the `dapr.io/app-protocol` annotation.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::H2c => "h2c",
            Self::Grpc => "grpc",
        }
    }
}

fn expires_after(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "string", "maxLength": 32, "x-kubernetes-validations": [{
        "rule": "self == 'never' || self.matches('^([0-9]{1,6}h)?([0-9]{1,6}m)?([0-9]{1,6}s)?$') \
             && self.matches('[1-9]')",
        "message": "expiresAfter must be a positive duration in hours, minutes and seconds, such as \
             720h or 1h30m, or the word never",
    }]})
}

fn requests_per_second(_: &mut SchemaGenerator) -> Schema {
    let default = Limits::default().requests_per_second;
    limit("requestsPerSecond", default, 100_000)
}

fn concurrent(_: &mut SchemaGenerator) -> Schema {
    limit("concurrent", Limits::default().concurrent, 1_000)
}

fn limit(name: &str, default: u32, max: u32) -> Schema {
    let zero = format!("limits.{name} 0 would refuse every call: delete the key instead");
    json_schema!({
        "type": "integer",
        "format": "int32",
        "x-default": default,
        "minimum": 0,
        "maximum": max,
        "x-kubernetes-validations": [{"rule": "self != 0", "message": zero}],
    })
}

fn permissions(_: &mut SchemaGenerator) -> Schema {
    set_of(&Permission::ALL.map(Permission::as_str))
}

fn building_blocks(_: &mut SchemaGenerator) -> Schema {
    set_of(&BuildingBlock::ALL.map(BuildingBlock::as_str))
}

fn set_of(values: &[&str]) -> Schema {
    json_schema!({
        "type": "array",
        "items": {"type": "string", "enum": values},
        "x-kubernetes-list-type": "set",
    })
}
