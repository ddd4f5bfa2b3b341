//! Handles the objects of an app that were restored from a backup.

use k8s_openapi::jiff::SignedDuration;
use kube_core::ResourceExt as _;
use serde_json::json;
use trilby_crds::shared_instance::SharedInstance;
use trilby_model::shared::Names;

use super::action::Action;
use crate::app::App;
use crate::instance::WORKLOAD_CONFIGURATION;
use crate::keys::record::is_restored;
use crate::kind::{LocalObjectKey, ObjectKind};
use crate::ownership::RESTORE_TIMEOUT;
use crate::plan::Plan;
use crate::registry::observed::ObservedObject;

/// Returns how much longer to wait for the app's `SharedInstance`, if a restore is in progress. A
/// new instance would take the name of the saved one, whose settings would then be lost.
pub(super) fn remaining_wait(app: &App<'_>, names: &Names) -> Option<SignedDuration> {
    let objects = orphans(app, names).filter_map(|(_, object)| object.created);
    let keys = app.keys.iter().filter(|key| is_restored(key));
    let latest = objects.chain(keys.map(|key| key.created())).max()?;
    let remaining = RESTORE_TIMEOUT - app.now.duration_since(latest);
    remaining.is_positive().then_some(remaining)
}

/// Returns the action that adopts the app's orphans. It includes those that the instance does not
/// need, so that they are deleted in the usual way. Secrets are not cached, so the token Secret is
/// checked whenever there is another orphan.
pub(super) fn adoption(app: &App<'_>, plan: &Plan) -> Option<Action> {
    let mut objects: Vec<_> = orphans(app, &plan.names).map(|(key, _)| key).collect();
    if objects.is_empty() {
        return None;
    }
    objects.push(LocalObjectKey::new(
        ObjectKind::Secret,
        &plan.names.token_secret(),
    ));
    let owner = Box::new(plan.owner());
    Some(Action::Adopt { owner, objects })
}

/// Returns the action that records the workloads' Configuration where a restore keeps it. Returns
/// `None` if the record is up to date.
pub(super) fn record(instance: &SharedInstance, plan: &Plan) -> Option<Action> {
    let configuration = plan.workload_configuration.as_ref();
    let recorded = instance.annotations().get(WORKLOAD_CONFIGURATION);
    (recorded != configuration).then(|| Action::Annotate {
        name: plan.name.clone(),
        patch: json!({"metadata": {
            "uid": plan.uid(), "annotations": {WORKLOAD_CONFIGURATION: configuration},
        }}),
    })
}

/// Returns the objects that have the instance's label and one of its names, but no controller.
fn orphans<'a>(
    app: &App<'a>,
    names: &Names,
) -> impl Iterator<Item = (LocalObjectKey, &'a ObservedObject)> {
    let name_of = |kind| match kind {
        ObjectKind::ConfigMap => names.usage(),
        ObjectKind::Role | ObjectKind::RoleBinding => names.role(),
        _ => names.instance(),
    };
    let services = [
        names.app_service(),
        names.sidecar_service(),
        names.dapr_service(),
    ];
    let services = services.map(|name| (ObjectKind::Service, name));
    let keys = ObjectKind::ALL.map(|kind| (kind, name_of(kind)));
    let keys = keys.into_iter().chain(services);
    keys.filter_map(|(kind, name)| {
        let object = app.registry.object(app.name, kind, &name)?;
        let key = LocalObjectKey::new(kind, &name);
        object.owner.is_none().then_some((key, object))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{at, key, managed, shared};
    use crate::{Registry, WatchedKind, decide};

    /// Returns a registry with a workload, and with an autoscaler that was restored at time 1000.
    fn with_orphan(name: &str) -> Registry {
        let mut registry = Registry::default();
        registry.apply_workload(shared("web", 10));
        let metadata = json!({
            "name": name, "namespace": "shop", "uid": "u", "creationTimestamp": at(1000).to_string(),
            "labels": {"trilby.dev/instance": "checkout"},
        });
        let kind = WatchedKind::Objects(ObjectKind::HorizontalPodAutoscaler);
        registry.apply(kind, &json!({"metadata": metadata}));
        registry
    }

    #[test]
    fn waits_for_the_saved_instance_before_it_creates_one() {
        let registry = with_orphan("checkout-shared");
        let waiting = decide(&registry, &key(), at(1100));
        assert!(waiting.actions.is_empty(), "{waiting:?}");
        assert_eq!(waiting.requeue_after, Some(SignedDuration::from_secs(20)));
        let actions = decide(&registry, &key(), at(1120)).actions;
        assert!(matches!(actions[..], [Action::Create(_)]), "{actions:?}");
    }

    #[test]
    fn adopts_an_orphan_that_the_instance_does_not_need() {
        let mut registry = with_orphan("checkout-shared");
        registry.apply_instance(managed(&json!({})));
        let Action::Adopt { objects, .. } = &decide(&registry, &key(), at(1000)).actions[0] else {
            panic!("nothing is adopted")
        };
        let objects: Vec<_> = objects.iter().map(ToString::to_string).collect();
        let expected = [
            "HorizontalPodAutoscaler checkout-shared",
            "Secret checkout-shared-token",
        ];
        assert_eq!(objects, expected);
    }

    #[test]
    fn ignores_a_labeled_object_with_another_name() {
        let mut registry = with_orphan("mine");
        let actions = decide(&registry, &key(), at(1000)).actions;
        assert!(matches!(actions[..], [Action::Create(_)]), "{actions:?}");
        registry.apply_instance(managed(&json!({})));
        let actions = decide(&registry, &key(), at(1000)).actions;
        assert!(matches!(actions[..], [Action::Apply(_)]), "{actions:?}");
    }
}
