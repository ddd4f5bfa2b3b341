use rstest::rstest;

use serde_json::json;

use super::*;

/// Builds a Deployment in the namespace `shop` with additional pod annotations. The Deployment has
/// the form of an item in a list response.
fn workload(annotations: &[(&str, &str)]) -> Value {
    let mut template = json!({
        "metadata": {"annotations": {"dapr.io/enabled": "true", "dapr.io/app-id": "checkout"}},
        "spec": {"containers": [{"name": "main"}], "volumes": [{"name": "data"}]},
    });
    for (key, value) in annotations {
        template["metadata"]["annotations"][key] = json!(value);
    }
    json!({"metadata": {"name": "checkout", "namespace": "shop"}, "spec": {"template": template}})
}

/// Returns the reason and message of each problem. The namespace contains only the Secret `there`
/// with the key `a`.
fn problems(annotations: &[(&str, &str)]) -> Vec<(&'static str, String)> {
    let template = Template::new("Deployment", workload(annotations));
    let presence = |secret: &str| match secret {
        "there" => Presence::Found(["a".into()].into()),
        _ => Presence::Missing,
    };
    let secrets = template.secrets().map(|name| (name.into(), presence(name)));
    let problems = template.problems("shop", false, &secrets.collect());
    problems
        .into_iter()
        .map(|problem| (problem.reason.name(), problem.text))
        .collect()
}

#[rstest]
#[case(("dapr.io/app-port", "abc"), "InvalidAnnotation", "dapr.io/app-port: \"abc\" ")]
#[case(("dapr.io/log-level", "verbose"), "InvalidAnnotation", "dapr.io/log-level: \"verbose\" ")]
#[case(("dapr.io/volume-mounts", "dat:/x"), "InvalidAnnotation", "dapr.io/volume-mounts: \"dat\" ")]
#[case(("dapr.io/app-id", "Check_out"), "InvalidAnnotation", "the injector rejects the workload's pods: dapr.io/app-id: ")]
#[case(("dapr.io/enabled", "yep"), "InvalidAnnotation", "dapr.io/enabled: \"yep\" ")]
#[case(("dapr.io/config", "x"), "ConfigurationNotFound", "dapr.io/config: there is no Configuration shop/x")]
#[case(("dapr.io/api-token-secret", "x"), "SecretNotFound", "dapr.io/api-token-secret: there is no Secret shop/x")]
#[case(("dapr.io/env-from-secret", "A=there:b"), "SecretKeyNotFound", "dapr.io/env-from-secret: Secret shop/there has no key \"b\"")]
fn problem_names_the_annotation(
    #[case] annotation: (&str, &str),
    #[case] reason: &str,
    #[case] start: &str,
) {
    let found = problems(&[annotation]);
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(found[0].0, reason);
    assert!(found[0].1.starts_with(start), "{found:?}");
}

#[rstest]
#[case(&[])]
#[case(&[("dapr.io/app-port", "3000"), ("dapr.io/volume-mounts", "data:/x")])]
#[case(&[("dapr.io/env-from-secret", "A=there:a")])]
#[case(&[("dapr.io/of-a-newer-release", "x"), ("dapr.io/sidecar-svc-annotations", "a=b")])]
#[case(&[("dapr.io/enabled", "false"), ("dapr.io/config", "x")])]
fn valid_template_has_no_problems(#[case] annotations: &[(&str, &str)]) {
    assert_eq!(problems(annotations), []);
}

/// Checks that the pod name is the app ID only where Kubernetes names a pod before admission.
#[rstest]
#[case("StatefulSet", true)]
#[case("Pod", true)]
#[case("Deployment", false)]
#[case("DaemonSet", false)]
#[case("Job", false)]
fn app_id_is_optional_for_named_pods(#[case] kind: &str, #[case] is_valid: bool) {
    let mut object = workload(&[("dapr.io/app-id", "")]);
    if kind == "Pod" {
        object = object["spec"]["template"].take();
        object["metadata"]["name"] = "checkout".into();
    }
    let found = Template::new(kind, object).problems("shop", true, &BTreeMap::new());
    assert_eq!(found.is_empty(), is_valid, "{found:?}");
}

#[test]
fn sidecar_may_mount_a_claim_of_a_stateful_set() {
    let mut object = workload(&[("dapr.io/volume-mounts", "state:/state")]);
    object["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "state"}}]);
    assert_eq!(Template::new("StatefulSet", object), Template::default());
}

#[test]
fn only_the_first_configuration_of_a_list_is_needed() {
    let template = Template::new("Deployment", workload(&[("dapr.io/config", "a,b")]));
    assert_eq!(template.configuration(), Some("a"));
}

#[rstest]
#[case("Complete", None)]
#[case("Failed", None)]
#[case("Suspended", Some("x"))]
fn finished_job_needs_nothing(#[case] condition: &str, #[case] expected: Option<&str>) {
    let mut job = workload(&[("dapr.io/config", "x")]);
    job["status"] = json!({"conditions": [{"type": condition, "status": "True"}]});
    assert_eq!(Template::new("Job", job).configuration(), expected);
}

#[test]
fn reports_annotations_placed_on_workload() {
    let mut misplaced = workload(&[]);
    misplaced["metadata"]["annotations"] =
        misplaced["spec"]["template"]["metadata"]["annotations"].take();
    let found = Template::new("Deployment", misplaced).problems("shop", true, &BTreeMap::new());
    let text = &found[0].text;
    assert!(
        text.contains("spec.template.metadata.annotations"),
        "{text}"
    );
}

#[test]
fn reports_on_cron_job_instead_of_its_jobs() {
    let mut job = workload(&[("dapr.io/config", "x")]);
    let metadata = json!({"name": "nightly", "namespace": "shop"});
    let cron_job = json!({"metadata": metadata, "spec": {"jobTemplate": {"spec": job["spec"]}}});
    assert_eq!(
        Template::new("CronJob", cron_job),
        Template::new("Job", job.clone())
    );
    job["metadata"]["ownerReferences"] = json!([{"kind": "CronJob", "name": "nightly"}]);
    assert_eq!(Template::new("Job", job), Template::default());
}

/// Checks that a misspelled `dapr.io/enabled` annotation is reported. The injector cannot warn
/// about this mistake, because the API server never calls the injector for such a pod.
#[test]
fn reports_misspelled_enabled_annotation() {
    let template = json!({"metadata": {"annotations": {"dapr.io/enable": "true"}}, "spec": {"containers": []}});
    let template = Template::new(
        "Deployment",
        json!({"metadata": {"name": "c"}, "spec": {"template": template}}),
    );
    let found = template.problems("shop", true, &BTreeMap::new());
    assert_eq!(
        found[0].text,
        "dapr.io/enable has no effect; did you mean dapr.io/enabled?"
    );
}

#[rstest]
#[case(json!({"spec": {"template": {"spec": {}}}}))]
#[case(json!({"spec": null}))]
#[case(json!([]))]
fn workloads_without_dapr_have_no_problems(#[case] workload: Value) {
    assert_eq!(Template::new("Deployment", workload), Template::default());
}

#[test]
fn keeps_only_the_warnings_that_it_reports() {
    let workload = workload(&[("dapr.io/volume-mounts", &"a,".repeat(1000))]);
    let template = Template::new("Deployment", workload);
    assert_eq!(template.warnings.len(), MAX_PROBLEMS);
}
