//! Resources for tests.

use serde_json::{Value, json};
use trilby_model::Kind;

use crate::resource::Resource;

pub(crate) fn component(name: &str) -> Resource {
    component_with(name, &json!({}))
}

/// A component of the namespace `default` with further fields.
pub(crate) fn component_with(name: &str, fields: &Value) -> Resource {
    let mut object = fields.clone();
    object["metadata"]["name"] = name.into();
    object["metadata"]["namespace"] = "default".into();
    Resource::new(Kind::Component, object).unwrap()
}
