//! Checks that the control plane survives the loss of a pod, a node or a volume.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_config::Quantity;
use trilby_diagnostics::Reason::{
    DrainBlocked, NoDisruptionBudget, NoPriorityClass, NoResourceRequests, ReplicasColocated,
    SchedulerInMemory, SchedulerNotBackedUp, SchedulerVolumeNotExpandable, SchedulerVolumeOutdated,
    SchedulerVolumeSmall, SingleReplica, StorageClassNotFound,
};

use crate::facts::{OPERATOR, SCHEDULER};
use crate::finding::Findings;
use crate::{FactSource, Facts, ObjectKey, Service};

/// Number of apps above which an installation is assumed to be in production.
const PRODUCTION_APPS: usize = 20;

/// Recommended minimum size of a scheduler volume, in bytes. This is the default of both Trilby's
/// and Dapr's chart. Older releases of Dapr's chart requested less.
const MIN_VOLUME_BYTES: i64 = 16 << 30;

pub(super) fn replicas(facts: &Facts, findings: &mut Findings) {
    let apps = facts.apps().len();
    if apps > PRODUCTION_APPS {
        let services = facts.services().filter(|service| service.serves_apps());
        for service in services.filter(|service| service.replicas() == 1) {
            let message = format!("a single replica serves {apps} apps");
            findings.add(SingleReplica, service.key, message);
        }
    }
}

pub(super) fn backups(facts: &Facts, findings: &mut Findings) {
    for scheduler in facts.schedulers().filter(|service| service.is_trilby()) {
        // The operator of an external etcd or of a database has other means to back it up.
        let is_embedded =
            scheduler.switch("etcd-embed") != Some(false) && !scheduler.uses_postgres();
        let has_backups = scheduler.switch("serve-backups") == Some(true);
        if is_embedded && !has_backups && is_in_production(facts, &scheduler.key.namespace) {
            let message = "scheduled backups of the jobs and reminders are disabled";
            findings.add(SchedulerNotBackedUp, scheduler.key, message);
        }
    }
}

/// Returns true if the control plane in `namespace` runs in HA mode, or the cluster has many apps.
fn is_in_production(facts: &Facts, namespace: &str) -> bool {
    let mut operators = facts.services().filter(|service| service.name == OPERATOR);
    operators.any(|operator| *operator.key.namespace == *namespace && operator.replicas() > 1)
        || facts.apps().len() > PRODUCTION_APPS
}

pub(super) fn nodes(facts: &Facts, findings: &mut Findings) {
    let mut zones = BTreeMap::new();
    for (key, node) in facts.objects(FactSource::Nodes) {
        zones.extend(node["zone"].as_str().map(|zone| (&*key.name, zone)));
    }
    // Skip the check if all known pods are on one node, because the cluster may have no other node.
    let nodes = facts.pods.values().map(|pod| &*pod.node);
    let nodes: BTreeSet<_> = nodes.filter(|node| !node.is_empty()).collect();
    if nodes.len() <= 1 {
        return;
    }
    let has_zones = zones.values().collect::<BTreeSet<_>>().len() > 1;
    for service in facts.services() {
        let pods = facts.pods_of(service).map(|(_, pod)| &*pod.node);
        let nodes = pods.filter(|node| !node.is_empty()).collect::<Vec<_>>();
        let zones = nodes.iter().map(|node| zones.get(node).copied());
        let zones: Option<Vec<_>> = if has_zones { zones.collect() } else { None };
        let by_node = colocation(service, "on node", &nodes);
        if let Some(message) = by_node.or_else(|| colocation(service, "in zone", &zones?)) {
            findings.add(ReplicasColocated, service.key, message);
        }
    }
}

/// Returns a message if `service` would become unavailable after the loss of one node or zone. Only
/// locations that run at least two pods of the service are considered. `locations` lists the node
/// or zone of each pod.
fn colocation(service: Service<'_>, kind: &str, locations: &[&str]) -> Option<String> {
    let count = |location: &str| locations.iter().filter(|other| **other == location).count();
    let location = locations.iter().max_by_key(|location| count(location))?;
    let colocated = count(location);
    let total = locations.len();
    let works = service.works_with(i64::try_from(total - colocated).ok()?);
    (colocated > 1 && !works).then(|| format!("{colocated} of {total} pods run {kind} {location}"))
}

pub(super) fn budgets(facts: &Facts, findings: &mut Findings) {
    for service in facts.services() {
        let mut budgets = facts.objects(FactSource::DisruptionBudgets);
        let budget = budgets.find(|(key, budget)| {
            let app = &budget["spec"]["selector"]["matchLabels"]["app"];
            key.namespace == service.key.namespace && app == service.name
        });
        if let Some((key, budget)) = budget {
            let status = |field: &str| budget["status"][field].as_i64().unwrap_or_default();
            let pods = status("expectedPods");
            let is_healthy = pods > 0 && status("currentHealthy") >= pods;
            if is_healthy && status("disruptionsAllowed") == 0 {
                let message =
                    format!("the budget allows no evictions, although all {pods} pods are ready");
                findings.add(DrainBlocked, key, message);
            }
        } else if service.replicas() > 1 {
            let message = "no PodDisruptionBudget selects the pods";
            findings.add(NoDisruptionBudget, service.key, message);
        }
    }
}

pub(super) fn pod_specs(facts: &Facts, findings: &mut Findings) {
    for service in facts.services() {
        let key = service.key;
        let spec = service.pod_spec();
        let requests = service.container()["resources"]["requests"].as_object();
        if requests.is_none_or(serde_json::Map::is_empty) {
            findings.add(
                NoResourceRequests,
                key,
                "the container has no resource requests",
            );
        }
        if spec["priorityClassName"].is_null() {
            findings.add(
                NoPriorityClass,
                key,
                "the pod template has no priorityClassName",
            );
        }
        let mut volumes = spec["volumes"].as_array().into_iter().flatten();
        let data = volumes.find(|volume| volume["name"] == "dapr-scheduler-data-dir");
        if data.is_some_and(|volume| volume["emptyDir"].is_object()) {
            findings.add(
                SchedulerInMemory,
                key,
                "the scheduler stores its data in an emptyDir volume",
            );
        }
    }
}

/// Returns the PVCs of the schedulers.
fn all_claims(facts: &Facts) -> impl Iterator<Item = (&ObjectKey, &Value)> {
    let all = facts.objects(FactSource::SchedulerClaims);
    all.filter(|(_, claim)| claim["metadata"]["labels"]["app"] == SCHEDULER)
}

/// Returns the PVCs of the schedulers that use etcd.
fn claims(facts: &Facts) -> impl Iterator<Item = (&ObjectKey, &Value)> {
    all_claims(facts).filter(|(key, _)| !is_outdated(facts, key))
}

pub(super) fn outdated_volumes(facts: &Facts, findings: &mut Findings) {
    // During a move, the volumes may still have the only copy of the jobs.
    if facts.schedulers().any(Service::is_paused) {
        return;
    }
    for (key, _) in all_claims(facts).filter(|(key, _)| is_outdated(facts, key)) {
        let message = "the scheduler uses PostgreSQL instead of this volume";
        findings.add(SchedulerVolumeOutdated, key, message);
    }
}

pub(super) fn volume_sizes(facts: &Facts, findings: &mut Findings) {
    for (key, claim) in claims(facts) {
        let size = claim["status"]["capacity"]["storage"].as_str();
        let bytes = size.and_then(|size| size.parse::<Quantity>().ok()?.units());
        if let Some(size) = size
            && bytes.is_some_and(|bytes| bytes < MIN_VOLUME_BYTES)
        {
            findings.add(
                SchedulerVolumeSmall,
                key,
                format!("the volume has a capacity of only {size}"),
            );
        }
    }
}

pub(super) fn storage_classes(facts: &Facts, findings: &mut Findings) {
    for (key, claim) in claims(facts) {
        let name = &claim["spec"]["storageClassName"];
        let mut classes = facts.objects(FactSource::StorageClasses);
        let class = classes.find(|(class, _)| *name == *class.name);
        if class.is_some_and(|(_, class)| class["allowVolumeExpansion"] != true) {
            let message = format!("StorageClass {name} does not allow volume expansion");
            findings.add(SchedulerVolumeNotExpandable, key, message);
        }
        // A PVC that is bound to a manually provisioned volume needs no storage class.
        if class.is_none() && claim["status"]["phase"] == "Pending" && is_needed(facts, key) {
            let message = match name.as_str() {
                None | Some("") => "the PVC is Pending and has no StorageClass".to_owned(),
                Some(_) => format!("the PVC is Pending, and StorageClass {name} does not exist"),
            };
            findings.add(StorageClassNotFound, key, message);
        }
    }
}

/// Returns true if the scheduler in the namespace of `claim` uses PVCs. A PVC can be left over from
/// an earlier Helm release, while the current release stores jobs in memory.
fn is_needed(facts: &Facts, claim: &ObjectKey) -> bool {
    scheduler_of(facts, claim).is_some_and(|scheduler| scheduler.claim_template().is_object())
}

/// Returns true if `claim` is left over from before a move to PostgreSQL.
fn is_outdated(facts: &Facts, claim: &ObjectKey) -> bool {
    scheduler_of(facts, claim).is_some_and(Service::uses_postgres)
}

fn scheduler_of<'a>(facts: &'a Facts, claim: &ObjectKey) -> Option<Service<'a>> {
    let mut schedulers = facts.schedulers();
    schedulers.find(|scheduler| scheduler.key.namespace == claim.namespace)
}
