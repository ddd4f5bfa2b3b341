//! Checks what happens if an autoscaler or `kubectl scale` changes the number of replicas.

use std::fs;

use rstest::rstest;
use serde_json::json;
use trilby_test_process::output;
use trilby_test_tools::ApiServer;

use crate::chart::{named, objects, of_kind, workspace};

#[rstest]
#[case::one_service("dapr_sentry.replicaCount=null", &["dapr-sentry"])]
#[case::zero_is_a_count("dapr_sentry.replicaCount=0", &[])]
#[case::high_availability(
    "global.ha.enabled=true,global.ha.replicaCount=",
    &["dapr-operator", "dapr-sentry", "dapr-shared-instances", "dapr-sidecar-injector"]
)]
#[ignore = "needs Helm"]
fn a_missing_count_leaves_the_replicas_to_an_autoscaler(
    #[case] values: &str,
    #[case] expected: &[&str],
) {
    let objects = objects(&[values]);
    let mut deployments = of_kind(&objects, "Deployment");
    deployments.retain(|deployment| deployment["spec"].get("replicas").is_none());
    let names = deployments.iter();
    let names = names.map(|deployment| deployment["metadata"]["name"].as_str().unwrap());
    let mut names: Vec<_> = names.collect();
    names.sort_unstable();
    assert_eq!(names, expected);
}

/// Without these flags, each added pod would be the leader of its own sidecars, and the same actor
/// could run twice.
#[test]
#[ignore = "needs Helm"]
fn only_the_first_pod_of_a_single_placement_can_lead() {
    let objects = objects(&["dapr_placement.replicaCount=1"]);
    let placement = named(&objects, "StatefulSet", "dapr-placement-server");
    let args = &placement["spec"]["template"]["spec"]["containers"][0]["args"];
    assert_eq!(args[0], "--id=$(PLACEMENT_ID)");
    assert_eq!(
        args[1],
        "--initial-cluster=dapr-placement-server-0=127.0.0.1:8201"
    );
}

#[test]
#[ignore = "needs an API server"]
fn replicas_of_an_instance_have_no_default_and_allow_a_change_of_strategy() {
    let folder = tempfile::tempdir().unwrap();
    let api = ApiServer::start(&workspace(), folder.path()).unwrap();
    let crd = fs::read_to_string(workspace().join("charts/dapr/crds/sharedinstances.yaml"));
    api.apply("CRD", &crd.unwrap()).unwrap();
    api.await_crds().unwrap();
    let kubectl = |line: &str| output(api.kubectl().args(line.split(' ')));
    let create = |spec| {
        let instance = json!({
            "apiVersion": "trilby.dev/v1alpha1", "kind": "SharedInstance",
            "metadata": {"name": "shop"}, "spec": spec,
        });
        api.create("instance", &instance.to_string())
    };
    let is_refused = |error: anyhow::Error| format!("{error:#}").contains("cannot be scaled");

    assert!(create(json!({"strategy": "DaemonSet", "replicas": 2})).is_err_and(is_refused));
    create(json!({})).unwrap();
    let replicas = kubectl("get sharedinstances shop --output=jsonpath={.spec.replicas}");
    assert_eq!(replicas.unwrap(), "");
    kubectl("scale sharedinstances shop --replicas=2").unwrap();
    kubectl(r#"patch sharedinstances shop --type=merge --patch={"spec":{"strategy":"DaemonSet"}}"#)
        .unwrap();
    assert!(kubectl("scale sharedinstances shop --replicas=3").is_err_and(is_refused));
}
