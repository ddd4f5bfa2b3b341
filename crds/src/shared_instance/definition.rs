//! The `SharedInstance` CRD and its `kubectl get` columns.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;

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
    resource::set_columns(&mut definition, &COLUMNS);
    Ok(definition)
}
