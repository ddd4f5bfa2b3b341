//! Checks what happens if an autoscaler or `kubectl scale` changes the number of replicas.

use rstest::rstest;

use crate::chart::{named, objects, of_kind};

#[rstest]
#[case::one_service("dapr_sentry.replicaCount=null", &["dapr-sentry"])]
#[case::zero_is_a_count("dapr_sentry.replicaCount=0", &[])]
#[case::high_availability(
    "global.ha.enabled=true,global.ha.replicaCount=",
    &["dapr-operator", "dapr-sentry", "dapr-sidecar-injector", "dapr-shared-instances"]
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
    assert_eq!(names.collect::<Vec<_>>(), expected);
}

/// Without these flags, each added pod would be the leader of its own sidecars, and the same actor
/// could run twice.
#[test]
#[ignore = "needs Helm"]
fn only_the_first_pod_of_a_single_placement_can_lead() {
    let objects = objects(&[]);
    let placement = named(&objects, "StatefulSet", "dapr-placement-server");
    let args = &placement["spec"]["template"]["spec"]["containers"][0]["args"];
    assert_eq!(args[0], "--id=$(PLACEMENT_ID)");
    assert_eq!(
        args[1],
        "--initial-cluster=dapr-placement-server-0=127.0.0.1:8201"
    );
}
