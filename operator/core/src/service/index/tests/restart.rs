//! Tests of an operator that finds the Services of its predecessor.

use super::*;

/// Returns the Service of the Deployment `web` as the API server stores it after the operator has
/// applied it. The API server has added defaults, and a cloud provider an annotation.
fn stored() -> Value {
    let mut service = json!(desired_for(&json!({"dapr.io/enable-metrics": "false"})));
    let port = json!({".": {}, "f:appProtocol": {}, "f:name": {}, "f:port": {}, "f:protocol": {},
        "f:targetPort": {}});
    let ports = service["spec"]["ports"].as_array().unwrap().iter();
    let key = |port: &Value| format!(r#"k:{{"port":{},"protocol":"TCP"}}"#, port["port"]);
    let ports: Value = ports.map(|each| (key(each), port.clone())).collect();
    let fields = json!({
        "f:metadata": {
            "f:annotations": {"f:dapr.io/app-id": {}},
            "f:labels": {"f:dapr.io/enabled": {}},
            "f:ownerReferences": {r#"k:{"uid":"web"}"#: {}},
        },
        "f:spec": {"f:clusterIP": {}, "f:ports": ports, "f:selector": {}},
    });
    let entry = json!({"manager": "dapr-operator", "operation": "Apply", "fieldsV1": fields});
    let metadata = json!({"resourceVersion": "7", "uid": "u", "managedFields": [entry],
        "annotations": {"cloud.google.com/neg": "{}"}});
    merge(
        &mut service,
        &json!({"metadata": metadata, "spec": {"type": "ClusterIP"}}),
    );
    service
}

#[rstest]
#[case::unchanged(|_: &mut Value| (), true)]
#[case::other_selector(|service: &mut Value| service["spec"]["selector"]["b"] = "c".into(), false)]
#[case::other_port(|service: &mut Value| service["spec"]["ports"][0]["port"] = 81.into(), false)]
#[case::outdated_annotation(|service: &mut Value| {
    let fields = &mut service["metadata"]["managedFields"][0]["fieldsV1"];
    fields["f:metadata"]["f:annotations"]["f:cloud.google.com/neg"] = json!({});
}, false)]
#[case::also_managed_by_dapr(|service: &mut Value| {
    let entries = service["metadata"]["managedFields"].as_array_mut().unwrap();
    entries.push(json!({"manager": "operator", "operation": "Update"}));
}, false)]
fn rewrites_only_a_service_that_differs(#[case] change: fn(&mut Value), #[case] is_kept: bool) {
    let mut service = stored();
    change(&mut service);
    let mut index = empty();
    index.apply_workload(annotated(
        "web",
        &json!({"dapr.io/enable-metrics": "false"}),
    ));
    index.apply_service(serde_json::from_value(service).unwrap());
    assert_eq!(index.plan(&checkout()) == ServicePlan::Keep, is_kept);
}
