//! Resource builders for unit tests.

use serde_json::{Value, json};
use trilby_model::Kind;

use crate::resource::Resource;

pub(crate) fn component(name: &str) -> Resource {
    component_with(name, &json!({}))
}

/// Builds a Component in the namespace `default` with additional fields.
pub(crate) fn component_with(name: &str, fields: &Value) -> Resource {
    let mut object = fields.clone();
    object["metadata"]["name"] = name.into();
    object["metadata"]["namespace"] = "default".into();
    Resource::new(Kind::Component, object).unwrap()
}
