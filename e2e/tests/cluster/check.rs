//! `trilby check` and the console ask real sidecars what they have loaded.

use std::{collections::BTreeSet, process::Command, time::Duration};

use serde_json::{Value, json};
use trilby_cluster::{output, until};
use trilby_e2e::{Apps, Install};

use crate::stage::{local_cluster, stage, workspace};

const SOON: Duration = Duration::from_mins(2);

#[test]
fn a_component_that_sidecars_do_without_is_found() {
    stage(|install, apps| {
        install_console(install);
        assert_eq!(found(apps), BTreeSet::new());
        let component = json!({
            "apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": "cache"}, "scopes": ["back"],
            "spec": {"type": "state.redis", "version": "v1", "ignoreErrors": true,
                "metadata": [{"name": "redisHost", "value": "nowhere:6379"}]},
        });
        apps.kube.apply(&component.to_string()).unwrap();
        let expected = BTreeSet::from(["ResourceNotLoaded of back".to_owned()]);
        let checked = || Ok((found(apps) == expected).then_some(()));
        until("trilby check finds it", SOON, checked).unwrap();
        let namespace = apps.kube.namespace();
        let gauge = format!(
            r#"reason="ResourceNotLoaded",severity="critical",namespace="{namespace}"}} 1"#
        );
        let counted = || Ok(console_metrics(apps).contains(&gauge).then_some(()));
        until("the console finds it", SOON, counted).unwrap();
        let log = apps
            .kube
            .run(&["logs", "deployment/dapr-dashboard"])
            .unwrap();
        assert!(!log.contains("forbidden"), "its role lacks a right: {log}");
        output(&mut apps.kube.helm(&["uninstall", "dapr-dashboard"])).unwrap();
    });
}

fn install_console(install: &Install<'_>) {
    let (registry, tag) = (&install.images.registry, &install.images.tag);
    let words = ["install", "dapr-dashboard", "--take-ownership", "--wait"];
    let mut helm = install.kube.helm(&words);
    helm.arg(install.workspace.join("charts/dapr-dashboard"));
    output(helm.arg(format!("--set=image.registry={registry},image.tag={tag}"))).unwrap();
}

/// What is worse than advice in the namespace; all has to be checked.
fn found(apps: &Apps<'_>) -> BTreeSet<String> {
    let mut check = Command::new(workspace().join("target/release/trilby"));
    check.args(["check", "-ojson", "--namespace", apps.kube.namespace()]);
    check.env("KUBECONFIG", local_cluster().kubeconfig());
    let said: Value = serde_json::from_slice(&check.output().unwrap().stdout).unwrap();
    assert_eq!(said["reports"][0]["notRead"], json!([]));
    let findings = said["reports"][0]["findings"].as_array().unwrap().iter();
    let text = |it: &Value| it.as_str().unwrap().to_owned();
    let urgent = findings.filter(|it| it["severity"] != "advice");
    urgent
        .map(|it| format!("{} of {}", text(&it["reason"]), text(&it["object"]["name"])))
        .collect()
}

fn console_metrics(apps: &Apps<'_>) -> String {
    let pods = apps.kube.pods("app=dapr-dashboard").unwrap();
    let (namespace, pod) = (
        apps.kube.namespace(),
        pods[0]["metadata"]["name"].as_str().unwrap(),
    );
    let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}:9090/proxy/metrics");
    apps.kube.request(&path, None).unwrap()
}
