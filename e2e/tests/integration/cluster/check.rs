//! Tests the findings of `trilby check` and the console that need real sidecars.

use std::{collections::BTreeSet, process::Command, time::Duration};

use serde_json::{Value, json};
use trilby_e2e::{Apps, Install, modes::TestApp};
use trilby_test_process::{output, program, until};

use crate::cluster::{
    load::{self, DAPR},
    shared::{SHARED, broker},
    stage::{local_cluster, with_apps, with_resources},
};

const TIMEOUT: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs the local cluster"]
fn reports_component_that_sidecars_failed_to_load() {
    with_apps(|install, apps| {
        install_console(install);
        assert_eq!(finding_names(apps), BTreeSet::new());
        let component = json!({
            "apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": "cache"}, "scopes": ["back"],
            "spec": {"type": "state.redis", "version": "v1", "ignoreErrors": true,
                "metadata": [{"name": "redisHost", "value": "nowhere:6379"}]},
        });
        apps.kube.apply(&component.to_string()).unwrap();
        let expected = BTreeSet::from(["ResourceNotLoaded of back".to_owned()]);
        let checked = || Ok((finding_names(apps) == expected).then_some(()));
        until("trilby check reports the finding", TIMEOUT, checked).unwrap();
        let namespace = apps.kube.namespace();
        let gauge = format!(
            r#"reason="ResourceNotLoaded",severity="critical",namespace="{namespace}"}} 1"#
        );
        let counted = || Ok(console_metrics(apps).contains(&gauge).then_some(()));
        until("the console reports the finding", TIMEOUT, counted).unwrap();
        let log = apps
            .kube
            .run(&["logs", "deployment/dapr-dashboard"])
            .unwrap();
        assert!(
            !log.contains("forbidden"),
            "the console's role lacks a permission: {log}"
        );
        output(&mut apps.kube.helm(&["uninstall", "dapr-dashboard"])).unwrap();
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn names_only_the_workflows_that_have_stalled() {
    with_resources(|_, apps| {
        broker(apps);
        for (name, mode) in [("beside", Some("sidecar")), ("bound", SHARED)] {
            let app = TestApp {
                workflows: true,
                ..TestApp::new(name, mode)
            };
            app.up(apps).unwrap();
            // In this order, the others are as old as the stalled workflow.
            for (workflow, seconds) in [("trip", 0), ("trip", 3600), ("stall", 0)] {
                start_workflow(apps, name, workflow, seconds);
            }
        }
        let both_stalled = || {
            let mut found = findings(apps);
            found.retain(|finding| finding["reason"] == "WorkflowStalled");
            Ok((found.len() == 2).then_some(found))
        };
        for finding in until("both apps have a finding", TIMEOUT, both_stalled).unwrap() {
            let message = finding["message"].as_str().unwrap();
            assert!(message.ends_with("(1): stall-0"), "{finding}");
        }
    });
}

/// Starts the instance `WORKFLOW-SECONDS`. A new sidecar is ready before its worker has connected.
fn start_workflow(apps: &Apps<'_>, app: &str, workflow: &str, seconds: u32) {
    let id = format!("{workflow}-{seconds}");
    let start = format!("{DAPR}/workflows/dapr/{workflow}/start?instanceID={id}");
    let load = json!({"urls": [start], "body": seconds.to_string(), "rate": 1, "seconds": 1});
    let exists = || {
        load::run(apps, app, &load);
        let status = load::call(apps, app, &[format!("{DAPR}/workflows/dapr/{id}")], 1, 1);
        Ok((status["failed"] == 0).then_some(()))
    };
    until("the workflow exists", TIMEOUT, exists).unwrap();
}

fn install_console(install: &Install<'_>) {
    let registry = &install.images.registry;
    let tag = &install.images.tag;
    let args = ["install", "dapr-dashboard", "--take-ownership", "--wait"];
    let mut helm = install.kube.helm(&args);
    helm.arg(install.workspace.join("charts/dapr-dashboard"));
    output(helm.arg(format!("--set=image.registry={registry},image.tag={tag}"))).unwrap();
}

/// Runs `trilby check` on the namespace and returns the findings. Asserts that the command was able
/// to read all the data that it needs.
fn findings(apps: &Apps<'_>) -> Vec<Value> {
    let mut check = Command::new(program("trilby"));
    check.args(["check", "-ojson", "--namespace", apps.kube.namespace()]);
    check.arg("--workflows");
    check.env("KUBECONFIG", local_cluster().kubeconfig());
    let report: Value = serde_json::from_slice(&check.output().unwrap().stdout).unwrap();
    assert_eq!(report["reports"][0]["notRead"], json!([]));
    report["reports"][0]["findings"].as_array().unwrap().clone()
}

/// Returns the reasons and the objects of the findings with a severity above "advice".
pub(crate) fn finding_names(apps: &Apps<'_>) -> BTreeSet<String> {
    let findings = findings(apps).into_iter();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let urgent = findings.filter(|finding| finding["severity"] != "advice");
    urgent
        .map(|finding| {
            format!(
                "{} of {}",
                text(&finding["reason"]),
                text(&finding["object"]["name"])
            )
        })
        .collect()
}

fn console_metrics(apps: &Apps<'_>) -> String {
    let pods = apps.kube.pods("app=dapr-dashboard").unwrap();
    let namespace = apps.kube.namespace();
    let pod = pods[0]["metadata"]["name"].as_str().unwrap();
    let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}:9090/proxy/metrics");
    apps.kube.request(&path, None).unwrap()
}
