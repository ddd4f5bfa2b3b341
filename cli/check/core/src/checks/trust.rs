//! Checks certificate expiry and rotation, mTLS, and the clock skew of nodes.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;
use trilby_diagnostics::{
    Reason::{
        CaExpiring, ClockSkewed, IssuerKeyInRelease, MutualTlsDisabled, RotationDisabled,
        TrustAnchorsExpiring, TrustBundleRepaired,
    },
    Severity::{self, Advice, Critical, Warning},
};
use trilby_model::Kind;
use trilby_sentry_core::ca::{ExpiryStage, KnownRoots};

use crate::facts::SENTRY;
use crate::finding::Findings;
use crate::{FactSource, Facts, ObjectKey};

/// Threshold for reporting the clock skew of a node, in minutes. By default, certificates tolerate
/// a skew of 15 minutes. Tokens tolerate less.
const SKEW_THRESHOLD_MINUTES: i64 = 2;

/// Returns the latest expiry time of the root certificates of all control planes.
pub(crate) fn roots_expire(facts: &Facts) -> Option<Timestamp> {
    facts
        .roots()
        .filter_map(|(_, roots)| roots.not_after())
        .max()
}

const fn severity(stage: ExpiryStage) -> Severity {
    match stage {
        ExpiryStage::Days60 => Advice,
        ExpiryStage::Days30 => Warning,
        ExpiryStage::Days7 | ExpiryStage::Expired => Critical,
    }
}

pub(super) fn ca_expiry(facts: &Facts, findings: &mut Findings) {
    for (key, roots) in facts.roots() {
        if let (Some(end), Some(stage)) = (roots.not_after(), roots.expiry(facts.time)) {
            let message = format!("the last root certificate in the trust bundle expires at {end}");
            findings.add(CaExpiring, key, message).severity = severity(stage);
        }
    }
}

/// Reports workloads whose sidecars trust only root certificates that expire soon. The severity and
/// the reported expiry time are based on the pod whose certificates expire first.
pub(super) fn anchors(facts: &Facts, findings: &mut Findings) {
    let bundles: Vec<KnownRoots> = facts.roots().map(|(_, roots)| roots).collect();
    let mut worst = BTreeMap::<_, (ExpiryStage, Option<Timestamp>, usize)>::new();
    for pod in facts.pods.values() {
        let Some(known) = &pod.roots else { continue };
        // Ignore roots that were removed from the trust bundle, because they are no longer in use.
        let used = bundles.iter().map(|bundle| known.within(bundle));
        let known = used
            .max_by_key(KnownRoots::not_after)
            .unwrap_or_else(|| known.clone());
        if let Some(stage) = known.expiry(facts.time) {
            let entry = worst
                .entry(&pod.owner)
                .or_insert((stage, known.not_after(), 0));
            if stage > entry.0 {
                entry.0 = stage;
                entry.1 = known.not_after();
            }
            entry.2 += 1;
        }
    }
    for (owner, (stage, end, pods)) in worst {
        let end = end.map_or_else(
            || "trust no root certificate that is still in use".to_owned(),
            |end| format!("trust only root certificates that expire by {end}"),
        );
        let finding = findings.add(TrustAnchorsExpiring, owner, format!("{pods} pods {end}"));
        finding.severity = severity(stage);
        finding.remedy = owner.restart().into();
    }
}

pub(super) fn rotation(facts: &Facts, findings: &mut Findings) {
    for sentry in facts.services().filter(|service| service.name == SENTRY) {
        if sentry.flag("root-rotation") == Some("false") {
            findings.add(
                RotationDisabled,
                sentry.key,
                "sentry runs with --root-rotation=false",
            );
        }
    }
}

pub(super) fn mutual_tls(facts: &Facts, findings: &mut Findings) {
    for sentry in facts.services().filter(|service| service.name == SENTRY) {
        let namespace = &sentry.key.namespace;
        let settings = facts.resource(Kind::Configuration, namespace, "daprsystem");
        if settings.is_some_and(|settings| settings.to_value()["spec"]["mtls"]["enabled"] == false)
        {
            let key = ObjectKey::new("Configuration", namespace, "daprsystem");
            findings.add(MutualTlsDisabled, &key, "spec.mtls.enabled is false");
        }
    }
}

pub(super) fn issuer_key(facts: &Facts, findings: &mut Findings) {
    let bundles = facts.objects(FactSource::TrustBundles);
    for (key, _) in bundles.filter(|(_, bundle)| is_written_by_helm(bundle)) {
        findings.add(
            IssuerKeyInRelease,
            key,
            "the certificates in the trust bundle were written by Helm",
        );
    }
}

/// Returns true if the certificates in a trust bundle were written by Helm rather than by sentry.
pub(super) fn is_written_by_helm(bundle: &Value) -> bool {
    let writers = bundle["metadata"]["managedFields"].as_array();
    let mut writers = writers.into_iter().flatten();
    writers.any(|writer| {
        let name = writer["manager"].as_str().unwrap_or_default();
        name.starts_with("helm") && writer["fieldsV1"]["f:data"]["f:ca.crt"].is_object()
    })
}

/// Reports trust bundles that sentry has repaired more than once. A single repair is normal after
/// an upgrade. By default, the API server keeps Events for one hour.
pub(super) fn repairs(facts: &Facts, findings: &mut Findings) {
    for (key, _) in facts.objects(FactSource::TrustBundles) {
        let events = facts.objects(FactSource::BundleRepairs);
        let events = events.filter(|(event, _)| event.namespace == key.namespace);
        let counts = events.map(|(_, event)| event["series"]["count"].as_u64().unwrap_or(1));
        let count = counts.fold(0, u64::saturating_add);
        if count > 1 {
            let message = format!("sentry has repaired the trust bundle {count} times");
            findings.add(TrustBundleRepaired, key, message);
        }
    }
}

pub(super) fn clocks(facts: &Facts, findings: &mut Findings) {
    for (key, node) in facts.objects(FactSource::Nodes) {
        if let Some(skew) = node["skew"]
            .as_i64()
            .filter(|skew| skew.abs() >= SKEW_THRESHOLD_MINUTES)
        {
            let side = if skew > 0 { "ahead of" } else { "behind" };
            let message = format!(
                "the node's clock is {} minutes {side} the API server's clock",
                skew.abs()
            );
            findings.add(ClockSkewed, key, message);
        }
    }
}
