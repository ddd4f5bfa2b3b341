//! Whether the control plane outlives the loss of a pod, a node or a disk.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use trilby_config::Quantity;
use trilby_diagnostics::Reason::{
    DrainBlocked, NoDisruptionBudget, NoPriorityClass, NoResourceRequests, ReplicasColocated,
    SchedulerInMemory, SchedulerVolumeNotExpandable, SchedulerVolumeSmall, SingleReplica,
    StorageClassNotFound,
};

use crate::facts::SCHEDULER;
use crate::finding::Findings;
use crate::{Facts, ObjectKey, Service, Source};

/// With more apps than this the control plane should not depend on one node.
const FEW_APPS: usize = 20;

/// Bytes that both charts ask for; older releases of Dapr's asked for less.
const ENOUGH_DISK: i64 = 16 << 30;

pub(super) fn replicas(facts: &Facts, found: &mut Findings) {
    let apps = facts.apps().len();
    if apps > FEW_APPS {
        for service in facts.services().filter(|it| it.replicas() == 1) {
            let message = format!("it is a single pod, for {apps} apps");
            found.add(SingleReplica, service.key, message);
        }
    }
}

pub(super) fn nodes(facts: &Facts, found: &mut Findings) {
    let mut zones = BTreeMap::new();
    for (key, node) in facts.objects(Source::Nodes) {
        zones.extend(node["zone"].as_str().map(|zone| (&*key.name, zone)));
    }
    // Where all pods that are known are on one node, there may be no other.
    let nodes = facts.pods.values().map(|pod| &*pod.node);
    let nodes: BTreeSet<_> = nodes.filter(|node| !node.is_empty()).collect();
    let has_zones = zones.values().collect::<BTreeSet<_>>().len() > 1;
    for service in facts.services().filter(|_| nodes.len() > 1) {
        let pods = facts.pods_of(service).map(|(_, pod)| &*pod.node);
        let nodes = pods.filter(|it| !it.is_empty()).collect::<Vec<_>>();
        let zones = nodes.iter().map(|it| zones.get(it).copied());
        let zones = zones.collect::<Option<Vec<_>>>().filter(|_| has_zones);
        let by_node = together(service, "on node", &nodes);
        if let Some(message) = by_node.or_else(|| together(service, "in zone", &zones?)) {
            found.add(ReplicasColocated, service.key, message);
        }
    }
}

/// Of a service whose pods are in these places, the one without which it does not work.
fn together(service: Service<'_>, kind: &str, places: &[&str]) -> Option<String> {
    let count = |place: &str| places.iter().filter(|it| **it == place).count();
    let place = places.iter().max_by_key(|it| count(it))?;
    let (here, all) = (count(place), places.len());
    let works = service.works_with(i64::try_from(all - here).ok()?);
    (here > 1 && !works).then(|| format!("{here} of its {all} pods are {kind} {place}"))
}

pub(super) fn budgets(facts: &Facts, found: &mut Findings) {
    for service in facts.services() {
        let mut budgets = facts.objects(Source::DisruptionBudgets);
        let budget = budgets.find(|(key, budget)| {
            let app = &budget["spec"]["selector"]["matchLabels"]["app"];
            key.namespace == service.key.namespace && app == service.name
        });
        if let Some((key, budget)) = budget {
            let status = |field: &str| budget["status"][field].as_i64().unwrap_or_default();
            let pods = status("expectedPods");
            let is_well = pods > 0 && status("currentHealthy") >= pods;
            if is_well && status("disruptionsAllowed") == 0 {
                let message = format!("all {pods} pods are ready, and none may be evicted");
                found.add(DrainBlocked, key, message);
            }
        } else if service.replicas() > 1 {
            let message = "no PodDisruptionBudget selects its pods";
            found.add(NoDisruptionBudget, service.key, message);
        }
    }
}

pub(super) fn pod_specs(facts: &Facts, found: &mut Findings) {
    for service in facts.services() {
        let (key, spec) = (service.key, service.pod_spec());
        let requests = service.container()["resources"]["requests"].as_object();
        if requests.is_none_or(serde_json::Map::is_empty) {
            found.add(NoResourceRequests, key, "its container has no requests");
        }
        if spec["priorityClassName"].is_null() {
            found.add(NoPriorityClass, key, "its pods have no priority class");
        }
        let mut volumes = spec["volumes"].as_array().into_iter().flatten();
        let data = volumes.find(|it| it["name"] == "dapr-scheduler-data-dir");
        if data.is_some_and(|it| it["emptyDir"].is_object()) {
            found.add(SchedulerInMemory, key, "its data is in an emptyDir");
        }
    }
}

/// The disks of schedulers.
fn claims(facts: &Facts) -> impl Iterator<Item = (&ObjectKey, &Value)> {
    let all = facts.objects(Source::DiskClaims);
    all.filter(|(_, claim)| claim["metadata"]["labels"]["app"] == SCHEDULER)
}

pub(super) fn disks(facts: &Facts, found: &mut Findings) {
    for (key, claim) in claims(facts) {
        let size = claim["status"]["capacity"]["storage"].as_str();
        let bytes = size.and_then(|size| size.parse::<Quantity>().ok()?.units());
        if let Some(size) = size.filter(|_| bytes.is_some_and(|it| it < ENOUGH_DISK)) {
            found.add(SchedulerVolumeSmall, key, format!("it has {size}"));
        }
    }
}

pub(super) fn disk_classes(facts: &Facts, found: &mut Findings) {
    for (key, claim) in claims(facts) {
        let name = &claim["spec"]["storageClassName"];
        let mut classes = facts.objects(Source::StorageClasses);
        let class = classes.find(|(class, _)| *name == *class.name);
        if class.is_some_and(|(_, class)| class["allowVolumeExpansion"] != true) {
            let message = format!("StorageClass {name} has no allowVolumeExpansion");
            found.add(SchedulerVolumeNotExpandable, key, message);
        }
        // A claim that is bound to a volume made by hand needs no class.
        if class.is_none() && claim["status"]["phase"] == "Pending" && is_needed(facts, key) {
            let message = match name.as_str() {
                None | Some("") => "it is Pending, and has no StorageClass".to_owned(),
                Some(_) => format!("it is Pending, and there is no StorageClass {name}"),
            };
            found.add(StorageClassNotFound, key, message);
        }
    }
}

/// Claims outlive their release, and the next may keep its jobs in memory.
fn is_needed(facts: &Facts, claim: &ObjectKey) -> bool {
    let mut schedulers = facts.services().filter(|it| it.name == SCHEDULER);
    let scheduler = schedulers.find(|it| it.key.namespace == claim.namespace);
    scheduler.is_some_and(|it| it.claim_template().is_object())
}
