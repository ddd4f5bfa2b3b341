//! Builds Events about pods that requested a sidecar but did not get one. Each Event is attached to
//! the pod's controller.
//!
//! Events are needed because most pods are created by a controller, which does not show admission
//! warnings to the user. The injector publishes no Event for a rejected pod. In that case, the
//! controller itself records a `FailedCreate` Event with the reason.
//!
//! Any client that can reach the webhook can post a forged `AdmissionReview`. The injector
//! therefore uses a review only to choose which pods to inspect. The content of an Event comes from
//! pods that exist in the cluster.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::ObjectReference;
use serde::Deserialize;
use trilby_config::name::is_label;
use trilby_sidecar::{Metadata, PartialPod, Warning, opt_in_warnings};

use crate::Request;

/// Label selector for pods that have no sidecar and are not bound to a shared instance.
pub const WITHOUT_DAPR: &str = "!dapr.io/sidecar-injected,!trilby.dev/bound-to";
/// Maximum accepted length of an owner UID, in bytes. Real UIDs have 36 characters.
const MAX_UID_LEN: usize = 64;

/// The controller of a pod that got no sidecar. This data comes from the untrusted admission
/// request, so the controller may not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodOwner {
    /// Namespace of the pod.
    pub namespace: String,
    /// UID of the pod's controller.
    pub uid: String,
}

/// A pod in the cluster, reduced to its metadata.
#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub struct BarePod(PartialPod);

/// An Event to publish about a pod that has no sidecar.
#[derive(Clone, Debug, PartialEq)]
pub struct Notice {
    /// The controller that created the pod.
    pub regarding: ObjectReference,
    /// The Event message. It explains why the pod has no sidecar and how to fix the problem.
    pub note: String,
}

// === impl PodOwner ===

impl PodOwner {
    /// Returns the controller of the pod in `request`.
    ///
    /// Returns `None` for a dry run, for an invalid namespace or UID, and for a pod without a
    /// controller. A pod without a controller needs no Event, because its creator sees the warnings
    /// in the admission response.
    pub fn of(request: &Request<'_>) -> Option<Self> {
        let partial = PartialPod::read(request.object).filter(|_| !request.dry_run)?;
        let uid = partial.metadata.controller()?.uid.clone();
        let owner = Self {
            namespace: request.namespace.clone(),
            uid,
        };
        owner.is_plausible().then_some(owner)
    }

    fn is_plausible(&self) -> bool {
        is_label(&self.namespace) && (1..=MAX_UID_LEN).contains(&self.uid.len())
    }
}

// === impl Notice ===

impl Notice {
    /// Returns Events about the `pods` that tried to opt in to Dapr but have no sidecar. Each Event
    /// is attached to a pod's controller, whose UID must be in `owners`. Each controller gets at
    /// most one Event.
    pub fn about(pods: &[BarePod], namespace: &str, mut owners: BTreeSet<String>) -> Vec<Self> {
        let notice = |BarePod(PartialPod { metadata }): &BarePod| {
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

/// Explains why a pod has no sidecar. Returns `None` if the pod does not try to opt in to Dapr.
fn note(metadata: &Metadata) -> Option<String> {
    if metadata.opt_in().is_none() {
        let warnings = opt_in_warnings(metadata);
        return warnings.first().map(Warning::to_string);
    }
    let remedy = "add the service account to the Helm value dapr_sidecar_injector.allowedServiceAccounts, \
         then delete the pod";
    Some(format!(
        "Pod {} requests a sidecar but has none: the account that created it is not allowed to \
         request sidecar injection; {remedy}",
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
    fn reads_the_pod_controller_from_the_request() {
        let expected = PodOwner {
            namespace: "shop".into(),
            uid: "u1".into(),
        };
        assert_eq!(owner("shop", false, &owners()), Some(expected));
    }

    #[rstest]
    #[case::dry_run("shop", true, owners())]
    #[case::no_controller("shop", false, json!([]))]
    #[case::path("shop/../x", false, owners())]
    #[case::no_namespace("", false, owners())]
    #[case::long_namespace(&"x".repeat(64), false, owners())]
    #[case::long_uid("shop", false, json!([{"uid": "x".repeat(65), "controller": true}]))]
    #[case::no_uid("shop", false, json!([{"controller": true}]))]
    fn ignores_dry_runs_and_missing_or_invalid_owners(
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
    fn notifies_each_owner_once_and_only_about_a_missing_sidecar() {
        let pods = [
            pod("true", "a"),
            pod("true", "a"),
            pod("yes", "b"),
            pod("false", "c"),
            pod("true", "not-looked-for"),
        ];
        let owners = ["a", "b", "c", "gone"].map(str::to_owned).into();
        let notices = Notice::about(&pods, "shop", owners);
        let notified: Vec<_> = notices
            .iter()
            .map(|notice| serde_json::to_value(&notice.regarding).unwrap())
            .collect();
        let owner = |name: &str| {
            json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": name,
                "namespace": "shop"})
        };
        assert_eq!(notified, [owner("a"), owner("b")]);
        assert!(notices[0].note.contains("allowedServiceAccounts"));
        assert!(notices[1].note.contains("use \"true\" or \"false\""));
    }
}
