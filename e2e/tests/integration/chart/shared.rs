//! Tests for the service that manages shared instances. A shared instance is one daprd
//! that several pods use.

use rstest::rstest;
use serde_json::{Value, json};

use crate::chart::{named, objects, of_kind, variable};

const OFF: &str = "global.sharedInstances.enabled=false";
const NAME: &str = "dapr-shared-instances";

/// Returns the permissions that a `ClusterRole` grants, as `verb group/resource`.
fn permissions(objects: &[Value], role: &str) -> Vec<String> {
    let texts = |list: &Value| -> Vec<String> {
        let all = list.as_array().into_iter().flatten();
        all.filter_map(Value::as_str).map(str::to_owned).collect()
    };
    let mut permissions = Vec::new();
    for rule in named(objects, "ClusterRole", role)["rules"]
        .as_array()
        .into_iter()
        .flatten()
    {
        for resource in texts(&rule["resources"]) {
            let group = rule["apiGroups"][0].as_str().unwrap_or_default();
            let verbs = texts(&rule["verbs"]).into_iter();
            permissions.extend(verbs.map(|verb| format!("{verb} {group}/{resource}")));
        }
    }
    permissions
}

/// Dangerous RBAC permissions. Any one of them lets its holder gain nearly full access to the
/// cluster.
const PRIVILEGED: [&str; 6] = [
    "create apps/deployments",
    "create apps/daemonsets",
    "create rbac.authorization.k8s.io/roles",
    "create rbac.authorization.k8s.io/rolebindings",
    "create /secrets",
    "create /serviceaccounts",
];

#[rstest]
#[case::off(&[OFF], false)]
#[case::on(&[], true)]
#[case::with_revision(&["global.revision=canary"], false)]
#[ignore = "needs Helm"]
fn only_shared_instances_service_gets_privileged_permissions(
    #[case] values: &[&str],
    #[case] expected: bool,
) {
    let objects = objects(values);
    for role in of_kind(&objects, "ClusterRole") {
        let role = role["metadata"]["name"].as_str().unwrap();
        let permissions = permissions(&objects, role);
        let is_privileged = PRIVILEGED
            .iter()
            .any(|name| permissions.iter().any(|granted| granted == name));
        assert_eq!(
            is_privileged,
            expected && role == NAME,
            "{role}: {permissions:?}"
        );
    }
    assert_eq!(named(&objects, "Deployment", NAME).is_null(), !expected);
    assert_eq!(named(&objects, "ServiceAccount", NAME).is_null(), !expected);
}

#[test]
#[ignore = "needs Helm"]
fn no_role_can_delete_secrets() {
    let objects = objects(&[]);
    for role in of_kind(&objects, "ClusterRole") {
        let permissions = permissions(&objects, role["metadata"]["name"].as_str().unwrap());
        assert!(
            !permissions
                .iter()
                .any(|granted| granted == "delete /secrets"),
            "{role}"
        );
    }
}

/// Checks that a new sidecar setting changes the pod template of the service that manages shared
/// instances. Kubernetes then replaces the service's pods one by one, as in any upgrade.
#[test]
#[ignore = "needs Helm"]
fn sidecar_settings_change_the_pod_template() {
    let template = |values: &[&str]| {
        let objects = objects(values);
        named(&objects, "Deployment", NAME)["spec"]["template"].clone()
    };
    let other = template(&["dapr_sidecar_injector.image.name=example/daprd:2"]);
    assert_ne!(template(&[]), other);
    assert!(other.to_string().contains("example/daprd:2"));
}

#[test]
#[ignore = "needs Helm"]
fn default_mode_is_passed_to_operator_and_injector() {
    let objects = objects(&["global.sharedInstances.defaultMode=shared-daemonset"]);
    let operator = named(&objects, "Deployment", "dapr-operator").to_string();
    assert!(
        operator.contains(r#""--default-mode","shared-daemonset""#),
        "{operator}"
    );
    for name in ["dapr-sidecar-injector", NAME] {
        let defaults = variable(&objects, name, "SIDECAR_DEFAULTS").unwrap();
        assert_eq!(defaults, r#"{"trilby.dev/mode":"shared-daemonset"}"#);
    }
}

/// Checks that the default values list no peer outside the namespace. A tenant could misuse such a
/// list, because setting a label applies the policy to any pod. An empty list differs from no list.
#[rstest]
#[case::defaults(&[], json!({"keyClients": [{"podSelector": {}}]}))]
#[case::empty(
    &["dapr_shared.networkPolicy.callers="],
    json!({"callers": [], "keyClients": [{"podSelector": {}}]})
)]
#[ignore = "needs Helm"]
fn policies_list_no_peer_outside_the_namespace(#[case] values: &[&str], #[case] expected: Value) {
    let peers = variable(&objects(values), NAME, "NETWORK_POLICY_PEERS").unwrap();
    assert_eq!(serde_json::from_str::<Value>(&peers).unwrap(), expected);
}

#[rstest]
#[case::of_the_operator(&[], "1Gi")]
#[case::own(&["dapr_shared.resources.limits.memory=2Gi"], "2Gi")]
#[ignore = "needs Helm"]
fn controller_has_the_resources_that_a_quota_requires(
    #[case] values: &[&str],
    #[case] limit: &str,
) {
    let objects = objects(&[&["dapr_operator.resources.limits.memory=1Gi"], values].concat());
    let pod = &named(&objects, "Deployment", NAME)["spec"]["template"]["spec"];
    assert_eq!(pod["containers"][0]["resources"]["limits"]["memory"], limit);
}
