//! Finds problems that an upgrade would cause, given the target chart version and Helm values. A
//! migration from Dapr's chart to Trilby's also counts as an upgrade.

mod volume_claims;

use std::str::FromStr;

use serde_json::Value;
use trilby_diagnostics::Reason::{
    ReleaseSkipped, ResourceWillBeIgnored, RollbackImpossible, SchedulerCannotScale,
    SchedulerStoreChanges, SchedulerWillStop, SidecarsTooOld, TrustBundleWillBeEmptied,
};
use trilby_model::{Kind, Release};

use super::sidecars::releases;
use super::trust::is_written_by_helm;
use crate::facts::{OPERATOR, PLACEMENT, SCHEDULER, SENTRY, Service, Target};
use crate::finding::Findings;
use crate::{FactSource, Facts};

/// Number of scheduler replicas. This is the default in Trilby's chart and is fixed in Dapr's.
const SCHEDULER_REPLICAS: i64 = 3;

/// DER encoding of the algorithm identifier `id-Ed25519` (RFC 8410).
const ED25519: [u8; 5] = [6, 3, 0x2b, 0x65, 0x70];

/// First Dapr release that can read a trust bundle with Ed25519 keys.
const READS_ED25519: &str = "dapr:1.17.7";

/// Resource kinds that were added in Dapr 1.18.
const SINCE_1_18: [Kind; 2] = [Kind::McpServer, Kind::WorkflowAccessPolicy];

pub(super) fn services(facts: &Facts, findings: &mut Findings) {
    let Some(target) = &facts.target else { return };
    for service in facts.services() {
        match service.name {
            OPERATOR => skipped(target, service, findings),
            SCHEDULER => scheduler(target, service, findings),
            PLACEMENT => volume_claims::placement(target, service, findings),
            _ => {}
        }
    }
}

fn skipped(target: &Target, operator: Service<'_>, findings: &mut Findings) {
    if let (Some(from), Some(to)) = (Release::of(operator.image()), target.release())
        && to.minor() > (from.minor().0, from.minor().1 + 1)
    {
        findings.add(
            ReleaseSkipped,
            operator.key,
            format!("the upgrade from {from} to {to} skips a minor release"),
        );
    }
}

fn scheduler(target: &Target, scheduler: Service<'_>, findings: &mut Findings) {
    if target.parsed("/global/scheduler/enabled") == Some(false) {
        let message = "the new values set global.scheduler.enabled=false";
        findings.add(SchedulerWillStop, scheduler.key, message);
        return;
    }
    let message = match (scheduler.uses_postgres(), target.selects_postgres()) {
        (true, true) => return,
        (true, false) => "the scheduler uses PostgreSQL, but would use etcd after the upgrade",
        (false, true) => "the scheduler uses etcd, but would use PostgreSQL after the upgrade",
        (false, false) => {
            scheduler_replicas(target, scheduler, findings);
            return volume_claims::scheduler(target, scheduler, findings);
        }
    };
    findings.add(SchedulerStoreChanges, scheduler.key, message);
}

/// Reports a migration from or to Dapr that would resize the scheduler's embedded etcd cluster. Only
/// Trilby's scheduler manages etcd membership.
fn scheduler_replicas(target: &Target, scheduler: Service<'_>, findings: &mut Findings) {
    let desired = match target.parsed::<i64>("/dapr_scheduler/replicaCount") {
        Some(count) if target.is_trilby() => count,
        _ => SCHEDULER_REPLICAS,
    };
    let current = scheduler.replicas();
    let can_scale = target.is_trilby() && scheduler.flag("etcd-stateful-set").is_some();
    let is_external = scheduler.switch("etcd-embed") == Some(false);
    if ![0, desired].contains(&current) && !can_scale && !is_external {
        let message = format!(
            "the upgrade changes the scheduler's replica count from {current} to {desired}"
        );
        findings.add(SchedulerCannotScale, scheduler.key, message);
    }
}

pub(super) fn sidecars(facts: &Facts, findings: &mut Findings) {
    let target = facts.target.as_ref().and_then(Target::release);
    let Some((major, minor)) = target.map(Release::minor) else {
        return;
    };
    for (owner, release) in releases(facts) {
        if release.minor() < (major, minor.saturating_sub(1)) {
            let finding = findings.add(
                SidecarsTooOld,
                owner,
                format!("the workload runs daprd {release}"),
            );
            finding.remedy = owner.restart().into();
        }
    }
}

pub(super) fn resources(facts: &Facts, findings: &mut Findings) {
    let Some(target) = &facts.target else { return };
    let is_older = target
        .release()
        .is_some_and(|release| release.minor() < (1, 18));
    let resources = facts.resources();
    let newer = resources.filter(|(_, resource)| is_older && SINCE_1_18.contains(&resource.kind()));
    let mut keys: Vec<_> = newer.map(|(key, _)| key).collect();
    if !target.is_trilby() {
        keys.extend(facts.shared_instances().map(|(key, _)| key));
    }
    for key in keys {
        let message = format!(
            "version {} does not support this resource kind",
            target.version
        );
        findings.add(ResourceWillBeIgnored, key, message);
    }
}

pub(super) fn trust_bundles(facts: &Facts, findings: &mut Findings) {
    let Some(target) = &facts.target else { return };
    for (key, bundle) in facts.objects(FactSource::TrustBundles) {
        if target.release() < Release::of(READS_ED25519) && has_ed25519(bundle) {
            let version = &target.version;
            let message = format!(
                "the trust bundle contains an Ed25519 key, which version {version} cannot read"
            );
            findings.add(RollbackImpossible, key, message);
        }
        let mut services = facts.services();
        // Trilby's sentry restores the contents of an emptied trust bundle.
        let is_restored = services.any(|service| {
            service.name == SENTRY && service.key.namespace == key.namespace && service.is_trilby()
        });
        let is_given = target.value("/dapr_sentry/tls/root/certPEM").is_string();
        if is_written_by_helm(bundle) && !is_given && !is_restored {
            let message = "the certificates in the trust bundle come from the Helm release's values, and \
                 the new values do not include them";
            findings.add(TrustBundleWillBeEmptied, key, message);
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
        Release::parse(&self.version)
    }

    /// Returns true if the target is a version of Trilby's chart.
    pub(super) fn is_trilby(&self) -> bool {
        self.version.contains("trilby")
    }

    /// Returns true if the scheduler would store its jobs in PostgreSQL. Dapr's chart ignores the
    /// value.
    fn selects_postgres(&self) -> bool {
        let secret = self.value("/dapr_scheduler/postgres/secretName").as_str();
        self.is_trilby() && secret.is_some_and(|name| !name.is_empty())
    }

    pub(super) fn value(&self, pointer: &str) -> &Value {
        self.values.pointer(pointer).unwrap_or(&Value::Null)
    }

    /// Returns a number or a boolean. The chart also accepts them in quotes.
    pub(super) fn parsed<T: FromStr>(&self, pointer: &str) -> Option<T> {
        match self.value(pointer) {
            Value::String(text) => text.parse().ok(),
            other => other.to_string().parse().ok(),
        }
    }
}
