//! Checks that the control plane can run in a namespace with a `ResourceQuota`.

use serde_json::json;

use crate::chart::{ALL_WORKLOADS, named, objects};

const SERVICES: [&str; 8] = [
    "dapr_operator",
    "dapr_placement",
    "dapr_rollouts",
    "dapr_scheduler",
    "dapr_scheduler.backups",
    "dapr_sentry",
    "dapr_shared",
    "dapr_sidecar_injector",
];

/// A quota rejects a pod if any of its containers lacks resources. This includes hook Jobs.
#[test]
#[ignore = "needs Helm"]
fn every_container_gets_resources_from_the_values() {
    let limits = SERVICES.map(|service| format!("{service}.resources.limits.memory=1Gi"));
    let objects = objects(&[ALL_WORKLOADS, &limits.join(",")]);
    let pods = objects
        .iter()
        .map(|object| &object["spec"]["template"]["spec"]);
    let lists = pods.flat_map(|pod| [&pod["initContainers"], &pod["containers"]]);
    let containers: Vec<_> = lists.filter_map(|list| list.as_array()).flatten().collect();
    assert!(containers.len() >= SERVICES.len());
    for container in containers {
        let limit = &container["resources"]["limits"]["memory"];
        assert_eq!(limit, "1Gi", "{}", container["name"]);
    }
}

#[test]
#[ignore = "needs Helm"]
fn the_quota_for_system_priority_classes_covers_the_class_of_each_service() {
    let objects = objects(&[
        "dapr_sentry.priorityClassName=system-node-critical",
        "dapr_scheduler.priorityClassName=system-cluster-critical",
        "dapr_operator.priorityClassName=other",
    ]);
    let quota = named(&objects, "ResourceQuota", "system-critical-quota");
    let classes = &quota["spec"]["scopeSelector"]["matchExpressions"][0]["values"];
    let expected = json!(["system-cluster-critical", "system-node-critical"]);
    assert_eq!(*classes, expected);
}
