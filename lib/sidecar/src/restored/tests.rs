use rstest::rstest;
use serde_json::{Value, json, value::to_raw_value};

use super::*;
use crate::{
    InjectionInputs,
    testing::{admitted, config, injected, inputs, pod},
};

fn pem(bodies: &[&str]) -> String {
    let block = |body| format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n");
    bodies.iter().map(block).collect::<Vec<_>>().concat()
}

/// Returns a pod that was injected in the namespace `default`, under the given roots.
fn original(annotations: &[(&str, &str)], roots: &[&str]) -> Value {
    let inputs = InjectionInputs {
        trust_anchors: pem(roots),
        ..inputs()
    };
    injected(&pod(annotations), &config(), &inputs, &[]).pod
}

/// Creates the pod again under the root `NEW`. Returns the stored pod and the warnings.
fn restore(pod: &Value, namespace: &str, is_authorized: bool) -> (Value, Vec<Warning>) {
    let destination = Destination {
        namespace,
        config: &config(),
        trust_anchors: &pem(&["NEW"]),
    };
    let object = to_raw_value(pod).unwrap();
    let admission = admitted(pod, is_authorized, &config()).refresh(Some(&object), destination);
    let mut pod = pod.clone();
    let warnings = match admission.plan {
        InjectionPlan::Amend(injection) => {
            json_patch::patch(&mut pod, &injection.patch).unwrap();
            injection.warnings
        }
        InjectionPlan::Skip(_, warnings) => warnings,
        plan => unreachable!("{plan:?}"),
    };
    (pod, warnings)
}

#[rstest]
fn a_restored_sidecar_gets_the_new_namespace_and_roots(#[values("false", "true")] native: &str) {
    let annotations = [("enable-native-sidecar", native)];
    let (restored, warnings) = restore(&original(&annotations, &["OLD"]), "shop", true);
    let expected = original(&annotations, &["NEW"]).to_string();
    let expected = expected.replace("\"default\"", "\"shop\"");
    assert_eq!((restored.to_string(), warnings), (expected, vec![]));
    assert_eq!(restore(&restored, "shop", true), (restored, vec![]));
}

#[rstest]
#[case::added_root(&["FEDERATED", "NEW"])]
#[case::other_line_breaks(&["NE\r\nW"])]
#[case::not_inline(&[])]
fn working_trust_anchors_are_kept(#[case] roots: &[&str]) {
    let pod = original(&[("env", "NAMESPACE=chosen")], roots);
    assert_eq!(restore(&pod, "default", true), (pod, vec![]));
}

#[rstest]
#[case::unauthorized(json!({}), false, 2)]
#[case::injected_by_dapr(json!({"annotations": {CHOSEN_IMAGE: null}}), true, 2)]
#[case::hand_written(json!({"labels": {SIDECAR_INJECTED: null}}), true, 0)]
fn other_sidecars_are_never_changed(
    #[case] metadata: Value,
    #[case] is_authorized: bool,
    #[case] expected: usize,
) {
    let mut pod = original(&[], &["OLD"]);
    json_patch::merge(&mut pod["metadata"], &metadata);
    let (restored, warnings) = restore(&pod, "shop", is_authorized);
    assert_eq!((restored, warnings.len()), (pod, expected));
    for (warning, name) in warnings.iter().zip([NAMESPACE, TRUST_ANCHORS]) {
        assert!(warning.as_str().contains(name), "{warning}");
    }
}

#[test]
fn a_sidecar_of_another_control_plane_only_gets_a_warning() {
    let pod = original(&[], &["OLD"]).to_string();
    let pod: Value = serde_json::from_str(&pod.replace("dapr-system", "other")).unwrap();
    let (restored, warnings) = restore(&pod, "shop", true);
    assert_eq!((restored, warnings.len()), (pod, 1));
    assert!(warnings[0].as_str().contains(CONTROL_PLANE_NAMESPACE));
}
