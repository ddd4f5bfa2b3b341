//! Resource builders for unit tests.

use std::{collections::BTreeSet, sync::LazyLock};

use serde_json::{Value, json};
use trilby_model::Kind;

use crate::{modes::Modes, resource::Resource, validation::Sharing};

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

/// Returns the state of a cluster without shared instances.
pub(crate) fn no_sharing() -> Sharing<'static> {
    static MODES: LazyLock<Modes> = LazyLock::new(Modes::default);
    Sharing {
        modes: &MODES,
        bound_apps: &|_| BTreeSet::new(),
    }
}
