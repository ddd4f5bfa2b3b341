use rstest::rstest;
use serde_json::{Value, json};

use super::*;
use crate::testing::{admitted, config, pod};

fn skipped(object: &Value, is_authorized: bool) -> (Skip, Vec<Warning>) {
    let admission = admitted(object, is_authorized, &config());
    let InjectionPlan::Skip(skip, warnings) = admission.plan else {
        unreachable!("{admission:?}")
    };
    (skip, warnings)
}

fn denied(object: &Value) -> String {
    let admission = admitted(object, true, &config());
    let InjectionPlan::Deny(denial) = admission.plan else {
        unreachable!("{admission:?}")
    };
    denial.to_string()
}

#[rstest]
#[case("true")]
#[case("True")]
fn enabled_is_case_insensitive(#[case] value: &str) {
    let (skip, _) = skipped(&pod(&[("enabled", value)]), false);
    assert_eq!(skip, Skip::Unauthorized);
}

#[rstest]
#[case("false", false)]
#[case("0", false)]
#[case("", false)]
#[case("yes", true)]
#[case("1", true)]
#[case(" true", true)]
#[case("ture", true)]
fn skips_other_enabled_values_and_warns_unless_false(#[case] value: &str, #[case] warned: bool) {
    let (skip, warnings) = skipped(&pod(&[("enabled", value)]), true);
    assert_eq!(skip, Skip::NotEnabled);
    assert_eq!(!warnings.is_empty(), warned);
    assert!(
        warnings
            .iter()
            .all(|warning| warning.as_str().starts_with("dapr.io/enabled: "))
    );
}

#[rstest]
#[case(json!({"metadata": {}, "spec": {}}))]
#[case(json!({}))]
#[case(json!({"metadata": null, "spec": {"containers": 5}}))]
fn never_rejects_a_pod_that_does_not_opt_in(#[case] object: Value) {
    assert_eq!(skipped(&object, true), (Skip::NotEnabled, vec![]));
}

#[rstest]
#[case(json!(null))]
#[case(json!("pod"))]
#[case(json!({"metadata": {"annotations": 7}, "spec": {}}))]
#[case(json!({"metadata": {"annotations": {"dapr.io/enabled": "true"}}}))]
fn rejects_unparsable_pod(#[case] object: Value) {
    assert!(denied(&object).contains("failed to unmarshal the pod"));
    assert!(matches!(
        admitted(&object, false, &config()).plan,
        InjectionPlan::Skip(Skip::Unauthorized, _)
    ));
}

#[rstest]
#[case("containers")]
#[case("initContainers")]
fn skips_injected_pod_before_validating_app_id(#[case] list: &str) {
    let mut pod = pod(&[("app-id", "NOT VALID")]);
    pod["spec"][list] = json!([{"name": "main"}, {"name": "daprd"}]);
    assert_eq!(skipped(&pod, true), (Skip::Injected, vec![]));
}

#[rstest]
#[case::longest(&"a".repeat(58), true)]
#[case::too_long(&"a".repeat(59), false)]
#[case::digits("1", true)]
#[case::upper("App", false)]
#[case::underscore("a_b", false)]
#[case::dot("a.b", false)]
#[case::leading_dash("-a", false)]
#[case::trailing_dash("a-", true)]
#[case::not_ascii("ä", false)]
fn accepts_only_app_ids_that_form_a_service_name(#[case] id: &str, #[case] valid: bool) {
    let admission = admitted(&pod(&[("app-id", id)]), true, &config());
    assert_eq!(admission.app_id, if valid { id } else { "" });
    match admission.plan {
        InjectionPlan::Inject(candidate) => assert!(valid && candidate.app_id == id),
        InjectionPlan::Deny(denial) => {
            let text = denial.to_string();
            assert!(!valid && text.starts_with("dapr.io/app-id: \"") && text.contains("change"));
        }
        InjectionPlan::Skip(..) | InjectionPlan::Amend(_) | InjectionPlan::Bind(_) => {
            unreachable!("expected the pod to be injected or denied")
        }
    }
}

#[rstest]
#[case(json!("p1"), Some("p1"))]
#[case(json!(null), None)]
fn falls_back_to_the_pods_name(#[case] name: Value, #[case] expected: Option<&str>) {
    let mut pod = pod(&[("app-id", "")]);
    pod["metadata"]["name"] = name;
    let admission = admitted(&pod, true, &config());
    match admission.plan {
        InjectionPlan::Inject(candidate) => assert_eq!(Some(candidate.app_id.as_str()), expected),
        InjectionPlan::Deny(denial) => {
            assert!(expected.is_none() && denial.to_string().contains("dapr.io/app-id"));
        }
        InjectionPlan::Skip(..) | InjectionPlan::Amend(_) | InjectionPlan::Bind(_) => {
            unreachable!("expected the pod to be injected or denied")
        }
    }
}

#[test]
fn annotations_may_be_as_large_as_kubernetes_allows() {
    let others = "dapr.io/enabled true dapr.io/app-id app1 dapr.io/x".replace(' ', "");
    let with_total = |bytes: usize| pod(&[("x", &"a".repeat(bytes - others.len()))]);
    let plan = admitted(&with_total(262_144), true, &config()).plan;
    assert!(matches!(plan, InjectionPlan::Inject(_)));
    assert!(denied(&with_total(262_145)).starts_with("metadata.annotations: 262145 bytes"));
}

#[test]
fn rejects_pod_without_a_security_setting_that_its_namespace_names() {
    for name in ["config", "api-token-secret", "app-token-secret"] {
        for mode in ["sidecar", "shared-deployment"] {
            let named = (format!("dapr.io/{name}"), "private".to_owned());
            let mode = ("trilby.dev/mode".to_owned(), mode.to_owned());
            let namespace = Defaults::of_namespace([named, mode]).0;
            let admit = |annotations: &[(&str, &str)]| {
                let mut object = pod(annotations);
                let owner = json!({"kind": "ReplicaSet", "name": "a", "controller": true});
                object["metadata"]["ownerReferences"] = json!([owner]);
                crate::testing::admitted_with(&object, true, &config(), &namespace)
            };
            let admission = admit(&[]);
            assert!(admission.fallback.is_none(), "{name}");
            let InjectionPlan::Deny(denial) = admission.plan else {
                unreachable!("{name}: {:?}", admission.plan)
            };
            let text = denial.to_string();
            let start = format!("dapr.io/{name} on the namespace: ");
            assert!(
                text.starts_with(&start) && !text.contains("private"),
                "{text}"
            );
            let plan = admit(&[(name, "own")]).plan;
            assert!(
                matches!(plan, InjectionPlan::Inject(_) | InjectionPlan::Bind(_)),
                "{plan:?}"
            );
        }
    }
}

/// Returns the plan for a pod with pluggable components, in a namespace whose default mode is shared.
fn plan_with_obstacle(metadata: &Value) -> InjectionPlan {
    let mut object = pod(&[("pluggable-components", "main")]);
    json_patch::merge(&mut object["metadata"], metadata);
    let mode = ("trilby.dev/mode".to_owned(), "shared-deployment".to_owned());
    let namespace = Defaults::of_namespace([mode]).0;
    crate::testing::admitted_with(&object, true, &config(), &namespace).plan
}

#[test]
fn rejects_pod_that_names_a_mode_that_it_cannot_use() {
    let plan = plan_with_obstacle(&json!({"annotations": {"trilby.dev/mode": "shared-daemonset"}}));
    let InjectionPlan::Deny(denial) = plan else {
        unreachable!("{plan:?}")
    };
    let text = denial.to_string();
    assert!(
        text.contains("dapr.io/pluggable-components of the pod"),
        "{text}"
    );
}

#[test]
fn pod_that_cannot_use_the_default_mode_gets_a_sidecar() {
    let plan = plan_with_obstacle(&json!({}));
    let InjectionPlan::Inject(candidate) = plan else {
        unreachable!("{plan:?}")
    };
    let injection = candidate
        .inject(&config(), &crate::testing::inputs(), &[])
        .unwrap();
    let reasons: Vec<_> = injection.warnings.iter().map(Warning::reason).collect();
    assert_eq!(reasons, [Reason::SidecarFallback]);
    let patch = json!(injection.patch).to_string();
    assert!(
        patch.contains("/metadata/labels/trilby.dev~1sidecar-fallback"),
        "{patch}"
    );
}

#[test]
fn bound_pod_gets_no_sidecar_in_a_second_review() {
    let plan = plan_with_obstacle(&json!({"labels": {BOUND_TO: "app1"}}));
    assert!(matches!(plan, InjectionPlan::Bind(_)), "{plan:?}");
}
