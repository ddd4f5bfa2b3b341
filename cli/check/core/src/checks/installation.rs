//! Whether the control plane is there, and runs.

use std::collections::BTreeMap;

use trilby_crds::update::is_older;
use trilby_diagnostics::{
    Reason::{
        ControlPlaneMissing, ConversionFailing, CrdsOutdated, KubernetesTooOld, MutableImageTag,
        SchedulerMissing, ServiceNotReady, ServiceRestarting, VersionsMixed,
    },
    Severity::{Critical, Warning},
};
use trilby_model::{Kind, Release};
use trilby_operator_core::status::is_actor_store;

use crate::facts::{Coverage, NEEDED, OPERATOR, SCHEDULER, Service};
use crate::finding::Findings;
use crate::{Facts, ObjectKey, Source};

/// Since this release sidecars have the scheduler keep reminders.
const WITH_SCHEDULER: (u16, u16) = (1, 15);

/// The services of each control plane, by its namespace.
fn control_planes(facts: &Facts) -> BTreeMap<&str, Vec<Service<'_>>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for service in facts.services() {
        let namespace = &*service.key.namespace;
        all.entry(namespace).or_default().push(service);
    }
    all
}

pub(super) fn missing(facts: &Facts, found: &mut Findings) {
    if let Some((major, minor)) = facts.kubernetes.filter(|version| *version < (1, 28)) {
        let key = ObjectKey::new("Cluster", "", "kubernetes");
        found.add(KubernetesTooOld, &key, format!("it is {major}.{minor}"));
    }
    let all = control_planes(facts);
    if all.is_empty() {
        let message = "there is no control plane of Dapr in this cluster";
        let key = ObjectKey::of_namespace("dapr-system");
        found.add(ControlPlaneMissing, &key, message);
    }
    for (namespace, services) in all {
        let is_missing = |name: &&str| services.iter().all(|it| it.name != *name);
        for name in NEEDED.into_iter().filter(is_missing) {
            let message = format!("{name} is missing beside {}", services[0].name);
            let key = ObjectKey::of_namespace(namespace);
            found.add(ControlPlaneMissing, &key, message);
        }
    }
}

pub(super) fn scheduler(facts: &Facts, found: &mut Findings) {
    let mut resources = facts.resources.iter();
    let Some((store, _)) = resources.find(|(_, it)| is_actor_store(it)) else {
        return;
    };
    for services in control_planes(facts).into_values() {
        let operator = services.iter().find(|it| it.name == OPERATOR);
        let release = operator.and_then(|it| Release::of(it.image()));
        let needs_one = release.is_some_and(|it| it.minor() >= WITH_SCHEDULER);
        if needs_one && services.iter().all(|it| it.name != SCHEDULER) {
            let key = ObjectKey::of_namespace(&services[0].key.namespace);
            let message = format!("{SCHEDULER} is missing, and {store} keeps the state of actors");
            found.add(SchedulerMissing, &key, message);
        }
    }
}

/// The API server says so when it is asked for them.
pub(super) fn conversion(facts: &Facts, found: &mut Findings) {
    let coverage = facts.coverage.get(&Source::Resources(Kind::Subscription));
    if let Some(Coverage::Unread(cause)) = coverage
        && cause.contains("conversion webhook")
    {
        let key = ObjectKey::new("CustomResourceDefinition", "", "subscriptions.dapr.io");
        let finding = found.add(ConversionFailing, &key, cause);
        if let Some(operator) = facts.services().find(|it| it.name == OPERATOR) {
            finding.remedy = operator.key.restart().into();
        }
    }
}

/// Dapr's own definitions don't say their release, so nothing is known beside its control plane.
pub(super) fn definitions(facts: &Facts, found: &mut Findings) {
    let mut operators = facts.services();
    let Some(operator) = operators.find(|it| it.name == OPERATOR && it.is_ours()) else {
        return;
    };
    let (definitions, version) = (facts.objects(Source::Definitions), operator.version());
    for (key, _) in definitions.filter(|(_, it)| is_older(it, version)) {
        let message = format!("it is older than the operator, which is of {version}");
        found.add(CrdsOutdated, key, message);
    }
}

pub(super) fn unready(facts: &Facts, found: &mut Findings) {
    for service in facts.services() {
        let status = &service.workload["status"];
        let ready = service.ready_replicas();
        let is_needed = NEEDED.contains(&service.name);
        let wanted = service.replicas().max(i64::from(is_needed));
        // A file has no status: what it declares is yet to come.
        if ready < wanted && status.is_object() {
            let mut pods = facts.pods_of(service);
            let cause = pods.find_map(|(_, pod)| pod.trouble());
            let cause = cause.map_or_else(String::new, |cause| format!(": {cause}"));
            let message = format!("{ready} of {wanted} pods are ready{cause}");
            let finding = found.add(ServiceNotReady, service.key, message);
            let (works, namespace) = (service.works_with(ready), &service.key.namespace);
            finding.severity = if works { Warning } else { Critical };
            finding.remedy = format!(
                "kubectl -n {namespace} describe pod -l app={0}; kubectl -n {namespace} logs -l app={0}",
                service.name
            ).into();
        }
        restarts(facts, service, found);
    }
}

fn restarts(facts: &Facts, service: Service<'_>, found: &mut Findings) {
    for (key, pod) in facts.pods_of(service) {
        for container in pod.containers.iter().filter(|it| it.restarts > 2) {
            let failure = container.last_failure.as_ref();
            let is_recent = |at| facts.time.duration_since(at).as_hours() < 1;
            if let Some(failure) = failure.filter(|it| it.at.is_some_and(is_recent)) {
                let (number, cause) = (container.restarts, &failure.cause);
                let message = format!("it restarted {number} times, last because of: {cause}");
                found.add(ServiceRestarting, key, message);
            }
        }
    }
}

pub(super) fn versions(facts: &Facts, found: &mut Findings) {
    for services in control_planes(facts).into_values() {
        for service in &services {
            if ["", "latest", "edge", "nightly"].contains(&service.tag()) {
                let message = format!("its image is {:?}", service.image());
                found.add(MutableImageTag, service.key, message);
            }
        }
        let tags: BTreeMap<_, _> = services.iter().map(|it| (it.tag(), it)).collect();
        if tags.len() > 1 {
            let each = tags
                .iter()
                .map(|(tag, it)| format!("{} runs {tag:?}", it.name));
            let message = each.collect::<Vec<_>>().join(", ");
            found.add(VersionsMixed, services[0].key, message);
        }
    }
}
