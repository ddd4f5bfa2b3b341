//! What is told about pods that ask for a sidecar and have none, as Events for whoever made them.
//!
//! Most pods are made by a controller, which keeps the warnings of a response to itself. (If a pod
//! is refused, the controller writes the reason into an Event of its own, `FailedCreate`.)
//!
//! Anybody who reaches the webhook can post a review. So a review only says where to look, and what
//! is told follows from the pods that are there.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::ObjectReference;
use serde::Deserialize;
use trilby_config::name::is_label;
use trilby_sidecar::{Head, Metadata, Warning, almost_enabled};

use crate::Request;

/// Pods without a sidecar of their own or a shared one, by their labels.
pub const WITHOUT_DAPR: &str = "!dapr.io/sidecar-injected,!trilby.dev/bound-to";
/// UIDs have 36 characters.
const LONGEST_UID: usize = 64;

/// Who may have made a pod that was let through without a sidecar.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodOwner {
    /// Namespace of the pod.
    pub namespace: String,
    /// UID of the pod's controller.
    pub uid: String,
}

/// A pod of the cluster; its metadata is enough.
#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub struct BarePod(Head);

/// An Event to be written.
#[derive(Clone, Debug, PartialEq)]
pub struct Notice {
    /// The controller that made the pod.
    pub regarding: ObjectReference,
    /// Why the pod has no sidecar, and what to do about it.
    pub note: String,
}

// === impl PodOwner ===

impl PodOwner {
    /// The controller of the pod in `request`; none if nothing will come of the request, or nobody
    /// but the caller made the pod, who reads the response.
    pub fn of(request: &Request<'_>) -> Option<Self> {
        let head = Head::read(request.object).filter(|_| !request.dry_run)?;
        let uid = head.metadata.controller()?.uid.clone();
        let owner = Self {
            namespace: request.namespace.clone(),
            uid,
        };
        owner.is_plausible().then_some(owner)
    }

    fn is_plausible(&self) -> bool {
        is_label(&self.namespace) && (1..=LONGEST_UID).contains(&self.uid.len())
    }
}

// === impl Notice ===

impl Notice {
    /// What to tell the `owners` (UIDs) of these pods, once each.
    pub fn about(pods: &[BarePod], namespace: &str, mut owners: BTreeSet<String>) -> Vec<Self> {
        let notice = |BarePod(Head { metadata }): &BarePod| {
            let owner = metadata.controller()?;
            let note = note(metadata).filter(|_| owners.remove(&owner.uid))?;
            let regarding = ObjectReference {
                api_version: Some(owner.api_version.clone()),
                kind: Some(owner.kind.clone()),
                namespace: Some(namespace.to_owned()),
                name: Some(owner.name.clone()),
                uid: Some(owner.uid.clone()),
                ..ObjectReference::default()
            };
            Some(Self { regarding, note })
        };
        pods.iter().filter_map(notice).collect()
    }
}

/// Why a pod has no sidecar; none if it wants none.
fn note(metadata: &Metadata) -> Option<String> {
    if metadata.opt_in().is_none() {
        let warnings = almost_enabled(metadata);
        return warnings.first().map(Warning::to_string);
    }
    let remedy = "add it to the chart's value dapr_sidecar_injector.allowedServiceAccounts, and \
                  delete the pod";
    Some(format!(
        "Pod {} asks for a sidecar and has none: the account that made it is not allowed to have \
         pods injected; {remedy}",
        metadata.name
    ))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    fn owners() -> Value {
        json!([{"apiVersion": "v1", "kind": "Other", "name": "other", "uid": "u0"},
            {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-1", "uid": "u1", "controller": true}])
    }

    fn owner(namespace: &str, dry_run: bool, owners: &Value) -> Option<PodOwner> {
        let request = json!({"namespace": namespace, "dryRun": dry_run,
            "object": {"metadata": {"name": "p", "ownerReferences": owners}}})
        .to_string();
        PodOwner::of(&serde_json::from_str(&request).unwrap())
    }

    #[test]
    fn a_review_says_who_made_the_pod() {
        let expected = PodOwner {
            namespace: "shop".into(),
            uid: "u1".into(),
        };
        assert_eq!(owner("shop", false, &owners()), Some(expected));
    }

    #[rstest]
    #[case::rehearsal("shop", true, owners())]
    #[case::person("shop", false, json!([]))]
    #[case::path("shop/../x", false, owners())]
    #[case::no_namespace("", false, owners())]
    #[case::long_namespace(&"x".repeat(64), false, owners())]
    #[case::long_uid("shop", false, json!([{"uid": "x".repeat(65), "controller": true}]))]
    #[case::no_uid("shop", false, json!([{"controller": true}]))]
    fn others_are_not_looked_for(
        #[case] namespace: &str,
        #[case] dry_run: bool,
        #[case] owners: Value,
    ) {
        assert_eq!(owner(namespace, dry_run, &owners), None);
    }

    fn pod(enabled: &str, owner: &str) -> BarePod {
        let pod = json!({"metadata": {"name": "p", "annotations": {"dapr.io/enabled": enabled},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": owner,
                "uid": owner, "controller": true}]}});
        serde_json::from_value(pod).unwrap()
    }

    #[test]
    fn each_maker_hears_once_and_only_if_a_pod_of_it_asks_in_vain() {
        let pods = [
            pod("true", "a"),
            pod("true", "a"),
            pod("yes", "b"),
            pod("false", "c"),
            pod("true", "not-looked-for"),
        ];
        let owners = ["a", "b", "c", "gone"].map(str::to_owned).into();
        let notices = Notice::about(&pods, "shop", owners);
        let told: Vec<_> = notices
            .iter()
            .map(|notice| serde_json::to_value(&notice.regarding).unwrap())
            .collect();
        let owner = |name: &str| {
            json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": name,
                "namespace": "shop"})
        };
        assert_eq!(told, [owner("a"), owner("b")]);
        assert!(notices[0].note.contains("allowedServiceAccounts"));
        assert!(notices[1].note.contains("write \"true\" or \"false\""));
    }
}
