//! The Component resource: a state store, pub/sub broker, binding or other Dapr building block.

use kube_core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::{Auth, NameValuePair};
use crate::resource::resource;
use crate::schema;
use crate::status::Status;

/// A Component configures a building block that sidecars load, such as a state store, a pub/sub
/// broker or a binding.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Component {
    /// Standard Kubernetes object metadata.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub metadata: ObjectMeta,
    /// Type, version and settings of the component.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<ComponentSpec>,
    /// Secret store that resolves the secret references in `spec.metadata`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    /// App IDs that may load this component. If empty, all apps in the namespace load it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// Conditions that the operator reports for this Component.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<Status>,
}

resource!(Component, "Component", "components", "v1alpha1");

/// Type, version and settings of a component.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ComponentSpec {
    /// Type of the component in the form `<category>.<implementation>`, such as `state.redis`.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub type_: Option<String>,
    /// Version of the implementation. Defaults to `v1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// If true, the sidecar keeps running when the component fails to initialize.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ignore_errors: Option<bool>,
    /// Settings specific to the component type. Some types need none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<Vec<NameValuePair>>,
    /// Timeout for initializing the component, as a Go duration such as `30s`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub init_timeout: Option<String>,
}
