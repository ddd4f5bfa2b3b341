//! What would go wrong with an upgrade: to a version, with values. From Dapr's chart to ours too.

use serde_json::Value;
use trilby_diagnostics::Reason::{
    ReleaseSkipped, ResourceWillBeIgnored, RollbackImpossible, SchedulerCannotScale,
    SchedulerWillStop, SidecarsTooOld, TrustBundleWillBeEmptied, VolumeClaimsDiffer,
};
use trilby_model::{Kind, Release};

use super::sidecars::releases;
use super::trust::is_of_helm;
use crate::facts::{OPERATOR, PLACEMENT, SCHEDULER, SENTRY, Service, Target};
use crate::finding::Findings;
use crate::{Facts, Source};

/// What both charts ask for unless a value says otherwise.
const DISK: &str = "16Gi";

/// The default of our chart, and the only count of Dapr's.
const SCHEDULER_REPLICAS: i64 = 3;

/// Algorithm `id-Ed25519` in a certificate (RFC 8410).
const ED25519: [u8; 5] = [6, 3, 0x2b, 0x65, 0x70];

/// Older ones can't read a bundle with Ed25519 keys.
const READS_ED25519: &str = "dapr:1.17.7";

/// Kinds that came with Dapr 1.18.
const SINCE_1_18: [Kind; 2] = [Kind::McpServer, Kind::WorkflowAccessPolicy];

pub(super) fn services(facts: &Facts, found: &mut Findings) {
    let Some(target) = &facts.target else { return };
    for service in facts.services() {
        match service.name {
            OPERATOR => skipped(target, service, found),
            SCHEDULER => scheduler(target, service, found),
            PLACEMENT => placement(target, service, found),
            _ => {}
        }
    }
}

fn skipped(target: &Target, operator: Service<'_>, found: &mut Findings) {
    if let (Some(from), Some(to)) = (Release::of(operator.image()), target.release())
        && to.minor() > (from.minor().0, from.minor().1 + 1)
    {
        found.add(ReleaseSkipped, operator.key, format!("from {from} to {to}"));
    }
}

fn scheduler(target: &Target, scheduler: Service<'_>, found: &mut Findings) {
    if *target.value("/global/scheduler/enabled") == false {
        let message = "the values have global.scheduler.enabled=false";
        found.add(SchedulerWillStop, scheduler.key, message);
        return;
    }
    scheduler_replicas(target, scheduler, found);
    let claim = &scheduler.claim_template()["spec"];
    let there = claim["resources"]["requests"]["storage"].as_str();
    let in_memory = *target.value("/dapr_scheduler/cluster/inMemoryStorage") == true;
    let size = target.value("/dapr_scheduler/cluster/storageSize");
    let wanted = (!in_memory).then(|| size.as_str().unwrap_or(DISK));
    if there != wanted {
        let text = |size| match size {
            Some(size) => format!("disks of {size}"),
            None => "no disks".to_owned(),
        };
        let message = format!(
            "it has {}, and the values ask for {}",
            text(there),
            text(wanted)
        );
        let finding = found.add(VolumeClaimsDiffer, scheduler.key, message);
        finding.remedy = there
            .map_or_else(
                || "dapr_scheduler.cluster.inMemoryStorage=true".to_owned(),
                |size| format!("dapr_scheduler.cluster.storageSize={size}"),
            )
            .into();
    }
}

/// The replica count of an embedded etcd can change only if both releases manage its members.
fn scheduler_replicas(target: &Target, scheduler: Service<'_>, found: &mut Findings) {
    let count = target.value("/dapr_scheduler/replicaCount").as_i64();
    let wanted = count
        .filter(|_| target.is_ours())
        .unwrap_or(SCHEDULER_REPLICAS);
    let current = scheduler.replicas();
    let can_scale = target.is_ours() && scheduler.flag("etcd-stateful-set").is_some();
    let is_external = scheduler.switch("etcd-embed") == Some(false);
    if ![0, wanted].contains(&current) && !can_scale && !is_external {
        let message = format!("the upgrade changes its replicas from {current} to {wanted}");
        found.add(SchedulerCannotScale, scheduler.key, message);
    }
}

/// Dapr's placement has disks with high availability, ours never.
fn placement(target: &Target, placement: Service<'_>, found: &mut Findings) {
    if target.is_ours() && placement.claim_template().is_object() {
        let message = "it has disks, and the new one has none";
        let delete = placement.key.kubectl("delete");
        found.add(VolumeClaimsDiffer, placement.key, message).remedy =
            format!("right before the upgrade: {delete} --cascade=orphan").into();
    }
}

pub(super) fn sidecars(facts: &Facts, found: &mut Findings) {
    let target = facts.target.as_ref().and_then(Target::release);
    let Some((major, minor)) = target.map(Release::minor) else {
        return;
    };
    for (owner, release) in releases(facts) {
        if release.minor() < (major, minor.saturating_sub(1)) {
            let finding = found.add(SidecarsTooOld, owner, format!("it runs daprd {release}"));
            finding.remedy = owner.restart().into();
        }
    }
}

pub(super) fn resources(facts: &Facts, found: &mut Findings) {
    let Some(target) = &facts.target else { return };
    let is_older = target.release().is_some_and(|it| it.minor() < (1, 18));
    let resources = facts.resources();
    let newer = resources.filter(|(_, it)| is_older && SINCE_1_18.contains(&it.kind()));
    let ours = facts.shared_instances().filter(|_| !target.is_ours());
    for key in newer.map(|it| it.0).chain(ours.map(|it| it.0)) {
        let message = format!("{} does not know this kind", target.version);
        found.add(ResourceWillBeIgnored, key, message);
    }
}

pub(super) fn trust_bundles(facts: &Facts, found: &mut Findings) {
    let Some(target) = &facts.target else { return };
    for (key, bundle) in facts.objects(Source::TrustBundles) {
        if target.release() < Release::of(READS_ED25519) && has_ed25519(bundle) {
            let version = &target.version;
            let message = format!("it holds an Ed25519 key, and {version} can't read that");
            found.add(RollbackImpossible, key, message);
        }
        let mut services = facts.services();
        // Ours restores what it held.
        let is_restored = services
            .any(|it| it.name == SENTRY && it.key.namespace == key.namespace && it.is_ours());
        let is_given = target.value("/dapr_sentry/tls/root/certPEM").is_string();
        if is_of_helm(bundle) && !is_given && !is_restored {
            let message =
                "its certificates are values of the Helm release, and the new values lack them";
            found.add(TrustBundleWillBeEmptied, key, message);
        }
    }
}

fn has_ed25519(bundle: &Value) -> bool {
    let text = bundle["data"]["ca.crt"].as_str().unwrap_or_default();
    let roots = trilby_sentry_core::pem::certificates(text.as_bytes()).unwrap_or_default();
    let mut parts = roots.iter().flat_map(|root| root.windows(ED25519.len()));
    parts.any(|part| part == ED25519)
}

// === impl Target ===

impl Target {
    fn release(&self) -> Option<Release> {
        Release::of(&format!("dapr:{}", self.version))
    }

    /// Whether it is this project's chart.
    fn is_ours(&self) -> bool {
        self.version.contains("trilby")
    }

    fn value(&self, pointer: &str) -> &Value {
        self.values.pointer(pointer).unwrap_or(&Value::Null)
    }
}
