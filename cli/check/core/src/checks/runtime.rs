//! What only running sidecars and services can tell.

use std::collections::BTreeSet;

use trilby_config::Quantity;
use trilby_diagnostics::Reason::{
    ActorStoreMissing, ActorTableLarge, DuplicateSubscription, MemoryNearLimit, PubsubNotFound,
    ResourceNotLoaded, SidecarUnreachable, SigningFailing,
};
use trilby_model::Kind;
use trilby_operator_core::status::is_actor_store;

use super::subscriptions::{Topics, topics};
use crate::facts::{Answer, Metadata, Metrics};
use crate::finding::Findings;
use crate::{Facts, ObjectKey, Pod, Service};

/// Sidecars accept actor tables of 4 MiB (gRPC's default); in KiB.
const LARGE_TABLE: i64 = 3 << 10;
/// Fewer refusals are usual: a pod may be deleted while its sidecar asks.
const FEW_REFUSALS: i64 = 10;

/// Runs after all other checks: where one of them has the cause, this would be a second entry for it.
pub(super) fn sidecars(facts: &Facts, found: &mut Findings) {
    let explained = found.explained();
    let declared = topics(facts);
    for (key, pod, answer) in facts.answers_of_apps() {
        match answer {
            Answer::Sidecar(said) => {
                not_loaded(facts, (key, pod), said, &explained, found);
                actor_store(facts, pod, said, found);
                subscriptions(facts, &declared, pod, said, found);
            }
            Answer::Failed(cause) => {
                let message = format!("pod {}: {cause}", key.name);
                found.add(SidecarUnreachable, &pod.owner, message);
            }
            Answer::Service(_) => {}
        }
    }
}

fn not_loaded(
    facts: &Facts,
    (key, pod): (&ObjectKey, &Pod),
    said: &Metadata,
    explained: &BTreeSet<ObjectKey>,
    found: &mut Findings,
) {
    let app = pod.app_id.as_deref().unwrap_or_default();
    for name in &said.not_loaded {
        let component = ObjectKey::new("Component", &key.namespace, name);
        let resource = facts.resources.get(&component);
        if resource.is_some_and(|it| it.is_visible_to(app)) && !explained.contains(&component) {
            let message = format!("pod {} runs without Component {name}", key.name);
            let (logs, restart) = (key.kubectl("logs"), pod.owner.restart());
            let finding = found.add(ResourceNotLoaded, &pod.owner, message);
            finding.remedy = format!(
                "`{logs} -c daprd | grep {name}` says why; correct that, and if it is not loaded then, `{restart}`"
            )
            .into();
            finding.related = Some(component.into());
        }
    }
}

fn actor_store(facts: &Facts, pod: &Pod, said: &Metadata, found: &mut Findings) {
    let app = pod.app_id.as_deref().unwrap_or_default();
    let mut components = facts.components_in(&pod.owner.namespace);
    if said.has_actors && !components.any(|it| it.is_visible_to(app) && is_actor_store(it)) {
        let message = format!("app {app} has actors or workflows, and no state store for them");
        found.add(ActorStoreMissing, &pod.owner, message);
    }
}

fn subscriptions(
    facts: &Facts,
    declared: &Topics<'_>,
    pod: &Pod,
    said: &Metadata,
    found: &mut Findings,
) {
    let (app, namespace) = (
        pod.app_id.as_deref().unwrap_or_default(),
        &*pod.owner.namespace,
    );
    for (pubsub, topic) in &said.subscriptions {
        let component = facts.resource(Kind::Component, namespace, pubsub);
        if !component.is_some_and(|it| it.is_visible_to(app)) {
            let message =
                format!("its code subscribes to {topic:?} of {pubsub:?}, which it does not have");
            found.add(PubsubNotFound, &pod.owner, message).remedy =
                "correct the name in the app, create the Component, or add the app to its `scopes`"
                    .into();
        }
        let others = declared.get(&(namespace, pubsub.clone(), topic.clone()));
        let mut others = others.into_iter().flatten();
        if let Some((key, _)) = others.find(|(_, it)| it.is_visible_to(app)) {
            let message = format!(
                "its code subscribes to {topic:?}, so Subscription {} has no effect",
                key.name
            );
            found
                .add(DuplicateSubscription, &pod.owner, message)
                .related = Some((*key).clone().into());
        }
    }
}

pub(super) fn services(facts: &Facts, found: &mut Findings) {
    for service in facts.services() {
        let pods = facts.pods_of(service);
        for (key, metrics) in pods.filter_map(|(key, _)| Some((key, facts.metrics(key)?))) {
            memory(service, key, metrics, found);
            actor_table(metrics, found);
            refusals(facts, key, metrics, found);
        }
    }
}

fn memory(service: Service<'_>, key: &ObjectKey, metrics: &Metrics, found: &mut Findings) {
    let limit = service.container()["resources"]["limits"]["memory"].as_str();
    let limit = limit.and_then(|it| Some(it.parse::<Quantity>().ok()?.units()? >> 20));
    if let Some(limit) = limit.filter(|limit| metrics.memory * 10 > limit * 9) {
        let message = format!("it uses {} of {limit} MiB", metrics.memory);
        found.add(MemoryNearLimit, key, message);
    }
}

fn actor_table(metrics: &Metrics, found: &mut Findings) {
    let large = metrics.largest_table.as_ref();
    if let Some((size, namespace)) = large.filter(|(size, _)| *size > LARGE_TABLE) {
        let key = ObjectKey::of_namespace(namespace);
        found.add(ActorTableLarge, &key, format!("its table has {size} KiB"));
    }
}

/// More than one a minute.
fn refusals(facts: &Facts, key: &ObjectKey, metrics: &Metrics, found: &mut Findings) {
    let (count, since) = metrics.recent_refusals();
    if count >= FEW_REFUSALS && count > facts.time.duration_since(since).as_mins() {
        let message = format!("it has refused {count} requests since {since:.0}");
        found.add(SigningFailing, key, message).remedy =
            format!("`{}` names the callers and the causes", key.kubectl("logs")).into();
    }
}
