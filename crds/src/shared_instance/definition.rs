//! The `SharedInstance` CRD and its `kubectl get` columns.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceColumnDefinition, CustomResourceDefinition,
};

use super::SharedInstance;
use crate::SchemaError;
use crate::resource;

/// Name, type and JSON path of each `kubectl get` column.
const COLUMNS: [(&str, &str, &str); 8] = [
    ("Strategy", "string", ".spec.strategy"),
    (
        "Ready",
        "string",
        r#".status.conditions[?(@.type=="Ready")].status"#,
    ),
    ("Instances", "integer", ".status.readyInstances"),
    ("Desired", "integer", ".status.desiredInstances"),
    ("Pods", "integer", ".status.boundPods"),
    (
        "Reason",
        "string",
        r#".status.conditions[?(@.type=="Ready")].reason"#,
    ),
    (
        "Conflict",
        "string",
        r#".status.conditions[?(@.type=="Conflict")].status"#,
    ),
    ("Age", "date", ".metadata.creationTimestamp"),
];

pub(crate) fn definition() -> Result<CustomResourceDefinition, SchemaError> {
    let mut definition = resource::definition::<SharedInstance>(&[])?;
    definition.spec.names.short_names = Some(vec!["shared".to_owned()]);
    for version in &mut definition.spec.versions {
        version.additional_printer_columns = Some(COLUMNS.map(column).into());
    }
    Ok(definition)
}

fn column((name, type_, json_path): (&str, &str, &str)) -> CustomResourceColumnDefinition {
    CustomResourceColumnDefinition {
        name: name.to_owned(),
        type_: type_.to_owned(),
        json_path: json_path.to_owned(),
        ..CustomResourceColumnDefinition::default()
    }
}
