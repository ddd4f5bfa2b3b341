//! Certificates: when they expire, and who follows.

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
use trilby_sentry_core::rotation::{ExpiryStage, KnownRoots};

use crate::facts::SENTRY;
use crate::finding::Findings;
use crate::{Facts, ObjectKey, Source};

/// Minutes by which a clock may be off. Certificates allow for 15 by default, tokens for less.
const MAX_SKEW: i64 = 2;

/// When the last root of all control planes expires.
pub(crate) fn ends(facts: &Facts) -> Option<Timestamp> {
    facts.roots().filter_map(|(_, roots)| roots.end()).max()
}

const fn severity(stage: ExpiryStage) -> Severity {
    match stage {
        ExpiryStage::Days60 => Advice,
        ExpiryStage::Days30 => Warning,
        ExpiryStage::Days7 | ExpiryStage::Ended => Critical,
    }
}

pub(super) fn authority(facts: &Facts, found: &mut Findings) {
    for (key, roots) in facts.roots() {
        if let (Some(end), Some(stage)) = (roots.end(), roots.expiry(facts.time)) {
            let message = format!("its last root certificate expires at {end}");
            found.add(CaExpiring, key, message).severity = severity(stage);
        }
    }
}

/// Of each workload the pods that are worst off are told.
pub(super) fn anchors(facts: &Facts, found: &mut Findings) {
    let bundles: Vec<KnownRoots> = facts.roots().map(|(_, roots)| roots).collect();
    let mut worst = BTreeMap::<_, (ExpiryStage, Option<Timestamp>, usize)>::new();
    for pod in facts.pods.values() {
        let Some(known) = &pod.roots else { continue };
        // A root that was taken out of the bundle leads nowhere.
        let used = bundles.iter().map(|bundle| known.within(bundle));
        let known = used
            .max_by_key(KnownRoots::end)
            .unwrap_or_else(|| known.clone());
        if let Some(stage) = known.expiry(facts.time) {
            let entry = worst.entry(&pod.owner).or_insert((stage, known.end(), 0));
            if stage > entry.0 {
                (entry.0, entry.1) = (stage, known.end());
            }
            entry.2 += 1;
        }
    }
    for (owner, (stage, end, pods)) in worst {
        let end = end.map_or_else(
            || "know no root certificate that is still in use".to_owned(),
            |end| format!("trust only roots that expire at {end}"),
        );
        let finding = found.add(TrustAnchorsExpiring, owner, format!("{pods} pods {end}"));
        finding.severity = severity(stage);
        finding.remedy = owner.restart().into();
    }
}

pub(super) fn rotation(facts: &Facts, found: &mut Findings) {
    for sentry in facts.services().filter(|it| it.name == SENTRY) {
        if sentry.flag("root-rotation") == Some("false") {
            found.add(
                RotationDisabled,
                sentry.key,
                "it runs with --root-rotation=false",
            );
        }
    }
}

pub(super) fn mutual_tls(facts: &Facts, found: &mut Findings) {
    for sentry in facts.services().filter(|it| it.name == SENTRY) {
        let namespace = &sentry.key.namespace;
        let settings = facts.resource(Kind::Configuration, namespace, "daprsystem");
        if settings.is_some_and(|it| it.to_value()["spec"]["mtls"]["enabled"] == false) {
            let key = ObjectKey::new("Configuration", namespace, "daprsystem");
            found.add(MutualTlsDisabled, &key, "spec.mtls.enabled is false");
        }
    }
}

pub(super) fn issuer_key(facts: &Facts, found: &mut Findings) {
    let bundles = facts.objects(Source::TrustBundles);
    for (key, _) in bundles.filter(|(_, it)| is_of_helm(it)) {
        found.add(IssuerKeyInRelease, key, "Helm wrote its certificates");
    }
}

/// Whether Helm wrote the certificates, rather than sentry.
pub(super) fn is_of_helm(bundle: &Value) -> bool {
    let writers = bundle["metadata"]["managedFields"].as_array();
    let mut writers = writers.into_iter().flatten();
    writers.any(|writer| {
        let name = writer["manager"].as_str().unwrap_or_default();
        name.starts_with("helm") && writer["fieldsV1"]["f:data"]["f:ca.crt"].is_object()
    })
}

/// The API server keeps Events for an hour by default. One repair may follow an upgrade.
pub(super) fn repairs(facts: &Facts, found: &mut Findings) {
    for (key, _) in facts.objects(Source::TrustBundles) {
        let events = facts.objects(Source::BundleRepairs);
        let events = events.filter(|(it, _)| it.namespace == key.namespace);
        let counts = events.map(|(_, it)| it["series"]["count"].as_u64().unwrap_or(1));
        let count = counts.fold(0, u64::saturating_add);
        if count > 1 {
            let message = format!("sentry has repaired it {count} times");
            found.add(TrustBundleRepaired, key, message);
        }
    }
}

pub(super) fn clocks(facts: &Facts, found: &mut Findings) {
    for (key, node) in facts.objects(Source::Nodes) {
        if let Some(skew) = node["skew"].as_i64().filter(|it| it.abs() >= MAX_SKEW) {
            let side = if skew > 0 { "ahead of" } else { "behind" };
            let message = format!("it is {} minutes {side} the API server", skew.abs());
            found.add(ClockSkewed, key, message);
        }
    }
}
