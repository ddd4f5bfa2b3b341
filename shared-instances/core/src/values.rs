//! Converts the values of the Dapr Shared Helm chart to a `SharedInstance`.
//!
//! The conversion removes each known value from the values tree, and records a warning if the value
//! has no equivalent. Keys that remain at the end are unknown and cause an error. The known keys
//! come from `chart/dapr-shared/values.yaml` in dapr-shared 1.12 and 1.16.

use kube_core::Resource as _;
use serde_json::{Map, Value, json};
use trilby_crds::shared_instance::SharedInstance;
use trilby_model::shared::Names;

mod taken;

/// A warning about a chart value that could not be converted exactly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConversionWarning {
    /// The value's key, such as `shared.daprd.token`.
    pub key: String,
    /// Message that explains how the value was handled and what to use instead.
    pub text: String,
}

/// Error returned if chart values cannot be converted to a `SharedInstance`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValuesError {
    /// The top level of the values file is not a mapping.
    #[error("the values file is not a YAML mapping")]
    NotAMapping,
    /// The values contain keys that the chart does not define.
    #[error("unknown keys: {}; correct or remove them", .0.join(", "))]
    Unknown(Vec<String>),
    /// A value has the wrong type or is not one of the allowed values.
    #[error("{key} is {value}, which is not {expected}")]
    Invalid {
        /// Dotted path of the invalid value.
        key: &'static str,
        /// The invalid value, as JSON.
        value: String,
        /// Description of the allowed values.
        expected: &'static str,
    },
    /// The app ID is missing or is not valid for a shared instance.
    #[error("invalid shared.appId: {0}")]
    AppId(#[from] trilby_model::AppIdError),
}

/// Converts the values of a Helm release to a `SharedInstance`. Also returns warnings about values
/// that were not converted. Sets `metadata.namespace` if `namespace` is given.
///
/// # Errors
///
/// Returns an error if the values are not a mapping, contain an unknown key or an invalid value, or
/// lack a valid app ID.
pub fn convert(
    values: Value,
    namespace: Option<&str>,
) -> Result<(Value, Vec<ConversionWarning>), ValuesError> {
    let mut values = Values::new(values)?;
    let app_id = values.text("shared.appId")?.unwrap_or_default();
    let names = Names::of(&app_id)?;
    let spec = values.spec()?;
    values.drop_unsupported();
    values.warn(
        "shared.appId",
        format!(
            "apps reach the shared instance at {} and {} on ports 3500 and 50001, and need its \
             API token; annotate their pods with dapr.io/enabled, dapr.io/app-id and \
             trilby.dev/mode",
            names.instance(),
            names.dapr_service(),
        ),
    );
    let unknown = values.leftovers();
    if !unknown.is_empty() {
        return Err(ValuesError::Unknown(unknown));
    }
    let mut metadata = json!({"name": app_id});
    if let Some(namespace) = namespace {
        metadata["namespace"] = namespace.into();
    }
    let instance = json!({
        "apiVersion": SharedInstance::api_version(&()),
        "kind": SharedInstance::kind(&()),
        "metadata": metadata,
        "spec": spec,
    });
    Ok((instance, values.warnings))
}

/// The chart values that have not been converted yet, and the warnings recorded so far.
struct Values {
    tree: Value,
    warnings: Vec<ConversionWarning>,
}

// === impl Values ===

impl Values {
    fn new(tree: Value) -> Result<Self, ValuesError> {
        let tree = if tree.is_null() { json!({}) } else { tree };
        tree.is_object()
            .then_some(())
            .ok_or(ValuesError::NotAMapping)?;
        Ok(Self {
            tree,
            warnings: Vec::new(),
        })
    }

    /// Removes and returns the value at a dotted key. `null` counts as absent, as it does in Helm.
    fn take(&mut self, key: &str) -> Option<Value> {
        let (parents, last) = key.rsplit_once('.').unwrap_or(("", key));
        let mut node = &mut self.tree;
        for part in parents.split('.').filter(|part| !part.is_empty()) {
            node = node.get_mut(part)?;
        }
        let value = node.as_object_mut()?.remove(last)?;
        Some(value).filter(|value| !value.is_null())
    }

    fn text(&mut self, key: &'static str) -> Result<Option<String>, ValuesError> {
        let text = |value: &Value| match value {
            Value::String(text) => Some(text.clone()),
            Value::Number(number) => Some(number.to_string()),
            _ => None,
        };
        let taken = self.parsed(key, "a string", text)?;
        Ok(taken.filter(|text| !text.is_empty()))
    }

    fn flag(&mut self, key: &'static str) -> Result<Option<bool>, ValuesError> {
        self.parsed(key, "true or false", |value| match value {
            Value::String(text) => text.parse().ok(),
            value => value.as_bool(),
        })
    }

    fn number(&mut self, key: &'static str) -> Result<Option<i64>, ValuesError> {
        self.parsed(key, "an integer", |value| match value {
            Value::String(text) => text.parse().ok(),
            value => value.as_i64(),
        })
    }

    fn object(&mut self, key: &'static str) -> Result<Option<Map<String, Value>>, ValuesError> {
        let taken = self.parsed(key, "a mapping", |value| value.as_object().cloned())?;
        Ok(taken.filter(|map| !map.is_empty()))
    }

    fn parsed<T>(
        &mut self,
        key: &'static str,
        expected: &'static str,
        parse: impl Fn(&Value) -> Option<T>,
    ) -> Result<Option<T>, ValuesError> {
        let Some(value) = self.take(key) else {
            return Ok(None);
        };
        parse(&value)
            .map(Some)
            .ok_or_else(|| invalid(key, &value, expected))
    }

    fn warn(&mut self, key: &str, text: impl Into<String>) {
        self.warnings.push(ConversionWarning {
            key: key.to_owned(),
            text: text.into(),
        });
    }

    /// Returns the keys that the conversion did not consume.
    fn leftovers(&self) -> Vec<String> {
        let mut keys = Vec::new();
        collect(&self.tree, String::new(), &mut keys);
        keys
    }
}

fn collect(value: &Value, key: String, keys: &mut Vec<String>) {
    match value.as_object() {
        Some(map) => {
            for (name, value) in map {
                let dot = if key.is_empty() { "" } else { "." };
                collect(value, format!("{key}{dot}{name}"), keys);
            }
        }
        None => keys.push(key),
    }
}

fn invalid(key: &'static str, value: &Value, expected: &'static str) -> ValuesError {
    ValuesError::Invalid {
        key,
        value: value.to_string(),
        expected,
    }
}

#[cfg(test)]
mod tests;
