//! Derives workloads from pods whose owner the controller does not watch, such as a
//! `ReplicationController` or a custom resource. A pod without an owner is its own workload.

use std::collections::BTreeMap;
use std::sync::Arc;

use trilby_model::{NamespacedName, ObjectKey};

use super::Registry;
use super::binding::Binding;
use super::item::Item;
use crate::watched::WatchedKind;

// === impl Registry ===

impl Registry {
    /// Returns the workloads of the pods of one watch, in the order of their oldest pods. Each workload
    /// has the settings of its newest pod, which are those of its present template.
    pub(crate) fn owners(&self, app: &NamespacedName, watched: WatchedKind) -> Vec<&Binding> {
        let pods = self.items(app).filter(|(key, _)| key.kind == watched);
        let mut pods: Vec<_> = pods.filter_map(|(_, pod)| pod.owner()).collect();
        pods.sort_by_key(|(created, _)| *created);
        let mut owners = BTreeMap::new();
        for (position, (_, owner)) in pods.into_iter().enumerate() {
            owners.entry(&owner.uid).or_insert((position, owner)).1 = owner;
        }
        let mut owners: Vec<_> = owners.into_values().collect();
        owners.sort_by_key(|(position, _)| *position);
        owners.into_iter().map(|(_, owner)| &**owner).collect()
    }

    /// Makes a pod share its workload with an equal pod, so that thousands of pods need one copy.
    pub(super) fn share_owner(&self, key: &ObjectKey<WatchedKind>, item: &mut Item) {
        let (Item::Pod {
            owner: Some(owner), ..
        }
        | Item::FallbackPod { owner, .. }) = item
        else {
            return;
        };
        let app = NamespacedName::new(&key.namespace, &owner.app_id);
        let mut others = self
            .items(&app)
            .filter_map(|(_, other)| Some(other.owner()?.1));
        let equal = others.find(|other| *other == owner);
        if let Some(equal) = equal {
            *owner = Arc::clone(equal);
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;
    use crate::fixtures::{at, key, managed, planned, shared};
    use crate::{Action, Decision};

    const NOW: i64 = 1_000_000;

    /// Returns a bound pod whose app listens on `port`. `owner` is `apiVersion kind`, or empty.
    fn pod(number: i64, owner: &str, port: &str) -> Value {
        let owners = owner.split_once(' ').map(|(api_version, kind)| {
            json!([{"apiVersion": api_version, "kind": kind, "name": "web", "uid": "o", "controller": true}])
        });
        json!({"metadata": {
            "name": format!("web-{number}"), "namespace": "shop", "uid": format!("pod-{number}"),
            "creationTimestamp": at(number).to_string(), "ownerReferences": owners,
            "labels": {"trilby.dev/bound-to": "checkout"},
            "annotations": {
                "dapr.io/enabled": "true", "dapr.io/app-id": "checkout", "dapr.io/app-port": port,
                "trilby.dev/mode": "shared-deployment",
            },
        }})
    }

    fn decide(registry: &Registry, seconds: i64) -> Decision {
        crate::decide(registry, &key(), at(seconds))
    }

    #[rstest]
    #[case::bare("", "Pod/web-1")]
    #[case::replication_controller("v1 ReplicationController", "ReplicationController/web")]
    #[case::custom("apps.kruise.io/v1alpha1 CloneSet", "CloneSet/web")]
    #[case::same_kind_in_another_group("apps.kruise.io/v1beta1 StatefulSet", "StatefulSet/web")]
    fn pod_gets_an_instance_with_its_settings(#[case] owner: &str, #[case] label: &str) {
        let mut registry = Registry::default();
        registry.apply(WatchedKind::Pods, &pod(1, owner, "8080"));
        let decision = decide(&registry, NOW);
        assert!(matches!(decision.actions[..], [Action::Create(_)]));
        let requester = &decision.requesters[0];
        assert_eq!(requester.kind.as_deref(), label.split('/').next());

        registry.apply_instance(managed(&json!({})));
        let plan = planned(decide(&registry, NOW));
        assert_eq!(plan.app_port(), Some(8080));
        assert_eq!(Vec::from_iter(&plan.inputs.workloads), [label]);
    }

    #[test]
    fn pod_of_a_watched_kind_requests_nothing_itself() {
        let mut registry = Registry::default();
        registry.apply(WatchedKind::Pods, &pod(1, "apps/v1 ReplicaSet", "8080"));
        assert!(decide(&registry, NOW).actions.is_empty());
    }

    #[test]
    fn instance_follows_the_newest_pod_of_an_owner() {
        let mut registry = Registry::default();
        registry.apply_instance(managed(&json!({})));
        for (number, port) in [(10, "9090"), (9, "8080"), (8, "8080")] {
            registry.apply(WatchedKind::Pods, &pod(number, "a.io/v1 Set", port));
        }
        let decision = decide(&registry, NOW);
        assert_eq!(decision.notices, []);
        assert_eq!(planned(decision).app_port(), Some(9090));
    }

    #[test]
    fn pod_does_not_change_the_instance_of_a_workload() {
        let mut registry = Registry::default();
        registry.apply_instance(managed(&json!({})));
        registry.apply_workload(shared("web", 10));
        registry.apply(WatchedKind::Pods, &pod(1, "", "9090"));
        let decision = decide(&registry, NOW);
        assert_eq!(decision.notices, []);
        assert_eq!(planned(decision).app_port(), Some(8080));
    }

    #[test]
    fn instance_is_deleted_after_its_pod_has_finished() {
        let mut registry = Registry::default();
        let mut instance = managed(&json!({}));
        instance.status = serde_json::from_value(json!({"idleSince": at(0).to_string()})).unwrap();
        registry.apply_instance(instance);
        let is_deleted = |registry: &Registry| {
            let mut actions = decide(registry, NOW).actions.into_iter();
            actions.any(|action| matches!(action, Action::Delete { .. }))
        };
        let mut pod = pod(1, "", "8080");
        registry.apply(WatchedKind::Pods, &pod);
        assert!(!is_deleted(&registry));
        pod["status"] = json!({"phase": "Succeeded"});
        registry.apply(WatchedKind::Pods, &pod);
        assert!(is_deleted(&registry));
    }

    #[test]
    fn owner_of_pods_that_fell_back_to_sidecars_gets_one_event() {
        let mut registry = Registry::default();
        let annotations = json!({"trilby.dev/mode": "shared-deployment"});
        let namespace = json!({"metadata": {"name": "shop", "annotations": annotations}});
        registry.apply(WatchedKind::Namespaces, &namespace);
        for number in 0..2 {
            let mut pod = pod(number, "a.io/v1 Set", "8080");
            let annotations = pod["metadata"]["annotations"].as_object_mut().unwrap();
            annotations.remove("trilby.dev/mode");
            annotations.insert("dapr.io/pluggable-components".into(), "a".into());
            registry.apply(WatchedKind::FallbackPods, &pod);
        }
        let decision = decide(&registry, NOW);
        assert!(decision.actions.is_empty());
        let [notice] = &decision.notices[..] else {
            panic!("{:?}", decision.notices)
        };
        assert_eq!(notice.reason, trilby_diagnostics::Reason::SidecarFallback);
        assert_eq!(notice.regarding.kind.as_deref(), Some("Set"));
    }

    #[test]
    fn equal_pods_share_one_copy_of_their_settings() {
        let mut registry = Registry::default();
        for number in 0..3 {
            registry.apply(WatchedKind::Pods, &pod(number, "a.io/v1 Set", "8080"));
        }
        let Some(Item::Pod {
            owner: Some(owner), ..
        }) = registry.get(WatchedKind::Pods, "shop", "web-0")
        else {
            panic!("the pod must have a workload")
        };
        assert_eq!(Arc::strong_count(owner), 3);
    }
}
