//! Tests when a shared instance without ready pods is reported.

use rstest::rstest;
use trilby_diagnostics::Reason::{self, InstancesNotReady, NoInstances};

use crate::cluster::Cluster;
use crate::{SHARED, condition};

const ONE_MINUTE_AGO: &str = "2026-05-31T23:59:00Z";
const TWO_MINUTES_AGO: &str = "2026-05-31T23:58:00Z";

fn with_unready_instance(reason: Reason, since: &str, bound_pods: u32) -> Cluster {
    let mut patch = condition("Ready", "False", reason.name());
    patch["status"]["conditions"][0]["lastTransitionTime"] = since.into();
    patch["status"]["boundPods"] = bound_pods.into();
    let mut cluster = Cluster::healthy();
    cluster.patch(SHARED, &patch);
    cluster
}

#[rstest]
fn instance_gets_time_to_start(#[values(InstancesNotReady, NoInstances)] reason: Reason) {
    let cluster = with_unready_instance(reason, ONE_MINUTE_AGO, 1);
    assert_eq!(cluster.report().findings, []);
}

#[test]
fn instance_without_replicas_is_reported_if_pods_are_bound() {
    let cluster = with_unready_instance(NoInstances, TWO_MINUTES_AGO, 1);
    let [finding]: [_; 1] = cluster.report().findings.try_into().unwrap();
    assert_eq!(finding.reason, InstancesNotReady);
    assert!(finding.remedy.contains("`spec.replicas`"), "{finding:?}");
}

#[test]
fn instance_may_be_scaled_to_zero_with_its_app() {
    let cluster = with_unready_instance(NoInstances, TWO_MINUTES_AGO, 0);
    assert_eq!(cluster.report().findings, []);
}

#[test]
fn each_limit_of_an_instance_is_reported() {
    let mut patch = condition("Limited", "True", Reason::CapacityLimited.name());
    patch["status"]["conditions"][0]["message"] = "set maxConns\nset spec.replicas".into();
    let mut cluster = Cluster::healthy();
    cluster.patch(SHARED, &patch);
    let findings = cluster.report().findings;
    let messages: Vec<_> = findings.iter().map(|finding| &*finding.message).collect();
    assert_eq!(messages, ["set maxConns", "set spec.replicas"]);
}
