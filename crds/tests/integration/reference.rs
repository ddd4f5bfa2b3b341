//! Generates `docs/reference/crds.md` from the schemas of Trilby's own CRDs.

use expect_test::expect_file;
use serde_json::Value;

const INTRODUCTION: &str = "\
<!-- Generated from crds/src by `cargo xtask generate`. Do not edit. -->
<!-- markdownlint-disable line-length -->

# Custom resources

This page lists the fields of Trilby's own resources. `kubectl explain` shows the same descriptions.
Components and Dapr's other resources have [Dapr's fields](https://docs.dapr.io/reference/resource-specs/),
and a [status](events.md#conditions-of-dapr-resources).
";
const HEADER: &str = "| Field | Type | Description |\n|---|---|---|\n";

#[test]
fn list_of_fields_is_up_to_date() {
    let definitions = trilby_crds::definitions(trilby_crds::CONVERSION_NAMESPACE).unwrap();
    let own = definitions
        .iter()
        .filter(|crd| crd.spec.group == "trilby.dev");
    let sections: String = own
        .map(|crd| section(&serde_json::to_value(&crd.spec).unwrap()))
        .collect();
    expect_file!["../../../docs/reference/crds.md"].assert_eq(&[INTRODUCTION, &sections].concat());
}

fn section(crd: &Value) -> String {
    let version = &crd["versions"][0];
    let schema = &version["schema"]["openAPIV3Schema"];
    format!(
        "\n## {}\n\n{}\n\nAPI version: `trilby.dev/{}`. Scope: {}.\n\n{HEADER}{}",
        text(&crd["names"]["kind"]),
        text(&schema["description"]),
        text(&version["name"]),
        text(&crd["scope"]),
        rows("", schema).concat()
    )
}

/// Returns a row for each nested field. Kubernetes' own types have no descriptions, and get no rows.
fn rows(prefix: &str, schema: &Value) -> Vec<String> {
    let mut rows = Vec::new();
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let description = text(&field["description"]);
        if description.is_empty() {
            continue;
        }
        let mut required = schema["required"].as_array().into_iter().flatten();
        let mark = if required.any(|field| field == name) {
            ", required"
        } else {
            ""
        };
        let kind = type_of(field);
        rows.push(format!(
            "| `{prefix}{name}` | {kind}{mark} | {description} |\n"
        ));
        rows.extend(self::rows(&format!("{prefix}{name}."), field));
        rows.extend(self::rows(&format!("{prefix}{name}[]."), &field["items"]));
    }
    rows
}

fn type_of(field: &Value) -> String {
    let Some(choices) = field["enum"].as_array() else {
        return field["type"].as_str().unwrap_or("any").to_owned();
    };
    let choices = choices.iter().filter_map(Value::as_str);
    let choices: Vec<_> = choices.map(|choice| format!("`{choice}`")).collect();
    choices.join(" or ")
}

fn text(value: &Value) -> String {
    let words: Vec<_> = value
        .as_str()
        .unwrap_or_default()
        .split_whitespace()
        .collect();
    words.join(" ")
}
