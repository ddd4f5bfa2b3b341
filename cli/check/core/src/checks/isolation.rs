//! Reports missing protections of the scheduler and placement where they would help.

use std::collections::BTreeSet;

use trilby_config::GoDuration;
use trilby_diagnostics::Reason::{ActorsMayRunTwice, NoActorLease, TenantLimitsDisabled};
use trilby_model::Kind;
use trilby_operator_core::status::is_actor_store;

use super::installation::actor_store;
use crate::Facts;
use crate::facts::PLACEMENT;
use crate::finding::Findings;

/// Number of namespaces with apps from which a cluster probably serves several teams.
const SHARED_CLUSTER_NAMESPACES: usize = 10;

pub(super) fn tenant_limits(facts: &Facts, findings: &mut Findings) {
    let apps = facts.apps().into_iter();
    let namespaces = apps
        .map(|(namespace, _)| namespace)
        .collect::<BTreeSet<_>>()
        .len();
    if namespaces < SHARED_CLUSTER_NAMESPACES {
        return;
    }
    for scheduler in facts.schedulers().filter(|service| service.is_trilby()) {
        if scheduler.switch("tenant-limits") != Some(true) {
            let message = format!("apps in {namespaces} namespaces share the scheduler");
            findings.add(TenantLimitsDisabled, scheduler.key, message);
        }
    }
}

pub(super) fn actor_holds(facts: &Facts, findings: &mut Findings) {
    let Some(store) = actor_store(facts) else {
        return;
    };
    let mut services = facts.services().filter(|service| service.is_trilby());
    let Some(placement) = services.find(|service| service.name == PLACEMENT) else {
        return;
    };
    let timeout = placement.flag("unreachable-host-timeout");
    let timeout = timeout.and_then(|text| text.parse::<GoDuration>().ok()?.as_std());
    if timeout.is_some_and(|timeout| timeout.is_zero()) {
        let message = format!("{store} is an actor state store, and the timeout is 0");
        findings.add(ActorsMayRunTwice, placement.key, message);
    }
}

/// Reports the workloads that can host actors, and whose daprd gets no lease from placement.
pub(super) fn leases(facts: &Facts, findings: &mut Findings) {
    let mut services = facts.services();
    if !services.any(|service| service.is_trilby() && service.name == PLACEMENT) {
        return;
    }
    let stores = facts.by_scope(Kind::Component, is_actor_store);
    let mut reported = BTreeSet::new();
    for (key, pod) in facts.pods() {
        let (Some(daprd), Some(app_id)) = (pod.sidecar(), pod.app_id.as_deref()) else {
            continue;
        };
        let can_host = stores.has_any_for(&key.namespace, app_id);
        if !daprd.has_lease && can_host && reported.insert(&pod.owner) {
            let message = format!("the sidecar runs {}", daprd.image);
            findings.add(NoActorLease, &pod.owner, message);
        }
    }
}
