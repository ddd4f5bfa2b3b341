//! Checks which workloads the API server sends to the operator's validating webhook.

use std::time::Duration;

use serde_json::{Value, json};
use trilby_test_process::until;
use trilby_test_tools::ApiServer;

use crate::chart::{named, objects, workspace};

fn workload(kind: &str, annotation: Option<&str>) -> Value {
    let annotations = annotation.map(|name| json!({name: "value"}));
    let mut template = json!({
        "metadata": {"labels": {"app": "shop"}, "annotations": annotations},
        "spec": {"containers": [{"name": "app", "image": "app"}]},
    });
    let (api_version, spec) = if kind == "CronJob" {
        template["spec"]["restartPolicy"] = "Never".into();
        let job = json!({"spec": {"template": template}});
        (
            "batch/v1",
            json!({"schedule": "@daily", "jobTemplate": job}),
        )
    } else {
        let selector = json!({"matchLabels": {"app": "shop"}});
        (
            "apps/v1",
            json!({"selector": selector, "template": template}),
        )
    };
    let metadata = json!({"generateName": "shop-", "namespace": "default"});
    json!({"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec})
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn only_workloads_with_an_annotation_for_trilby_reach_the_webhook() {
    let folder = tempfile::tempdir().unwrap();
    let api = ApiServer::start(&workspace(), folder.path()).unwrap();
    let objects = objects(&[]);
    let kind = "ValidatingWebhookConfiguration";
    let mut configuration = named(&objects, kind, "dapr-resource-validation").clone();
    // No operator runs, so each call of the webhook becomes an error.
    configuration["webhooks"][0]["failurePolicy"] = "Fail".into();
    api.apply("admission", &configuration.to_string()).unwrap();
    let is_sent = |kind: &str, annotation: Option<&str>| {
        let file = folder.path().join("workload.json");
        std::fs::write(&file, workload(kind, annotation).to_string()).unwrap();
        let mut kubectl = api.kubectl();
        kubectl.args(["create", "--filename"]).arg(&file);
        let Err(error) = trilby_test_process::output(&mut kubectl) else {
            return false;
        };
        let error = format!("{error:#}");
        assert!(error.contains("failed calling webhook"), "{error}");
        true
    };
    for kind in ["Deployment", "CronJob"] {
        let is_active = || Ok(is_sent(kind, Some("trilby.dev/mode")).then_some(()));
        until("the webhook is called", Duration::from_mins(1), is_active).unwrap();
        for name in ["trilby.dev/realy", "tribly.dev/mode", "dapr.io/mode"] {
            assert!(is_sent(kind, Some(name)), "{kind} {name}");
        }
        assert!(!is_sent(kind, Some("dapr.io/enabled")), "{kind}");
        assert!(!is_sent(kind, None), "{kind}");
    }
}

#[test]
#[ignore = "needs Helm"]
fn operator_gets_the_defaults_of_the_injector() {
    let objects = objects(&[r"dapr_sidecar_injector.sidecarDefaults.dapr\.io/app-protocol=grpcs"]);
    let operator = named(&objects, "Deployment", "dapr-operator");
    let args = operator["spec"]["template"]["spec"]["containers"][0]["args"].to_string();
    let expected = r#""--sidecar-defaults","{\"dapr.io/app-protocol\":\"grpcs\""#;
    assert!(args.contains(expected), "{args}");
}
