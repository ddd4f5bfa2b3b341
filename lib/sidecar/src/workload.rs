//! Derives the pod that a controller would create from a workload manifest.

use serde_json::{Map, Value, json};

/// Returns `object` itself if it is a Pod. Otherwise, builds a pod from the pod template of
/// `object`, or returns `None` if there is no template. The pod is placed in `namespace` unless
/// `object` specifies a namespace.
pub fn pod_of(object: &Value, namespace: &str) -> Option<Value> {
    // Items of a list response have no `kind`, so a CronJob is detected by its job template.
    let pod = match &object["spec"]["jobTemplate"] {
        _ if object["kind"] == "Pod" => object.clone(),
        job if job.is_object() => {
            let mut job = job.clone();
            job["apiVersion"] = "batch/v1".into();
            job["kind"] = "Job".into();
            job["metadata"]["name"] = object["metadata"]["name"].clone();
            pod_from_template(&job)?
        }
        _ => pod_from_template(object)?,
    };
    Some(with_namespace(pod, object, namespace))
}

/// Returns the namespace of `object`, or `fallback` if it does not set one.
pub fn namespace_of<'a>(object: &'a Value, fallback: &'a str) -> &'a str {
    object["metadata"]["namespace"].as_str().unwrap_or(fallback)
}

fn pod_from_template(controller: &Value) -> Option<Value> {
    let template = controller["spec"]["template"].as_object()?;
    let name = controller["metadata"]["name"].as_str().unwrap_or_default();
    let mut pod: Map<String, Value> = template.clone();
    pod.insert("apiVersion".into(), "v1".into());
    pod.insert("kind".into(), "Pod".into());
    let mut pod = Value::Object(pod);
    if !pod["metadata"].is_object() {
        pod["metadata"] = json!({});
    }
    pod["metadata"]["generateName"] = format!("{name}-").into();
    pod["metadata"]["ownerReferences"] = json!([{"apiVersion": controller["apiVersion"],
        "kind": controller["kind"], "name": name, "uid": "", "controller": true}]);
    Some(pod)
}

fn with_namespace(mut pod: Value, object: &Value, namespace: &str) -> Value {
    if pod["metadata"].is_object() {
        pod["metadata"]["namespace"] = namespace_of(object, namespace).into();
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
        "spec": {"template": {"spec": {"x": 1}}}}), Some(("apps/v1", "Deployment")))]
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
    #[case(json!({"kind": "Service", "spec": {}}))]
    #[case(json!({"kind": "Deployment"}))]
    #[case(json!({"kind": "CronJob", "spec": null}))]
    #[case(json!("Pod"))]
    fn returns_none_without_a_pod_template(#[case] object: Value) {
        assert_eq!(pod_of(&object, "shop"), None);
    }
}
