//! Checks that the control plane is installed and running.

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

use crate::facts::{Coverage, OPERATOR, REQUIRED_SERVICES, SCHEDULER, Service};
use crate::finding::Findings;
use crate::{FactSource, Facts, ObjectKey};

/// Oldest Kubernetes version that the charts accept.
const MIN_KUBERNETES: (u32, u32) = (1, 30);

/// First Dapr release in which sidecars store reminders in the scheduler.
const SCHEDULER_REMINDERS_SINCE: (u16, u16) = (1, 15);

/// Returns the services of each control plane, by namespace.
fn control_planes(facts: &Facts) -> BTreeMap<&str, Vec<Service<'_>>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for service in facts.services() {
        let namespace = &*service.key.namespace;
        all.entry(namespace).or_default().push(service);
    }
    all
}

pub(super) fn missing(facts: &Facts, findings: &mut Findings) {
    if let Some((major, minor)) = facts.kubernetes.filter(|version| *version < MIN_KUBERNETES) {
        let key = ObjectKey::new("Cluster", "", "kubernetes");
        findings.add(
            KubernetesTooOld,
            &key,
            format!("the cluster runs Kubernetes {major}.{minor}"),
        );
    }
    let all = control_planes(facts);
    if all.is_empty() {
        let message = "no Dapr control plane is installed in this cluster";
        let key = ObjectKey::of_namespace("dapr-system");
        findings.add(ControlPlaneMissing, &key, message);
    }
    for (namespace, services) in all {
        let is_missing = |name: &&str| services.iter().all(|service| service.name != *name);
        for name in REQUIRED_SERVICES.into_iter().filter(is_missing) {
            let message = format!("{name} is not installed, although {} is", services[0].name);
            let key = ObjectKey::of_namespace(namespace);
            findings.add(ControlPlaneMissing, &key, message);
        }
    }
}

/// Returns a Component that stores actor state, if there is one.
pub(super) fn actor_store(facts: &Facts) -> Option<&ObjectKey> {
    let mut resources = facts.resources.iter();
    let (key, _) = resources.find(|(_, resource)| is_actor_store(resource))?;
    Some(key)
}

pub(super) fn scheduler(facts: &Facts, findings: &mut Findings) {
    let Some(store) = actor_store(facts) else {
        return;
    };
    for services in control_planes(facts).into_values() {
        let operator = services.iter().find(|service| service.name == OPERATOR);
        let release = operator.and_then(|operator| Release::of(operator.image()));
        let needs_one = release.is_some_and(|release| release.minor() >= SCHEDULER_REMINDERS_SINCE);
        if needs_one && services.iter().all(|service| service.name != SCHEDULER) {
            let key = ObjectKey::of_namespace(&services[0].key.namespace);
            let message =
                format!("{SCHEDULER} is not installed, although {store} is an actor state store");
            findings.add(SchedulerMissing, &key, message);
        }
    }
}

/// Reports a failing conversion webhook. The check detects the failure from the API server's error
/// response to listing Subscriptions.
pub(super) fn conversion(facts: &Facts, findings: &mut Findings) {
    let coverage = facts
        .coverage
        .get(&FactSource::Resources(Kind::Subscription));
    if let Some(Coverage::Unread(cause)) = coverage
        && cause.contains("conversion webhook")
    {
        let key = ObjectKey::new("CustomResourceDefinition", "", "subscriptions.dapr.io");
        let finding = findings.add(ConversionFailing, &key, cause);
        if let Some(operator) = facts.services().find(|service| service.name == OPERATOR) {
            finding.remedy = operator.key.restart().into();
        }
    }
}

/// Checks that the CRDs are not older than the operator. The check is skipped for Dapr's control
/// plane, because Dapr's CRDs do not record which release they belong to.
pub(super) fn crds(facts: &Facts, findings: &mut Findings) {
    let mut operators = facts.services();
    let Some(operator) = operators.find(|service| service.name == OPERATOR && service.is_trilby())
    else {
        return;
    };
    let crds = facts.objects(FactSource::Crds);
    let version = operator.version();
    for (key, _) in crds.filter(|(_, crd)| is_older(crd, version)) {
        let message = format!("the CRD is older than the operator (version {version})");
        findings.add(CrdsOutdated, key, message);
    }
}

pub(super) fn unready(facts: &Facts, findings: &mut Findings) {
    for service in facts.services() {
        let status = &service.workload["status"];
        let ready = service.ready_replicas();
        let is_needed = REQUIRED_SERVICES.contains(&service.name);
        let desired = service.replicas().max(i64::from(is_needed));
        // A workload from a manifest file has no status, because it has not been applied yet.
        if ready < desired && status.is_object() {
            let mut pods = facts.pods_of(service);
            let cause = pods.find_map(|(_, pod)| pod.failure_cause());
            let cause = cause.map_or_else(String::new, |cause| format!(": {cause}"));
            let message = format!("{ready} of {desired} pods are ready{cause}");
            let finding = findings.add(ServiceNotReady, service.key, message);
            let is_outage = service.serves_apps() && !service.works_with(ready);
            let namespace = &service.key.namespace;
            finding.severity = if is_outage { Critical } else { Warning };
            finding.remedy = format!(
                "kubectl -n {namespace} describe pod -l app={0}; kubectl -n {namespace} logs -l app={0}",
                service.name
            ).into();
        }
        restarts(facts, service, findings);
    }
}

fn restarts(facts: &Facts, service: Service<'_>, findings: &mut Findings) {
    for (key, pod) in facts.pods_of(service) {
        for container in pod
            .containers
            .iter()
            .filter(|container| container.restarts > 2)
        {
            let failure = container.last_failure.as_ref();
            let is_recent = |at| facts.time.duration_since(at).as_hours() < 1;
            if let Some(failure) = failure.filter(|failure| failure.at.is_some_and(is_recent)) {
                let number = container.restarts;
                let cause = &failure.cause;
                let message =
                    format!("a container has restarted {number} times; last failure: {cause}");
                findings.add(ServiceRestarting, key, message);
            }
        }
    }
}

pub(super) fn versions(facts: &Facts, findings: &mut Findings) {
    for services in control_planes(facts).into_values() {
        for service in &services {
            if ["", "latest", "edge", "nightly"].contains(&service.tag()) {
                let message = format!("image {:?} is not pinned to a version", service.image());
                findings.add(MutableImageTag, service.key, message);
            }
        }
        let tags: BTreeMap<_, _> = services
            .iter()
            .map(|service| (service.tag(), service))
            .collect();
        if tags.len() > 1 {
            let each = tags
                .iter()
                .map(|(tag, service)| format!("{} runs {tag:?}", service.name));
            let message = each.collect::<Vec<_>>().join(", ");
            findings.add(VersionsMixed, services[0].key, message);
        }
    }
}
