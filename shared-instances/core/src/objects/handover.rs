//! Moves an app between sidecars and a shared instance without failing calls.
//!
//! Sidecars and an instance with the same app ID can run side by side. They share actors, messages and
//! jobs as the replicas of an app always do. Only service invocation needs care, because the Service
//! `<app-id>-dapr` cannot select both. That Service always exists, and selects the side that has more
//! ready pods of the app.
//!
//! ```text
//! to an instance   instance is ready         half of the pods are bound
//!                    | bound pods get ready    | `<app-id>-dapr` selects the instance
//!
//! to sidecars      half of the pods have a sidecar   last bound pod terminates
//!                    | `<app-id>-dapr` selects them    | the operator gets `<app-id>-dapr`
//!                                                      | the instance's pods terminate
//! ```
//!
//! While the instance's pods terminate, their proxies pass late callers on to the sidecars
//! (`trilby_proxy::handover`).

use std::collections::BTreeMap;

use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};
use trilby_crds::shared_instance::Strategy;
use trilby_model::{
    APP_ID,
    service::{self, WorkloadSpec},
    shared::{INSTANCE, SIDECAR_INJECTED},
};

use super::metadata::labels;
use crate::app::App;
use crate::kind::ObjectKind;
use crate::plan::Plan;

/// How long a `SharedInstance` is kept after its app has switched to sidecars. Its terminating pods
/// need its Role and its `NetworkPolicy` for that long.
pub(crate) const TERMINATION_TIME: SignedDuration = SignedDuration::from_secs(60);

/// A JSON merge patch for a Service.
#[derive(Clone, Debug, PartialEq)]
pub struct ServicePatch {
    /// Name of the Service to patch.
    pub name: String,
    /// The patch body. It includes the Service's UID, so the patch cannot change a different
    /// Service that has the same name.
    pub patch: Value,
}

// === impl Plan ===

impl Plan {
    /// Returns true if an app that moves to this instance must still get its calls through sidecars.
    /// If some workloads fall back to sidecars, both sides stay, and a side without an app gets no calls.
    pub(crate) fn keeps_calls_on_sidecars(&self) -> bool {
        let ready = self.sidecars.unwrap_or_default().ready;
        let bound = self.inputs.endpoints;
        let prefers_sidecars = match self.fallback_has_port {
            Some(true) if !self.has_app() => true,
            Some(false) if bound > 0 => false,
            _ => self.app_port().is_some() && ready > bound,
        };
        let has_sidecars = self.sidecars.is_none() || ready > 0;
        (has_sidecars && !self.has_ready_pod()) || prefers_sidecars
    }

    /// Returns true if `<app-id>-dapr` must keep listing sidecars that begin to terminate. The last
    /// sidecar can do so before the selector changes, and DNS would cache the empty result.
    pub(super) fn lists_terminating_sidecars(&self) -> bool {
        let sidecars = self.sidecars.unwrap_or_default();
        self.keeps_calls_on_sidecars() && sidecars.ready > 0 && sidecars.ready == sidecars.all
    }

    /// Returns true if the instance is a Deployment whose only pod could be evicted, or has been. That
    /// pod serves until its replacement is ready, so `<app-id>-dapr` must keep listing it. The Service
    /// must do so before the eviction, because DNS would cache an empty result.
    pub(super) fn has_no_spare_replica(&self) -> bool {
        let (Some(pods), Some(counts)) = (self.replicas, self.inputs.counts) else {
            return false;
        };
        // The Deployment counts the additional pod of an update before that pod has an address.
        let is_alone = pods.all == 1 && counts.ready == 1 && counts.current == 1;
        self.strategy() == Strategy::Deployment && (is_alone || pods.ready == 0)
    }

    /// Returns the labels of the app's pods that have a sidecar.
    pub(super) fn sidecar_labels(&self) -> BTreeMap<String, String> {
        let labels = [(APP_ID, self.names.app_id()), (SIDECAR_INJECTED, "true")];
        labels
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into()
    }

    fn has_ready_pod(&self) -> bool {
        self.inputs.counts.is_some_and(|counts| counts.ready > 0)
    }
}

/// Returns the patch of `<app-id>-dapr` for an app that moves to sidecars. Returns `None` if the
/// instance no longer has that Service.
pub(crate) fn hand_over(app: &App<'_>, plan: &Plan) -> Option<ServicePatch> {
    let name = plan.names.dapr_service();
    let service = app.registry.object(app.name, ObjectKind::Service, &name)?;
    if service.owner.as_deref() != Some(plan.uid()) {
        return None;
    }
    let is_idle = plan.inputs.idle_since.is_some() && app.has_switched_to_sidecars();
    let sidecars = plan.sidecars.unwrap_or_default().ready;
    let (selected, lists_terminating_pods) = if is_idle || sidecars >= plan.inputs.endpoints.max(1)
    {
        (plan.sidecar_labels(), false)
    } else {
        (labels(plan), plan.has_no_spare_replica())
    };
    let mut selector = json!({INSTANCE: null, APP_ID: null, SIDECAR_INJECTED: null});
    for (key, value) in selected {
        selector[key] = value.into();
    }
    let mut patch = json!({
        "metadata": {"uid": service.uid},
        "spec": {"selector": selector, "publishNotReadyAddresses": lists_terminating_pods.then_some(true)},
    });
    if is_idle {
        release(app, plan, &mut patch);
    }
    Some(ServicePatch { name, patch })
}

/// Extends `patch`, so that it hands the Service over to the operator.
///
/// The patch removes the instance's label and port. The operator then adopts the Service. A Service
/// that is not adopted is garbage-collected with the `SharedInstance`.
fn release(app: &App<'_>, plan: &Plan, patch: &mut Value) {
    let mut owner = plan.owner().reference;
    owner.controller = None;
    owner.block_owner_deletion = None;
    let settings = app.sidecars.first().map(|workload| &workload.settings);
    let spec = WorkloadSpec {
        selector: BTreeMap::new(),
        annotations: settings.cloned().unwrap_or_default(),
    };
    patch["metadata"]["labels"] = json!({INSTANCE: null});
    patch["metadata"]["ownerReferences"] = json!([owner]);
    patch["spec"]["ports"] = json!(service::ports(&spec, app.registry.has_mtls()));
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use crate::fixtures::{add_deployment, add_endpoints, at, key, managed, planned, shared};
    use crate::{Registry, decide};

    use super::*;

    /// Each number of pods is a pair of ready pods and other pods.
    #[rstest]
    #[case::sidecars_are_unknown(None, 0, 0, "sidecars")]
    #[case::new_app(Some([0, 0]), 0, 0, "instance")]
    #[case::instance_starts(Some([2, 0]), 0, 0, "sidecars, terminating")]
    #[case::instance_is_ready(Some([2, 0]), 1, 0, "sidecars, terminating")]
    #[case::a_sidecar_is_unready(Some([2, 1]), 1, 1, "sidecars")]
    #[case::half_are_bound(Some([2, 0]), 1, 2, "instance")]
    #[case::instance_has_failed(Some([1, 0]), 0, 3, "sidecars, terminating")]
    #[case::last_sidecar_terminates(Some([0, 1]), 1, 0, "instance")]
    fn calls_move_to_the_instance_with_the_majority_of_pods(
        #[case] sidecars: Option<[usize; 2]>,
        #[case] instance: u8,
        #[case] bound: usize,
        #[case] expected: &str,
    ) {
        let mut registry = Registry::default();
        registry.apply_workload(shared("web", 10));
        registry.apply_instance(managed(&json!({})));
        if let Some(sidecars) = sidecars {
            add_endpoints(&mut registry, "checkout-sidecars", sidecars);
        }
        add_endpoints(&mut registry, "checkout-shared-app", [bound, 0]);
        add_deployment(&mut registry, instance, 1);
        let plan = planned(decide(&registry, &key(), at(1_000_000)));
        let facts = [
            ("sidecars", plan.keeps_calls_on_sidecars()),
            ("instance", !plan.keeps_calls_on_sidecars()),
            ("terminating", plan.lists_terminating_sidecars()),
        ];
        let facts = facts.iter().filter(|(_, holds)| *holds);
        let facts: Vec<_> = facts.map(|(name, _)| *name).collect();
        assert_eq!(facts.join(", "), expected);
    }

    /// `endpoints` are the ready and the other pods of the instance that have an address.
    #[rstest]
    #[case::only_replica([1, 0], 1, 1, true)]
    #[case::evicted([0, 2], 0, 1, true)]
    #[case::replaced([1, 1], 1, 1, false)]
    #[case::update_begins([1, 0], 1, 2, false)]
    #[case::replaces_a_daemon_set([1, 0], 0, 1, false)]
    #[case::two_replicas([2, 0], 2, 2, false)]
    fn terminating_replica_is_listed_only_if_no_other_is_ready(
        #[case] endpoints: [usize; 2],
        #[case] ready: u8,
        #[case] current: u8,
        #[case] expected: bool,
    ) {
        let mut registry = Registry::default();
        registry.apply_workload(shared("web", 10));
        registry.apply_instance(managed(&json!({})));
        add_endpoints(&mut registry, "checkout-shared", endpoints);
        add_deployment(&mut registry, ready, current);
        let plan = planned(decide(&registry, &key(), at(1_000_000)));
        assert_eq!(plan.has_no_spare_replica(), expected);
    }
}
