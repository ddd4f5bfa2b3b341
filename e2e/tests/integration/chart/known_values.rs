//! Generates the chart's list of known values from its schema, because templates cannot read the
//! schema.

use std::fs;

use serde_json::{Map, Value, json};
use trilby_config::yaml;

use crate::chart::workspace;

const HEAD: &str = "\
# Generated from values.schema.json and values.yaml by e2e/tests/integration/chart/known_values.rs. Do not edit.
# Lists the values that have an effect, each as [type, fallback for null]. Templates cannot read
# those two files. `trilby check` reads this file as YAML.
# {{ define \"trilby.knownValues\" }}
";

/// Start of the schema's description of a value that has no effect.
const IGNORED: &str = "Accepted for compatibility";

/// The schema's definitions of integers for which null does not mean the default.
const NULLABLE: [&str; 3] = ["optionalId", "nonRootId", "replicas"];

/// Checks that `_known_values.yaml` matches the schema. Set `UPDATE_EXPECT=1` to regenerate the
/// file.
#[test]
fn list_of_known_values_is_up_to_date() {
    let chart = workspace().join("charts/dapr");
    let text = |file| fs::read_to_string(chart.join(file)).unwrap();
    let schema: Value = serde_json::from_str(&text("values.schema.json")).unwrap();
    let defaults: Value = yaml::from_str(&text("values.yaml")).unwrap();
    let expected = shape(&schema, &schema, &defaults);
    let file = "templates/_known_values.yaml";
    let is_current = || yaml::from_str::<Value>(&text(file)).unwrap() == expected;
    if std::env::var_os("UPDATE_EXPECT").is_some() && !is_current() {
        let generated = format!("{HEAD}{}# {{{{ end }}}}\n", lines(&expected, ""));
        fs::write(chart.join(file), generated).unwrap();
    }
    assert!(
        is_current(),
        "{file} is stale; run this test with UPDATE_EXPECT=1"
    );
}

/// Returns the definition that `schema` refers to, or else `schema` itself.
pub(crate) fn resolved<'a>(root: &'a Value, schema: &'a Value) -> &'a Value {
    schema["$ref"].as_str().map_or(schema, |name| {
        root.pointer(name.trim_start_matches('#')).unwrap()
    })
}

/// Returns the keys of a section, or `None` if `schema` describes a single value or a map with
/// arbitrary keys.
pub(crate) fn section(schema: &Value) -> Option<&Map<String, Value>> {
    if schema["additionalProperties"].is_null() {
        schema["properties"].as_object()
    } else {
        None
    }
}

/// Returns a map for a section, and `[type, fallback for null]` for a single value.
fn shape(root: &Value, schema: &Value, default: &Value) -> Value {
    if let Some(keys) = section(resolved(root, schema)) {
        let keys = keys.iter().filter(|(_, key)| {
            let description = resolved(root, key)["description"].as_str();
            !description.is_some_and(|text| text.starts_with(IGNORED))
        });
        let shapes = keys.map(|(name, key)| (name.clone(), shape(root, key, &default[name])));
        return Value::Object(shapes.collect());
    }
    let is = |name: &str| schema["$ref"] == format!("#/definitions/{name}");
    match resolved(root, schema)["type"][0].as_str() {
        _ if is("boolean") => json!(["boolean", default]),
        // A user or group ID that is null is left for the platform to assign.
        // A replica count that is null is left to an autoscaler.
        _ if NULLABLE.into_iter().any(is) => json!(["integer", null]),
        _ if is("optionalObjectList") => json!(["array", null]),
        Some("array") => json!(["array", []]),
        Some(name @ ("integer" | "object")) => json!([name, default]),
        _ => json!(["other", default]),
    }
}

/// Formats a section as YAML, with one value per line. Double braces are escaped, because Helm
/// reads the text as a template.
fn lines(section: &Value, indent: &str) -> String {
    let entries = section.as_object().into_iter().flatten();
    let entries = entries.map(|(name, value)| {
        if value.is_object() {
            format!("{indent}{name}:\n{}", lines(value, &format!("{indent}  ")))
        } else {
            let escaped = value.to_string().replace("{{", "{\\u007b");
            format!("{indent}{name}: {escaped}\n")
        }
    });
    entries.collect()
}
