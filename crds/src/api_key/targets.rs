//! The apps and actor types that an `ApiKey` may call.

use std::collections::BTreeSet;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

/// The apps and actor types that a key may call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Targets {
    /// The apps and `HTTPEndpoint`s that the key may invoke. With the permission
    /// `CrossAppWorkflows`, its workflows may also run activities and child workflows in these apps.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["id"]))]
    pub apps: Vec<AppTarget>,
    /// The actor types whose methods the key may call, in addition to those that it may host.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(schema_with = "actor_types")]
    pub actor_types: BTreeSet<String>,
}

/// An app that a key may invoke.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["id"]))]
pub struct AppTarget {
    /// An app ID, the name of an `HTTPEndpoint`, or an app ID and a namespace as in
    /// `billing.finance`.
    #[schemars(schema_with = "id")]
    pub id: String,
    /// The paths that the key may invoke. `/invoices` matches `/invoices` and `/invoices/7`, but not
    /// `/invoices-old`. If absent, the key may invoke every path, including the routes of the app's
    /// subscriptions and input bindings.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(schema_with = "path_prefixes")]
    pub path_prefixes: BTreeSet<String>,
}

impl Targets {
    /// Returns true if the key may call nothing.
    pub fn is_empty(&self) -> bool {
        self.apps.is_empty() && self.actor_types.is_empty()
    }
}

pub(super) fn actor_types(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "maxItems": 100,
        "items": {"type": "string", "minLength": 1, "maxLength": 253, "x-kubernetes-validations": [{
            "rule": "!self.startsWith('dapr.internal')",
            "message": "actor types that start with dapr.internal belong to daprd; a key can run \
                 workflows without them",
        }]},
        "x-kubernetes-list-type": "set",
    })
}

fn id(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "string", "maxLength": 253, "x-kubernetes-validations": [{
        "rule": "self.matches('^[A-Za-z0-9_-]+([.][a-z0-9-]+)?$')",
        "message": "id must be an app ID such as billing, or an app ID and a namespace such as \
             billing.finance; list each app, because wildcards are not supported",
    }]})
}

fn path_prefixes(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "minItems": 1,
        "maxItems": 20,
        "items": {"type": "string", "maxLength": 200, "x-kubernetes-validations": [{
            "rule": "self.matches('^/[^*?#%]*$')",
            "message": "a path prefix must start with / and have no wildcard, query or percent \
                 encoding; /invoices also matches the paths below it",
        }]},
        "x-kubernetes-list-type": "set",
    })
}
