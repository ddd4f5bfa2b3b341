//! Reports the workloads that cannot use the shared instance that their mode requests.

use trilby_diagnostics::Reason;

use super::action::Decision;
use crate::app::App;
use crate::condition::Conflict;

/// Adds an Event for each workload that gets sidecars instead of its default mode.
pub(super) fn report_fallbacks(app: &App<'_>, decision: &mut Decision) {
    for (workload, unfit) in &app.fallbacks {
        decision.notice(
            workload.reference(),
            Reason::SidecarFallback,
            unfit.to_string(),
        );
    }
}

/// Reports the workloads whose new pods the injector rejects. Returns a conflict if there is one,
/// because its old pods may need the present settings of the instance.
pub(super) fn refusal(app: &App<'_>, decision: &mut Decision) -> Option<Conflict> {
    let mut first = None;
    for (workload, unfit) in &app.refused {
        let message = format!(
            "the injector rejects the new pods of {}, or gives them sidecars if the app would lose \
             pods, and the app's shared instance is neither created nor updated: {unfit}",
            workload.label()
        );
        let conflict = Conflict::new(Reason::SharedModeRefused, message);
        decision.report(workload.reference(), &conflict);
        first.get_or_insert(conflict);
    }
    let conflict = first?;
    for workload in app.shared_workloads() {
        decision.report(workload.reference(), &conflict);
    }
    Some(conflict)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;
    use crate::fixtures::{
        add_deployment, add_endpoints, at, key, managed, planned, shared, workload,
    };
    use crate::{Action, BoundKind, ObjectKind, Registry, WatchedKind};

    fn with_shared_default() -> Registry {
        let mut registry = Registry::default();
        let annotations = json!({"trilby.dev/mode": "shared-deployment"});
        let namespace = json!({"metadata": {"name": "shop", "annotations": annotations}});
        registry.apply(WatchedKind::Namespaces, &namespace);
        registry
    }

    fn bus() -> Value {
        let metadata = json!([{"name": "consumerID", "value": "{podName}"}]);
        let spec = json!({"type": "pubsub.redis", "metadata": metadata});
        json!({"metadata": {"name": "bus", "namespace": "shop"}, "spec": spec})
    }

    fn decide(registry: &Registry) -> Decision {
        crate::decide(registry, &key(), at(1_000_000))
    }

    #[rstest]
    #[case::default_mode(json!({}), Reason::SidecarFallback)]
    #[case::named_mode(json!({"trilby.dev/mode": "shared-deployment"}), Reason::SharedModeRefused)]
    fn creates_no_instance_while_a_component_is_an_obstacle(
        #[case] annotations: Value,
        #[case] reason: Reason,
    ) {
        let mut registry = with_shared_default();
        registry.apply_workload(workload(BoundKind::Deployment, "web", 10, &annotations));
        assert_eq!(
            registry.apply(WatchedKind::Components, &bus()),
            [key()].into()
        );
        let decision = decide(&registry);
        assert!(decision.actions.is_empty(), "{:?}", decision.actions);
        let [notice] = &decision.notices[..] else {
            panic!("{:?}", decision.notices)
        };
        assert_eq!(notice.reason, reason);
        assert!(notice.note.contains("Component \"bus\""), "{}", notice.note);

        registry.delete(WatchedKind::Components, &bus());
        assert!(matches!(decide(&registry).actions[..], [Action::Create(_)]));
    }

    #[test]
    fn instance_keeps_serving_the_old_pods_of_a_refused_workload() {
        let mut registry = Registry::default();
        registry.apply_workload(shared("web", 10));
        registry.apply_instance(managed(&json!({})));
        let labels = json!({"trilby.dev/bound-to": "checkout"});
        let metadata = json!({
            "name": "p", "namespace": "shop", "labels": labels, "creationTimestamp": at(0).to_string(),
        });
        registry.apply(WatchedKind::Pods, &json!({"metadata": metadata}));
        registry.apply(WatchedKind::Components, &bus());
        let decision = decide(&registry);
        let [Action::UpdateStatus { status, .. }] = &decision.actions[..] else {
            panic!("{:?}", decision.actions)
        };
        assert_eq!(status.idle_since, None);
        assert!(
            json!(status.conditions)
                .to_string()
                .contains("SharedModeRefused")
        );
    }

    #[rstest]
    fn instance_stops_once_sidecars_have_replaced_the_pods_of_an_unusable_mode(
        #[values("shared-deployment", "mistyped")] mode: &str,
        #[values(0, 1)] sidecars: usize,
    ) {
        let mut registry = Registry::default();
        let annotations = json!({"trilby.dev/mode": mode});
        registry.apply_workload(workload(BoundKind::StatefulSet, "web", 10, &annotations));
        registry.apply_instance(managed(&json!({})));
        registry.apply(WatchedKind::Components, &bus());
        let owner = json!({"apiVersion": "trilby.dev/v1alpha1", "kind": "SharedInstance",
            "name": "checkout", "uid": "uid-checkout", "controller": true});
        let replicas = json!({"metadata": {
            "name": "checkout-shared", "namespace": "shop", "uid": "d",
            "labels": {"trilby.dev/instance": "checkout"}, "ownerReferences": [owner],
        }});
        registry.apply(WatchedKind::Objects(ObjectKind::Deployment), &replicas);
        add_endpoints(&mut registry, "checkout-sidecars", [sidecars, 0]);
        let actions = decide(&registry).actions;
        let stops = actions
            .iter()
            .any(|action| matches!(action, Action::Remove { .. }));
        assert_eq!(stops, sidecars > 0, "{actions:?}");
    }

    /// One workload of the app gets sidecars, and has more pods than the bound one or fewer.
    #[rstest]
    #[case::sidecars_have_the_port("8080", "", 1, true)]
    #[case::bound_pods_have_the_port("", "8080", 5, false)]
    fn calls_go_to_the_workload_that_has_a_port(
        #[case] sidecar_port: &str,
        #[case] bound_port: &str,
        #[case] sidecars: usize,
        #[case] expected: bool,
    ) {
        let mut registry = with_shared_default();
        let unfit = json!({"dapr.io/pluggable-components": "a", "dapr.io/app-port": sidecar_port});
        registry.apply_workload(workload(BoundKind::Deployment, "unfit", 20, &unfit));
        let fit = json!({"dapr.io/app-port": bound_port});
        registry.apply_workload(workload(BoundKind::Deployment, "fit", 10, &fit));
        registry.apply_instance(managed(&json!({})));
        add_deployment(&mut registry, 1, 1);
        add_endpoints(&mut registry, "checkout-sidecars", [sidecars, 0]);
        add_endpoints(&mut registry, "checkout-shared-app", [2, 0]);
        assert_eq!(
            planned(decide(&registry)).keeps_calls_on_sidecars(),
            expected
        );
    }
}
