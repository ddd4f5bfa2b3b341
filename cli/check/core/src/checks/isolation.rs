//! Recommends the opt-in protections of the scheduler and placement where they help.

use std::collections::BTreeSet;

use trilby_config::GoDuration;
use trilby_diagnostics::Reason::{ActorsMayRunTwice, TenantLimitsDisabled};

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
    let services = facts.services().filter(|service| service.is_trilby());
    for placement in services.filter(|service| service.name == PLACEMENT) {
        let timeout = placement.flag("unreachable-host-timeout");
        let timeout = timeout.and_then(|text| text.parse::<GoDuration>().ok()?.as_std());
        if timeout.is_none_or(|timeout| timeout.is_zero()) {
            let message = format!("{store} is an actor state store, and no timeout is set");
            findings.add(ActorsMayRunTwice, placement.key, message);
        }
    }
}
