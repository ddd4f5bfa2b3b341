//! A `PodDisruptionBudget`.
//!
//! Kubernetes ignores budgets during a rolling update, which follows only the workload's own
//! `maxUnavailable`. A workload whose strategy removes more pods than its budget ever allows does
//! so in each of its own deployments. It therefore restarts when it has the whole budget to itself.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube_core::{Selector, SelectorExt};
use serde::Deserialize;
use serde_json::Value;

use super::ObservedWorkload;
use crate::json::count;

#[derive(Debug, PartialEq)]
pub(crate) struct Budget {
    selector: Selector,
    /// Number of disruptions that are allowed now.
    allowed: u32,
    /// Number of disruptions that are allowed if all pods are ready. `None` until Kubernetes has
    /// counted the pods.
    capacity: Option<u32>,
}

impl Budget {
    pub(super) fn read(budget: &Value) -> Option<Self> {
        let selector = LabelSelector::deserialize(&budget["spec"]["selector"]).ok()?;
        let status = &budget["status"];
        let expected = count(&status["expectedPods"]);
        let required = count(&status["desiredHealthy"]);
        Some(Self {
            selector: selector.try_into().ok()?,
            allowed: count(&status["disruptionsAllowed"]),
            capacity: (expected > 0).then(|| expected.saturating_sub(required)),
        })
    }

    /// Returns true if a restart of the workload removes pods that the budget protects.
    pub(crate) fn covers(&self, workload: &ObservedWorkload) -> bool {
        workload.max_unavailable > 0 && self.selector.matches(&workload.labels)
    }

    pub(crate) fn forbids_disruptions(&self) -> bool {
        self.capacity == Some(0)
    }

    /// Returns true if these workloads may restart at the same time.
    pub(crate) fn allows<'a>(
        &self,
        workloads: impl IntoIterator<Item = &'a ObservedWorkload>,
    ) -> bool {
        let whole = self.capacity.unwrap_or_default().max(1);
        let covered = workloads
            .into_iter()
            .filter(|workload| self.covers(workload));
        let disruptions = covered.map(|workload| u64::from(workload.max_unavailable.min(whole)));
        disruptions.sum::<u64>() <= self.allowed.into()
    }
}
