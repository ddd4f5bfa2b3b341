//! Checks that values and resources written for Dapr's chart also work with Trilby's chart.

use std::{collections::BTreeSet, fs, path::Path};

use serde_json::{Map, Value};
use trilby_test_tools::DaprRelease;

use crate::chart::{
    known_values::{resolved, section},
    render,
    renderings::templates,
    workspace,
};

const SUBCHARTS: [&str; 7] = [
    "dapr_rbac",
    "dapr_operator",
    "dapr_placement",
    "dapr_scheduler",
    "dapr_sentry",
    "dapr_sidecar_injector",
    "dapr_config",
];

fn yaml(file: &Path) -> Value {
    trilby_config::yaml::from_str(&fs::read_to_string(file).unwrap()).unwrap()
}

#[test]
#[ignore = "needs Helm"]
fn renders_with_all_default_values_of_dapr_chart_except_its_images() {
    let dapr_chart = DaprRelease::Baseline.module(&workspace()).unwrap().chart();
    let folder = tempfile::tempdir().unwrap();
    let mut all = Map::new();
    for name in SUBCHARTS {
        let values = yaml(&dapr_chart.join("charts").join(name).join("values.yaml"));
        all.insert(name.to_owned(), values);
    }
    let subchart_values = folder.path().join("values.yaml");
    fs::write(&subchart_values, Value::Object(all).to_string()).unwrap();
    let parent_values = dapr_chart.join("values.yaml");
    let args = [
        "--values",
        subchart_values.to_str().unwrap(),
        "--values",
        parent_values.to_str().unwrap(),
    ];
    let error = format!("{:#}", render(&args).unwrap_err());
    assert!(error.contains(": global.registry, global.tag."), "{error}");
    let mirror = "global.registry=registry.example,global.tag=1.18.12-trilby.1";
    let rendered = render(&[&args[..], &["--set", mirror]].concat()).unwrap();
    assert!(rendered.contains("dapr-scheduler-server"));
}

/// Checks that Trilby's values schema describes every value that Dapr's chart reads. The test scans
/// Dapr's templates, because values without a default do not appear in any values file.
#[test]
#[ignore = "needs Helm"]
fn schema_knows_every_value_that_dapr_chart_reads() {
    let dapr_chart = DaprRelease::Baseline.module(&workspace()).unwrap().chart();
    let text = fs::read_to_string(workspace().join("charts/dapr/values.schema.json")).unwrap();
    let schema: Value = serde_json::from_str(&text).unwrap();
    let mut unknown = BTreeSet::new();
    for name in SUBCHARTS {
        for path in read_values(&dapr_chart.join("charts").join(name)) {
            let parts: Vec<&str> = path.split('.').collect();
            let from_root = match parts.split_first() {
                Some((&"global", _)) => parts.clone(),
                _ => [vec![name], parts.clone()].concat(),
            };
            if !schema_knows(&schema, &schema, &from_root) {
                unknown.insert(from_root.join("."));
            }
        }
    }
    assert!(unknown.is_empty(), "unknown: {unknown:#?}");
}

/// Returns the `.Values` paths that the templates under `folder` use.
fn read_values(folder: &Path) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for file in templates(folder) {
        let text = fs::read_to_string(file).unwrap();
        for rest in text.split(".Values.").skip(1) {
            let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '_');
            let path = &rest[..end.unwrap_or(rest.len())];
            found.insert(path.trim_end_matches('.').to_owned());
        }
    }
    assert!(!found.is_empty(), "{} reads no values", folder.display());
    found
}

/// Returns true if the schema describes the value at `path`.
fn schema_knows(root: &Value, schema: &Value, path: &[&str]) -> bool {
    let (Some((first, rest)), Some(keys)) = (path.split_first(), section(resolved(root, schema)))
    else {
        return true;
    };
    let is_debug_setting = *first == "debug" && keys.contains_key("debug");
    is_debug_setting
        || keys
            .get(*first)
            .is_some_and(|key| schema_knows(root, key, rest))
}

/// Returns the fields in which Trilby's schema is incompatible with Dapr's. A field is incompatible
/// in three cases: Trilby lacks it, Trilby defines it differently, or Trilby requires it while Dapr
/// does not.
fn differences(dapr: &Value, trilby: &Value, path: &str) -> Vec<String> {
    let mut found = Vec::new();
    for key in [
        "type",
        "format",
        "enum",
        "x-kubernetes-preserve-unknown-fields",
    ] {
        if dapr[key] != trilby[key] {
            found.push(format!("{path}: {key}"));
        }
    }
    for (name, child) in dapr["properties"].as_object().into_iter().flatten() {
        let own = &trilby["properties"][name];
        let path = format!("{path}.{name}");
        if own.is_null() {
            found.push(path);
        } else {
            found.extend(differences(child, own, &path));
        }
    }
    for key in ["items", "additionalProperties"] {
        if dapr[key].is_object() {
            found.extend(differences(
                &dapr[key],
                &trilby[key],
                &format!("{path}.{key}"),
            ));
        }
    }
    let required = dapr["required"].as_array().cloned().unwrap_or_default();
    let more = trilby["required"].as_array().into_iter().flatten();
    let more = more.filter(|name| !required.contains(name));
    found.extend(more.map(|name| format!("{path}: {name} is required")));
    found
}

fn crds(chart: &Path) -> Vec<Value> {
    let files = fs::read_dir(chart.join("crds")).unwrap();
    files.map(|file| yaml(&file.unwrap().path())).collect()
}

/// Checks that Trilby's CRDs accept every field that Dapr's CRDs accept.
#[test]
#[ignore = "needs Helm"]
fn crds_have_every_field_of_dapr_crds() {
    let module = DaprRelease::Baseline.module(&workspace()).unwrap();
    let trilby = crds(&workspace().join("charts/dapr"));
    let dapr = crds(&module.chart());
    assert_eq!(dapr.len(), 7);
    for kind in dapr {
        let name = &kind["metadata"]["name"];
        let own = trilby.iter().find(|crd| &crd["metadata"]["name"] == name);
        let own = &own.unwrap()["spec"]["versions"];
        for version in kind["spec"]["versions"].as_array().unwrap() {
            let own = own.as_array().unwrap().iter();
            let mut same = own.filter(|own| own["name"] == version["name"]);
            let dapr = &version["schema"];
            let trilby = &same.next().unwrap()["schema"];
            let schema = "openAPIV3Schema";
            let differences = differences(&dapr[schema], &trilby[schema], &name.to_string());
            assert!(differences.is_empty(), "{differences:#?}");
        }
    }
}
