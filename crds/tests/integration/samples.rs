//! Tests that `config/samples` has a sample of each kind, and that the Rust types preserve every
//! field of each sample.

use std::fs;
use std::path::Path;

use kube_core::Resource;
use rstest::rstest;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use trilby_crds::{
    component::Component, configuration::Configuration, http_endpoint::HttpEndpoint,
    mcp_server::McpServer, resiliency::Resiliency, shared_instance::SharedInstance,
    subscription::Subscription, workflow_access_policy::WorkflowAccessPolicy,
};

fn sample<K: Resource<DynamicType = ()>>() -> Value {
    let file = format!("../config/samples/{}.yaml", K::kind(&()).to_lowercase());
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    serde_yaml::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

#[rstest]
#[case(assert_round_trip::<Component>)]
#[case(assert_round_trip::<Configuration>)]
#[case(assert_round_trip::<HttpEndpoint>)]
#[case(assert_round_trip::<McpServer>)]
#[case(assert_round_trip::<Resiliency>)]
#[case(assert_round_trip::<SharedInstance>)]
#[case(assert_round_trip::<Subscription>)]
#[case(assert_round_trip::<WorkflowAccessPolicy>)]
fn samples_round_trip_through_types(#[case] check: fn()) {
    check();
}

fn assert_round_trip<K: Resource<DynamicType = ()> + Serialize + DeserializeOwned>() {
    let mut original = sample::<K>();
    assert_eq!(original["apiVersion"], json!(K::api_version(&())));
    assert_eq!(original["kind"], json!(K::kind(&())));
    let typed: K = serde_json::from_value(original.clone()).unwrap();
    let fields = original.as_object_mut().unwrap();
    fields.remove("apiVersion");
    fields.remove("kind");
    assert_eq!(serde_json::to_value(typed).unwrap(), original);
}

#[rstest]
#[case(json!({"metadata": {"name": "c"}, "spec": {"type": "x", "version": "v1", "metadata": null}}))]
#[case(json!({"spec": {"metadata": [{"name": "a", "value": {"b": [1, 2.5, null]}}]}, "scopes": null}))]
#[case(json!({}))]
fn deserializes_unvalidated_objects(#[case] object: Value) {
    serde_json::from_value::<Component>(object).unwrap();
}
