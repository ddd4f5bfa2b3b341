//! The checks that examine the metadata of running sidecars and the metrics of control plane
//! services.

use std::collections::BTreeSet;

use trilby_config::Quantity;
use trilby_diagnostics::Reason::{
    ActorStoreMissing, ActorTableLarge, DuplicateSubscription, MemoryNearLimit, PubsubNotFound,
    ResourceNotLoaded, SidecarUnreachable, SigningFailing, WorkflowStalled,
};
use trilby_model::Kind;
use trilby_operator_core::status::is_actor_store;

use super::subscriptions::{Topics, topics};
use crate::facts::{Metadata, Metrics, ProbeResult, ScopeIndex};
use crate::finding::Findings;
use crate::{Facts, ObjectKey, PodFacts, Service};

/// Size threshold for reporting a large actor table, in KiB. Sidecars accept tables of up to 4 MiB,
/// which is the default gRPC message limit.
const LARGE_TABLE_KIB: i64 = 3 << 10;
/// Minimum number of rejected certificate requests that causes a finding. A few rejections are
/// normal, because a pod can be deleted while its sidecar requests a certificate.
const MIN_REJECTIONS: i64 = 10;
/// Maximum number of workflow instances that a finding names.
const MAX_NAMED_WORKFLOWS: usize = 10;

/// Checks the metadata of running sidecars. This check runs last, so that it can skip problems
/// whose cause another check has already reported.
pub(super) fn sidecars(facts: &Facts, findings: &mut Findings) {
    let explained = findings.explained();
    let declared = topics(facts);
    let actor_stores = facts.by_scope(Kind::Component, is_actor_store);
    for (key, pod, result) in facts.app_probe_results() {
        match result {
            ProbeResult::Sidecar(metadata) => {
                not_loaded(facts, (key, pod), metadata, &explained, findings);
                actor_store(&actor_stores, pod, metadata, findings);
                subscriptions(facts, &declared, pod, metadata, findings);
            }
            ProbeResult::Failed(cause) => {
                let message = format!("pod {}: {cause}", key.name);
                findings.add(SidecarUnreachable, &pod.owner, message);
            }
            ProbeResult::Service(_) => {}
        }
    }
}

fn not_loaded(
    facts: &Facts,
    (key, pod): (&ObjectKey, &PodFacts),
    metadata: &Metadata,
    explained: &BTreeSet<ObjectKey>,
    findings: &mut Findings,
) {
    let app = pod.app_id.as_deref().unwrap_or_default();
    for name in &metadata.not_loaded {
        let component = ObjectKey::new("Component", &key.namespace, name);
        let resource = facts.resources.get(&component);
        if resource.is_some_and(|resource| resource.is_visible_to(app))
            && !explained.contains(&component)
        {
            let message = format!("pod {} has not loaded Component {name}", key.name);
            let logs = key.kubectl("logs");
            let restart = pod.owner.restart();
            let finding = findings.add(ResourceNotLoaded, &pod.owner, message);
            finding.remedy = format!(
                "run `{logs} -c daprd | grep {name}` to find the cause and fix it; if the \
                 Component is still not loaded, run `{restart}`"
            )
            .into();
            finding.related = Some(component.into());
        }
    }
}

fn actor_store<'a>(
    stores: &ScopeIndex<'a>,
    pod: &'a PodFacts,
    metadata: &Metadata,
    findings: &mut Findings,
) {
    let app = pod.app_id.as_deref().unwrap_or_default();
    if metadata.has_actors && !stores.has_any_for(&pod.owner.namespace, app) {
        let message = format!("app {app} uses actors or workflows but has no actor state store");
        findings.add(ActorStoreMissing, &pod.owner, message);
    }
}

fn subscriptions(
    facts: &Facts,
    declared: &Topics<'_>,
    pod: &PodFacts,
    metadata: &Metadata,
    findings: &mut Findings,
) {
    let app = pod.app_id.as_deref().unwrap_or_default();
    let namespace = &*pod.owner.namespace;
    for (pubsub, topic) in &metadata.subscriptions {
        let component = facts.resource(Kind::Component, namespace, pubsub);
        if !component.is_some_and(|component| component.is_visible_to(app)) {
            let message = format!(
                "the app subscribes to topic {topic:?} in code, but has no pub/sub Component \
                     {pubsub:?}"
            );
            findings.add(PubsubNotFound, &pod.owner, message).remedy =
                "fix the pub/sub name in the app, create the Component, or add the app to the \
                 Component's `scopes`"
                    .into();
        }
        let others = declared.get(&(namespace, pubsub.clone(), topic.clone()));
        let mut others = others.into_iter().flatten();
        if let Some((key, _)) = others.find(|(_, subscription)| subscription.is_visible_to(app)) {
            let message = format!(
                "the app subscribes to topic {topic:?} in code, so Subscription {} has no effect",
                key.name
            );
            findings
                .add(DuplicateSubscription, &pod.owner, message)
                .related = Some((*key).clone().into());
        }
    }
}

pub(super) fn workflows(facts: &Facts, findings: &mut Findings) {
    for (workload, ids) in facts.stalled_workflows.iter().flatten() {
        let named = ids[..ids.len().min(MAX_NAMED_WORKFLOWS)].join(", ");
        let message = format!(
            "running workflows without a pending activity, child workflow or timer ({}): {named}",
            ids.len()
        );
        findings.add(WorkflowStalled, workload, message);
    }
}

pub(super) fn services(facts: &Facts, findings: &mut Findings) {
    for service in facts.services() {
        let pods = facts.pods_of(service);
        for (key, metrics) in pods.filter_map(|(key, _)| Some((key, facts.metrics(key)?))) {
            memory(service, key, metrics, findings);
            actor_table(metrics, findings);
            rejections(facts, key, metrics, findings);
        }
    }
}

fn memory(service: Service<'_>, key: &ObjectKey, metrics: &Metrics, findings: &mut Findings) {
    let limit = service.container()["resources"]["limits"]["memory"].as_str();
    let limit = limit.and_then(|limit| Some(limit.parse::<Quantity>().ok()?.units()? >> 20));
    if let Some(limit) = limit.filter(|limit| metrics.memory * 10 > limit * 9) {
        let message = format!(
            "the pod uses {} MiB of its {limit} MiB memory limit",
            metrics.memory
        );
        findings.add(MemoryNearLimit, key, message);
    }
}

fn actor_table(metrics: &Metrics, findings: &mut Findings) {
    let large = metrics.largest_table.as_ref();
    if let Some((size, namespace)) = large.filter(|(size, _)| *size > LARGE_TABLE_KIB) {
        let key = ObjectKey::of_namespace(namespace);
        findings.add(
            ActorTableLarge,
            &key,
            format!("the actor table of the namespace is {size} KiB"),
        );
    }
}

/// Reports a sentry pod that rejects more than one certificate request per minute.
fn rejections(facts: &Facts, key: &ObjectKey, metrics: &Metrics, findings: &mut Findings) {
    let (count, since) = metrics.recent_rejections();
    if count >= MIN_REJECTIONS && count > facts.time.duration_since(since).as_mins() {
        let message = format!("sentry has rejected {count} certificate requests since {since:.0}");
        findings.add(SigningFailing, key, message).remedy = format!(
            "run `{}` to see which clients were rejected and why",
            key.kubectl("logs")
        )
        .into();
    }
}
