//! Compares the volume claim templates of the control plane with those of an upgrade. Kubernetes
//! does not allow them to change. A chart can keep them only if Helm lets it read the cluster.

use trilby_diagnostics::{Reason::VolumeClaimsDiffer, Severity};
use trilby_model::Release;

use crate::facts::{Service, Target};
use crate::finding::Findings;

/// Default size of a scheduler volume in both Trilby's and Dapr's chart.
const DEFAULT_SIZE: &str = "16Gi";

/// First Dapr release whose chart keeps the size in the scheduler's volume claim template.
const KEEPS_SIZE: &str = "dapr:1.17.7";

/// A Helm value under `dapr_scheduler.cluster` that the volume claim template depends on.
struct Setting<'a> {
    name: &'static str,
    current: &'a str,
    desired: &'a str,
    /// True if the target's chart keeps the current setting when it can read the cluster.
    is_kept: bool,
}

pub(super) fn scheduler(target: &Target, scheduler: Service<'_>, findings: &mut Findings) {
    let mut differences = settings(target, scheduler);
    differences.retain(|value| value.current != value.desired);
    if differences.is_empty() {
        return;
    }
    let list = |text: fn(&Setting<'_>) -> String| -> Vec<String> {
        differences.iter().map(text).collect()
    };
    let current = list(|value| format!("{} {:?}", value.name, value.current)).join(" and ");
    let desired = list(|value| format!("{:?}", value.desired)).join(" and ");
    let is_kept = scheduler.is_installed_by_helm() && differences.iter().all(|value| value.is_kept);
    let effect = if is_kept {
        "Helm keeps the existing volume claim template"
    } else {
        "The upgrade would fail"
    };
    let message =
        format!("the StatefulSet has {current}, but the new values have {desired}. {effect}");
    let finding = findings.add(VolumeClaimsDiffer, scheduler.key, message);
    let values = list(|value| format!("dapr_scheduler.cluster.{}={}", value.name, value.current));
    finding.remedy = values.join(",").into();
    if is_kept {
        finding.severity = Severity::Warning;
    }
}

/// Returns the storage settings that apply both before and after the upgrade.
fn settings<'a>(target: &'a Target, scheduler: Service<'a>) -> Vec<Setting<'a>> {
    let claim = &scheduler.claim_template()["spec"];
    let in_memory = target.parsed("/dapr_scheduler/cluster/inMemoryStorage") == Some(true);
    if in_memory || claim.is_null() {
        let text = |switch| if switch { "true" } else { "false" };
        return vec![Setting {
            name: "inMemoryStorage",
            current: text(claim.is_null()),
            desired: text(in_memory),
            is_kept: false,
        }];
    }
    let size = target.value("/dapr_scheduler/cluster/storageSize");
    let size = Setting {
        name: "storageSize",
        current: claim["resources"]["requests"]["storage"]
            .as_str()
            .unwrap_or_default(),
        desired: size.as_str().unwrap_or(DEFAULT_SIZE),
        is_kept: target.release() >= Release::of(KEEPS_SIZE),
    };
    let class = target.value("/dapr_scheduler/cluster/storageClassName");
    let class = class.as_str().unwrap_or_default();
    let class = Setting {
        name: "storageClassName",
        current: claim["storageClassName"].as_str().unwrap_or_default(),
        desired: class,
        is_kept: target.is_trilby() && class.is_empty(),
    };
    vec![size, class]
}

/// Reports placement volumes that the upgrade would add or remove. Dapr's chart requests them in
/// high availability mode. Trilby's chart requests none, but keeps those that exist.
pub(super) fn placement(target: &Target, placement: Service<'_>, findings: &mut Findings) {
    let is_on = |pointer| target.parsed(pointer) == Some(true);
    let has_volumes = placement.claim_template().is_object();
    let gets_volumes = if target.is_trilby() {
        has_volumes && placement.is_installed_by_helm()
    } else {
        (is_on("/global/ha/enabled") || is_on("/dapr_placement/ha"))
            && !is_on("/dapr_placement/cluster/forceInMemoryLog")
    };
    if has_volumes == gets_volumes {
        return;
    }
    let change = if has_volumes { "remove" } else { "add" };
    let message = format!("the upgrade would {change} a volume claim template, and therefore fail");
    let delete = placement.key.kubectl("delete");
    let finding = findings.add(VolumeClaimsDiffer, placement.key, message);
    finding.remedy =
        format!("immediately before the upgrade, run `{delete} --cascade=orphan`").into();
}
