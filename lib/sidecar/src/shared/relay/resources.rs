//! Chooses the CPU and memory of a relay.
//!
//! The relay always has requests, because an autoscaler cannot compute a pod's utilization without
//! them. It has a limit only if all other containers have one, so the pod still fits a quota, and
//! keeps the class `Guaranteed`. The defaults move into the bounds of the namespace's `LimitRange`s.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity,
};

use crate::{
    pod::AdmissionPod,
    shared::quota::{MIB, ResourceRules, quantity},
};

/// The default request and the default limit of each resource, in thousandths of its unit.
const DEFAULTS: [(&str, i64, i64); 2] = [("cpu", 5, 250), ("memory", 8 * MIB, 128 * MIB)];

/// Returns the resources of the relay in `pod`. An annotation for a resource replaces both defaults of
/// that resource, because a default could contradict it.
pub(super) fn of_relay(
    pod: &AdmissionPod,
    annotated: &ResourceRequirements,
    rules: &ResourceRules,
) -> ResourceRequirements {
    let others = || pod.spec.containers.iter().map(|other| &other.resources);
    let is_limited = |name| others().all(|other| amount(other.limits.as_ref(), name).is_some());
    let is_guaranteed = DEFAULTS.iter().all(|(name, ..)| {
        let is_exact = |other: &ResourceRequirements| {
            amount(other.requests.as_ref(), name) == amount(other.limits.as_ref(), name)
        };
        is_limited(*name) && others().all(is_exact)
    });
    let mut resources = annotated.clone();
    for (name, request, limit) in DEFAULTS {
        let lists = [&annotated.requests, &annotated.limits];
        if lists
            .iter()
            .any(|list| amount(list.as_ref(), name).is_some())
        {
            continue;
        }
        let request = if is_guaranteed { limit } else { request };
        let limit = is_limited(name).then_some(limit);
        let (request, limit) = rules.of_container(name).fit(request, limit);
        set(&mut resources.requests, name, request);
        if let Some(limit) = limit {
            set(&mut resources.limits, name, limit);
        }
    }
    resources
}

fn amount<'a>(list: Option<&'a BTreeMap<String, Quantity>>, name: &str) -> Option<&'a Quantity> {
    list?.get(name)
}

fn set(list: &mut Option<BTreeMap<String, Quantity>>, name: &str, amount: i64) {
    let list = list.get_or_insert_default();
    list.insert(name.to_owned(), quantity(amount));
}
