//! Shared instances are a part of their own, for those who ask for it.

use rstest::rstest;
use serde_json::{Value, json};

use crate::{named, objects, of_kind, variable};

const ON: &str = "global.sharedInstances.enabled=true";
const NAME: &str = "dapr-shared-instances";

/// What an account may do in the whole cluster, as `verb group/resource`.
fn rights(objects: &[Value], role: &str) -> Vec<String> {
    let texts = |list: &Value| -> Vec<String> {
        let all = list.as_array().into_iter().flatten();
        all.filter_map(Value::as_str).map(str::to_owned).collect()
    };
    let mut rights = Vec::new();
    for rule in named(objects, "ClusterRole", role)["rules"]
        .as_array()
        .into_iter()
        .flatten()
    {
        for resource in texts(&rule["resources"]) {
            let group = rule["apiGroups"][0].as_str().unwrap_or_default();
            let verbs = texts(&rule["verbs"]).into_iter();
            rights.extend(verbs.map(|verb| format!("{verb} {group}/{resource}")));
        }
    }
    rights
}

/// Whoever may do one of these may do nearly everything.
const WIDE: [&str; 6] = [
    "create apps/deployments",
    "create apps/daemonsets",
    "create rbac.authorization.k8s.io/roles",
    "create rbac.authorization.k8s.io/rolebindings",
    "create /secrets",
    "create /serviceaccounts",
];

#[rstest]
#[case::off(&[], false)]
#[case::on(&[ON], true)]
#[case::beside_another(&[ON, "global.revision=canary"], false)]
fn only_their_own_account_may_make_them(#[case] values: &[&str], #[case] expected: bool) {
    let objects = objects(values);
    for role in of_kind(&objects, "ClusterRole") {
        let role = role["metadata"]["name"].as_str().unwrap();
        let rights = rights(&objects, role);
        let wide = WIDE.iter().any(|wide| rights.iter().any(|it| it == wide));
        assert_eq!(wide, expected && role == NAME, "{role}: {rights:?}");
    }
    assert_eq!(named(&objects, "Deployment", NAME).is_null(), !expected);
    assert_eq!(named(&objects, "ServiceAccount", NAME).is_null(), !expected);
}

#[test]
fn nobody_may_delete_a_secret() {
    let objects = objects(&[ON]);
    for role in of_kind(&objects, "ClusterRole") {
        let rights = rights(&objects, role["metadata"]["name"].as_str().unwrap());
        assert!(!rights.iter().any(|it| it == "delete /secrets"), "{role}");
    }
}

/// So the pods are replaced as at any upgrade, one after the other.
#[test]
fn another_setting_of_sidecars_makes_other_pods() {
    let template = |values: &[&str]| {
        let objects = objects(&[&[ON], values].concat());
        named(&objects, "Deployment", NAME)["spec"]["template"].clone()
    };
    let other = template(&["dapr_sidecar_injector.image.name=example/daprd:2"]);
    assert_ne!(template(&[]), other);
    assert!(other.to_string().contains("example/daprd:2"));
}

#[test]
fn the_operator_and_the_injector_know_the_mode_of_those_who_say_nothing() {
    let objects = objects(&[ON, "global.sharedInstances.defaultMode=shared-daemonset"]);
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

/// A tenant can apply an instance's policy to any pod by setting a label.
#[test]
fn default_policies_allow_no_peer_outside_the_namespace() {
    let peers = variable(&objects(&[ON]), NAME, "NETWORK_POLICY_PEERS").unwrap();
    let peers: Value = serde_json::from_str(&peers).unwrap();
    let dapr_pods = json!({"matchExpressions": [{"key": "dapr.io/app-id", "operator": "Exists"}]});
    let expected = json!({"callers": [{"podSelector": dapr_pods}], "monitoring": []});
    assert_eq!(peers, expected);
}
