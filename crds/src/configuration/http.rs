//! HTTP middleware pipelines.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An HTTP middleware pipeline.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Pipeline {
    /// Middleware to apply to each request, outermost first.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub handlers: Option<Vec<Handler>>,
}

/// One step of a pipeline, which references a middleware Component.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Handler {
    /// Name of the middleware Component.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub name: Option<String>,
    /// Type of the middleware Component.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub type_: Option<String>,
    /// Selects the targets that the middleware applies to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<Selector>,
}

/// Selects the targets that a middleware applies to.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Selector {
    /// Field values that a target must have. All entries must match.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub fields: Option<Vec<SelectorField>>,
}

/// A field and the value that it must have.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SelectorField {
    /// Name of the field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub field: Option<String>,
    /// Value that the field must have.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(required)]
    pub value: Option<String>,
}
