//! Checks that sentry and the injector can each change only one field through a `status`
//! subresource.

use std::time::Duration;

use anyhow::Result;
use rstest::rstest;
use serde_json::{Value, json};
use trilby_test_process::{output, until};
use trilby_test_tools::ApiServer;

use crate::chart::{objects, render, workspace};

const DENIED: &str = "may change only the";
const DEADLINE: Duration = Duration::from_mins(1);
const WORKLOADS: &str = include_str!("../../../manifests/all-kinds.yaml");
const POD: &str = include_str!("../../../manifests/plain.yaml");

/// An object, and the service account that patches its status.
struct Target<'a> {
    api: &'a ApiServer,
    account: &'a str,
    object: &'a str,
}

// === impl Target ===

impl Target<'_> {
    fn patch(&self, account: &str, patch: &Value, dry_run: &str) -> Result<String> {
        let mut kubectl = self.api.kubectl();
        kubectl.arg(format!("--as=system:serviceaccount:dapr-system:{account}"));
        kubectl.arg(format!("--dry-run={dry_run}"));
        kubectl.args(["patch", self.object, "--subresource=status", "--patch"]);
        output(kubectl.arg(patch.to_string()))
    }

    fn write(&self, account: &str, patch: &Value) {
        self.patch(account, patch, "none").unwrap();
    }

    /// Asserts that the policy denies each patch, and that another account may send it.
    fn assert_denied(&self, patches: &[Value]) {
        let is_denied = |patch: &Value| {
            let response = self.patch(self.account, patch, "server");
            response.is_err_and(|error| format!("{error:#}").contains(DENIED))
        };
        let is_enforced = || Ok(is_denied(&patches[0]).then_some(()));
        until("the policy is enforced", DEADLINE, is_enforced).unwrap();
        for patch in patches {
            assert!(is_denied(patch), "{}: {patch}", self.object);
            self.patch("other", patch, "server").unwrap();
        }
    }
}

fn with_policies(manifest: &str, test: impl FnOnce(&ApiServer)) {
    let folder = tempfile::tempdir().unwrap();
    let flags = ["--disable-admission-plugins=ServiceAccount"];
    let api = ApiServer::start_with_flags(&workspace(), folder.path(), &flags).unwrap();
    let mut items = objects(&[]);
    items.retain(|object| object["kind"].to_string().contains("AdmissionPolicy"));
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    api.create("policies", &list.to_string()).unwrap();
    let manifest = manifest.replace("${IMAGE}", "app");
    api.create("objects", &manifest).unwrap();
    test(&api);
}

fn condition(kind: &str, status: &str) -> Value {
    json!({"status": {"conditions": [{"type": kind, "status": status}]}})
}

/// Returns changes to the metadata, which a `status` subresource also stores.
fn metadata_attacks() -> Vec<Value> {
    vec![
        json!({"metadata": {"labels": {"app": "victim"}}}),
        json!({"metadata": {"annotations": {"dapr.io/app-id": "victim"}}}),
        json!({"metadata": {"annotations": {"kept": null}}}),
        json!({"metadata": {"finalizers": ["example.com/forever"]}}),
    ]
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn sentry_can_change_only_its_pod_condition() {
    with_policies(POD, |api| {
        let pod = Target {
            api,
            account: "dapr-sentry",
            object: "pod/plain",
        };
        let addresses =
            |ip| json!({"status": {"podIP": ip, "podIPs": [{"$patch": "replace"}, {"ip": ip}]}});
        pod.write("kubelet", &addresses("10.0.0.1"));
        pod.write("kubelet", &condition("Ready", "False"));
        pod.write(
            "kubelet",
            &json!({"metadata": {"annotations": {"kept": "1"}}}),
        );
        pod.assert_denied(&metadata_attacks());
        pod.assert_denied(&[
            addresses("10.0.0.2"),
            condition("Ready", "True"),
            condition("example.com/Gate", "True"),
            condition("trilby.dev/TrustAnchorsExpiring", &"x".repeat(600)),
            json!({"status": {"conditions": null}}),
            json!({"status": {"phase": "Failed"}}),
            json!({"status": {"podIP": null, "podIPs": null}}),
        ]);
        for status in ["True", "False"] {
            let patch = condition("trilby.dev/TrustAnchorsExpiring", status);
            pod.write(pod.account, &patch);
        }
    });
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn the_injector_can_change_only_its_annotation_of_a_workload() {
    let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": "gone", "uid": "1"});
    let retry = |time: &str| json!({"metadata": {"annotations": {"trilby.dev/pod-creation-retried-at": time}}});
    with_policies(WORKLOADS, |api| {
        for (kind, counter) in [
            ("replicaset", "replicas"),
            ("replicationcontroller", "replicas"),
            ("statefulset", "replicas"),
            ("daemonset", "numberReady"),
            ("job", "succeeded"),
        ] {
            let workload = Target {
                api,
                account: "dapr-injector",
                object: &format!("{kind}/{kind}"),
            };
            workload.assert_denied(&[
                json!({"status": {counter: 1}}),
                condition("Suspended", "False"),
                retry(&"x".repeat(65)),
                json!({"metadata": {"ownerReferences": [owner]}}),
            ]);
            workload.write(workload.account, &retry("first"));
            workload.write("user", &json!({"metadata": {"annotations": {"kept": "1"}}}));
            workload.write(workload.account, &retry("second"));
            workload.assert_denied(&metadata_attacks());
        }
    });
}

#[rstest]
#[case::default(&[], true)]
#[case::namespaced(&["--set", "global.rbac.namespaced=true"], true)]
#[case::disabled(&["--set", "dapr_rbac.admissionPolicies.enabled=false,global.sharedInstances.enabled=false"], false)]
#[ignore = "needs Helm and kube-apiserver"]
fn the_permissions_exist_only_with_their_policies(#[case] args: &[&str], #[case] expected: bool) {
    let rendered = render(args).unwrap();
    for text in ["pods/status", "jobs/status", "services/proxy"] {
        assert_eq!(rendered.contains(text), expected, "{text}");
    }
    for policy in ["dapr-pod-status", "dapr-workload-status"] {
        let binding = format!("policyName: {policy}");
        assert_eq!(rendered.contains(&binding), expected, "{policy}");
    }
}
