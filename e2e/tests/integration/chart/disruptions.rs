//! Checks that node drains keep each quorum, and that a broken service does not block them.

use crate::chart::{ALL_WORKLOADS, named, objects, of_kind};

const POLICY: &str = "unhealthyPodEvictionPolicy";

#[test]
#[ignore = "needs Helm"]
fn services_with_a_quorum_have_a_budget_by_default() {
    let objects = objects(&[]);
    for service in ["dapr-placement-server", "dapr-scheduler-server"] {
        let name = format!("{service}-disruption-budget");
        let spec = &named(&objects, "PodDisruptionBudget", &name)["spec"];
        assert_eq!(spec["selector"]["matchLabels"]["app"], service);
        // Kubernetes rounds this up to one of three replicas.
        assert_eq!(spec["maxUnavailable"], "25%");
    }
}

#[test]
#[ignore = "needs Helm"]
fn every_budget_lets_unready_pods_be_evicted() {
    let objects = objects(&[ALL_WORKLOADS]);
    let budgets = of_kind(&objects, "PodDisruptionBudget");
    assert!(budgets.len() >= 6);
    for budget in budgets {
        assert_eq!(budget["spec"][POLICY], "AlwaysAllow", "{budget}");
    }
}

#[test]
#[ignore = "needs Helm"]
fn unready_schedulers_that_hold_their_jobs_in_memory_stay_protected() {
    let objects = objects(&["dapr_scheduler.cluster.inMemoryStorage=true"]);
    let name = "dapr-scheduler-server-disruption-budget";
    let spec = &named(&objects, "PodDisruptionBudget", name)["spec"];
    assert!(spec.is_object() && spec[POLICY].is_null(), "{spec}");
}
