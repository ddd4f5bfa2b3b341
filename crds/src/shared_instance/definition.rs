//! The `SharedInstance` CRD and its `kubectl get` columns.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, CustomResourceSubresourceScale,
};

use super::SharedInstance;
use crate::SchemaError;
use crate::resource;

/// Name, type and JSON path of each `kubectl get` column.
const COLUMNS: [(&str, &str, &str); 9] = [
    ("Strategy", "string", ".spec.strategy"),
    (
        "Ready",
        "string",
        r#".status.conditions[?(@.type=="Ready")].status"#,
    ),
    ("Replicas", "integer", ".status.readyInstances"),
    ("Desired", "integer", ".status.desiredInstances"),
    ("Pods", "integer", ".status.boundPods"),
    (
        "Reason",
        "string",
        r#".status.conditions[?(@.type=="Ready")].reason"#,
    ),
    (
        "App",
        "string",
        r#".status.conditions[?(@.type=="AppReady")].reason"#,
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
    for version in &mut definition.spec.versions {
        version.subresources.get_or_insert_default().scale = Some(scale());
    }
    Ok(definition)
}

/// Returns the subresource that `kubectl scale` and autoscalers use. It reports the desired pods,
/// because an autoscaler would take a count of ready pods for a reason to scale down.
fn scale() -> CustomResourceSubresourceScale {
    CustomResourceSubresourceScale {
        spec_replicas_path: ".spec.replicas".to_owned(),
        status_replicas_path: ".status.desiredInstances".to_owned(),
        label_selector_path: Some(".status.selector".to_owned()),
    }
}
