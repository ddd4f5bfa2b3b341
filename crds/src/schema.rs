//! Converts the JSON schema of a Rust type to the structural schema that a CRD requires.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::JSONSchemaProps;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value, json};

/// An error converting the JSON schema of a type to a CRD schema.
#[derive(Debug, thiserror::Error)]
#[error("failed to generate the CRD schema of {kind}")]
pub struct SchemaError {
    kind: String,
    #[source]
    source: serde_json::Error,
}

/// Returns the schema of a field that accepts any JSON value.
pub(crate) fn any(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"x-kubernetes-preserve-unknown-fields": true})
}

/// Returns the schema of a field that accepts an object with arbitrary fields.
pub(crate) fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

/// Returns the schema of an object whose fields the API server already knows, such as `metadata`.
pub(crate) fn object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object"})
}

/// Returns the schema of an RFC 3339 timestamp.
pub(crate) fn time(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "string", "format": "date-time"})
}

/// Returns the schema of a list of standard status conditions.
pub(crate) fn conditions(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "items": {
            "type": "object",
            "required": ["type", "status", "reason", "message", "lastTransitionTime"],
            "properties": {
                "type": {"type": "string"},
                "status": {"type": "string", "enum": ["True", "False", "Unknown"]},
                "reason": {"type": "string"},
                "message": {"type": "string"},
                "lastTransitionTime": {"type": "string", "format": "date-time"},
                "observedGeneration": {"type": "integer", "format": "int64"},
            },
        },
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
    })
}

/// Returns the structural schema of `K`.
pub(crate) fn structural<K: JsonSchema>(kind: &str) -> Result<JSONSchemaProps, SchemaError> {
    let settings = SchemaSettings::openapi3().with(|settings| {
        settings.inline_subschemas = true;
        settings.transforms.clear();
        settings.meta_schema = None;
    });
    let mut schema = settings
        .into_generator()
        .into_root_schema_for::<K>()
        .to_value();
    restructure(&mut schema);
    if let Some(root) = schema.as_object_mut() {
        describe_root(root);
    }
    serde_json::from_value(schema).map_err(|source| SchemaError {
        kind: kind.to_owned(),
        source,
    })
}

/// Adds `apiVersion`, `kind` and `metadata` to the root schema, and makes all top-level fields
/// optional.
fn describe_root(root: &mut Map<String, Value>) {
    root.remove("required");
    if let Some(properties) = root.get_mut("properties").and_then(Value::as_object_mut) {
        properties.insert("apiVersion".to_owned(), json!({"type": "string"}));
        properties.insert("kind".to_owned(), json!({"type": "string"}));
        properties.insert("metadata".to_owned(), json!({"type": "object"}));
    }
}

/// Recursively rewrites a schema as a Kubernetes structural schema. A property that has the same
/// name as a schema keyword is still treated as a property.
fn restructure(schema: &mut Value) {
    let Some(object) = schema.as_object_mut() else {
        return;
    };
    drop_null(object);
    join_constants(object);
    rewrite_keywords(object);
    for (_, property) in object
        .get_mut("properties")
        .and_then(Value::as_object_mut)
        .into_iter()
        .flatten()
    {
        restructure(property);
    }
    for keyword in ["items", "additionalProperties"] {
        if let Some(inner) = object.get_mut(keyword) {
            restructure(inner);
        }
    }
}

/// Removes the `null` alternative from the schema of an `Option`. A CRD represents an `Option` as
/// an optional field instead. The API server prunes `null` values where possible.
fn drop_null(object: &mut Map<String, Value>) {
    if let Some(types) = object.get("type").and_then(Value::as_array) {
        let named: Vec<Value> = types
            .iter()
            .filter(|name| **name != "null")
            .cloned()
            .collect();
        if let [name] = named.as_slice() {
            object.insert("type".to_owned(), name.clone());
        }
    }
    if let Some(Value::Array(choices)) = object.remove("anyOf") {
        let chosen = choices.into_iter().find(|choice| choice["type"] != "null");
        for (key, value) in chosen
            .as_ref()
            .and_then(Value::as_object)
            .into_iter()
            .flatten()
        {
            object.entry(key).or_insert_with(|| value.clone());
        }
    }
}

/// Replaces a `oneOf` of string constants with a single `enum` of strings. Such a `oneOf` is
/// generated for a Rust enum whose unit variants have doc comments.
fn join_constants(object: &mut Map<String, Value>) {
    let Some(Value::Array(variants)) = object.remove("oneOf") else {
        return;
    };
    let values: Vec<Value> = variants
        .iter()
        .map(|variant| variant["const"].clone())
        .collect();
    object.insert("type".to_owned(), json!("string"));
    object.insert("enum".to_owned(), Value::Array(values));
}

/// Removes the schema keywords that the API server does not need. Also removes default values,
/// unless they were set explicitly with `x-default`.
fn rewrite_keywords(object: &mut Map<String, Value>) {
    for keyword in ["title", "default", "nullable"] {
        object.remove(keyword);
    }
    if object.get("format").is_some_and(|format| format == "int64") {
        object.remove("format");
    }
    if let Some(value) = object.remove("x-default") {
        object.insert("default".to_owned(), value);
    }
}
