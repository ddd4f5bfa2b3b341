//! Derives the pod that a controller would create from a workload manifest.

use std::collections::HashSet;

use serde_json::{Value, json};

/// Returns `object` itself if it is a Pod. Otherwise, builds a pod from the pod template of
/// `object`, or returns `None` if there is no template. The pod is placed in `namespace` unless
/// `object` specifies a namespace.
pub fn pod_of(object: &Value, namespace: &str) -> Option<Value> {
    let pod = match &object["spec"]["jobTemplate"] {
        _ if object["kind"] == "Pod" => object.clone(),
        job if job.is_object() => {
            let mut job = job.clone();
            job["kind"] = "Job".into();
            job["metadata"]["name"] = object["metadata"]["name"].clone();
            pod_from_template(&job)?
        }
        _ => pod_from_template(object)?,
    };
    Some(with_namespace(pod, object, namespace))
}

fn pod_from_template(controller: &Value) -> Option<Value> {
    let mut pod = Value::Object(controller["spec"]["template"].as_object()?.clone());
    let name = controller["metadata"]["name"].as_str().unwrap_or_default();
    pod["apiVersion"] = "v1".into();
    pod["kind"] = "Pod".into();
    if !pod["metadata"].is_object() {
        pod["metadata"] = json!({});
    }
    // Kubernetes ignores a name in the template, and generates names only after admission.
    pod["metadata"].as_object_mut()?.remove("name");
    pod["metadata"]["generateName"] = format!("{name}-").into();
    pod["metadata"]["ownerReferences"] = json!([owner(controller, name)]);
    if controller["kind"] == "StatefulSet" {
        add_identity(&mut pod, name, &controller["spec"]);
    }
    Some(pod)
}

/// Returns the reference to the object that owns the pods of `controller`. Items of a list response
/// have no `apiVersion`, so the API versions of built-in kinds do not come from the object.
fn owner(controller: &Value, name: &str) -> Value {
    let kind = controller["kind"].as_str().unwrap_or_default();
    let (api_version, kind) = match (controller["apiVersion"].as_str(), kind) {
        (_, "Deployment") => ("apps/v1", "ReplicaSet"),
        (Some(api_version), _) => (api_version, kind),
        (None, "Job") => ("batch/v1", kind),
        (None, _) => ("apps/v1", kind),
    };
    json!({"apiVersion": api_version, "kind": kind, "name": name, "uid": "", "controller": true})
}

/// Adds the name and the claimed volumes of the first pod of the `StatefulSet` called `name`.
fn add_identity(pod: &mut Value, name: &str, spec: &Value) {
    let ordinal = spec["ordinals"]["start"].as_u64().unwrap_or_default();
    let name = format!("{name}-{ordinal}");
    let claims = spec["volumeClaimTemplates"]
        .as_array()
        .into_iter()
        .flatten();
    let mut volumes: Vec<Value> = claims
        .filter_map(|claim| claim["metadata"]["name"].as_str())
        .map(|claim| json!({"name": claim, "persistentVolumeClaim": {"claimName": format!("{claim}-{name}")}}))
        .collect();
    pod["metadata"]["name"] = name.into();
    if volumes.is_empty() || !pod["spec"].is_object() {
        return;
    }
    // A claim replaces a volume of the same name in the template.
    let mut own = pod["spec"]["volumes"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    let claimed: HashSet<&Value> = volumes.iter().map(|claim| &claim["name"]).collect();
    own.retain(|own| !claimed.contains(&own["name"]));
    volumes.extend(own);
    pod["spec"]["volumes"] = volumes.into();
}

fn with_namespace(mut pod: Value, object: &Value, namespace: &str) -> Value {
    if pod["metadata"].is_object() {
        let own = object["metadata"]["namespace"].as_str();
        pod["metadata"]["namespace"] = own.unwrap_or(namespace).into();
    }
    pod
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::pod(json!({"kind": "Pod", "metadata": {"name": "w"}, "spec": {"x": 1}}), None)]
    #[case::deployment(json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "w"},
        "spec": {"template": {"spec": {"x": 1}}}}), Some(("apps/v1", "ReplicaSet")))]
    #[case::listed_job(json!({"kind": "Job", "metadata": {"name": "w"},
        "spec": {"template": {"spec": {"x": 1}}}}), Some(("batch/v1", "Job")))]
    #[case::custom_kind(json!({"apiVersion": "example.com/v1", "kind": "Job", "metadata": {"name": "w"},
        "spec": {"template": {"spec": {"x": 1}}}}), Some(("example.com/v1", "Job")))]
    #[case::cron_job(json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "w"},
        "spec": {"jobTemplate": {"spec": {"template": {"spec": {"x": 1}}}}}}), Some(("batch/v1", "Job")))]
    fn derives_pod_from_manifest(#[case] object: Value, #[case] expected: Option<(&str, &str)>) {
        let pod = pod_of(&object, "shop").unwrap();
        assert_eq!(
            (&pod["kind"], &pod["spec"]["x"]),
            (&json!("Pod"), &json!(1))
        );
        assert_eq!(pod["metadata"]["namespace"], "shop");
        let owner = &pod["metadata"]["ownerReferences"][0];
        let found = expected.map(|_| {
            let text = |key: &str| owner[key].as_str().unwrap();
            assert_eq!(text("name"), "w");
            (text("apiVersion"), text("kind"))
        });
        assert_eq!(found, expected);
    }

    #[rstest]
    #[case("StatefulSet", json!({}), json!("w-0"))]
    #[case("StatefulSet", json!({"ordinals": {"start": 5}}), json!("w-5"))]
    #[case("Deployment", json!({}), Value::Null)]
    #[case("DaemonSet", json!({}), Value::Null)]
    #[case("ReplicaSet", json!({}), Value::Null)]
    #[case("Job", json!({"completionMode": "Indexed"}), Value::Null)]
    fn only_pods_of_stateful_sets_have_a_name_at_admission(
        #[case] kind: &str,
        #[case] mut spec: Value,
        #[case] expected: Value,
    ) {
        spec["template"] = json!({"metadata": {"name": "ignored"}});
        let object = json!({"kind": kind, "metadata": {"name": "w"}, "spec": spec});
        let pod = pod_of(&object, "shop").unwrap();
        assert_eq!(pod["metadata"]["name"], expected);
    }

    #[test]
    fn claims_of_a_stateful_set_become_volumes() {
        let volumes = json!([{"name": "data", "emptyDir": {}}, {"name": "cache"}]);
        let object = json!({"kind": "StatefulSet", "metadata": {"name": "w"}, "spec": {
            "template": {"spec": {"volumes": volumes}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
        }});
        let claim = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data-w-0"}});
        let pod = pod_of(&object, "shop").unwrap();
        assert_eq!(pod["spec"]["volumes"], json!([claim, {"name": "cache"}]));
    }

    #[rstest]
    #[case(json!({"kind": "Service", "spec": {}}))]
    #[case(json!({"kind": "Deployment"}))]
    #[case(json!({"kind": "CronJob", "spec": null}))]
    #[case(json!("Pod"))]
    fn returns_none_without_a_pod_template(#[case] object: Value) {
        assert_eq!(pod_of(&object, "shop"), None);
    }
}
