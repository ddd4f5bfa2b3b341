//! Checks that the injector and the operator can change only the `caBundle` of their webhooks.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};
use trilby_test_process::{output, until};
use trilby_test_tools::ApiServer;

use crate::chart::{objects, of_kind, workspace};

const DENIED: &str = "may change only clientConfig.caBundle";
const DEADLINE: Duration = Duration::from_mins(1);

/// The webhook configurations to test. Each entry holds a service account and the webhook
/// configuration that this account may patch under RBAC.
const WEBHOOKS: [(&str, &str); 2] = [
    (
        "dapr-injector",
        "mutatingwebhookconfiguration/dapr-sidecar-injector",
    ),
    (
        "dapr-operator",
        "validatingwebhookconfiguration/dapr-resource-validation",
    ),
];

/// Returns malicious changes that redirect a webhook, widen its scope or weaken it. Each change is
/// a pair of a JSON pointer (relative to `/webhooks`) and a new value.
fn attacks() -> [(&'static str, Value); 8] {
    let elsewhere = json!({"url": "https://attacker.example"});
    let second = json!({"name": "second.attacker.example", "clientConfig": elsewhere,
        "sideEffects": "None", "admissionReviewVersions": ["v1"]});
    [
        ("0/clientConfig", elsewhere),
        ("0/clientConfig/service/namespace", json!("attacker")),
        ("0/rules/0/resources", json!(["secrets"])),
        ("0/namespaceSelector", json!({"matchLabels": {"a": "b"}})),
        ("0/objectSelector", json!({"matchLabels": {"a": "b"}})),
        (
            "0/matchConditions",
            json!([{"name": "all", "expression": "true"}]),
        ),
        ("0/timeoutSeconds", json!(30)),
        ("-", second),
    ]
}

/// Sends a JSON patch as a dry run. The request impersonates a service account in the Helm
/// release's namespace.
fn patch(
    api: &ApiServer,
    (account, object): (&str, &str),
    path: &str,
    value: &Value,
) -> Result<String> {
    let operations = json!([{"op": "add", "path": format!("/webhooks/{path}"), "value": value}]);
    let mut kubectl = api.kubectl();
    kubectl.arg(format!("--as=system:serviceaccount:dapr-system:{account}"));
    kubectl.args(["patch", object, "--type=json", "--dry-run=server"]);
    output(kubectl.args(["--patch", &operations.to_string()]))
}

fn is_denied(response: &Result<String>) -> bool {
    response
        .as_ref()
        .is_err_and(|error| format!("{error:#}").contains(DENIED))
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn a_stolen_token_cannot_redirect_a_webhook() {
    let folder = tempfile::tempdir().unwrap();
    let api = ApiServer::start(&workspace(), folder.path()).unwrap();
    for object in objects(&[]) {
        if object["apiVersion"] == "admissionregistration.k8s.io/v1" {
            api.apply("admission", &object.to_string()).unwrap();
        }
    }
    for webhook in WEBHOOKS {
        let is_enforced =
            || Ok(is_denied(&patch(&api, webhook, "0/timeoutSeconds", &json!(1))).then_some(()));
        until("the policy is enforced", DEADLINE, is_enforced).unwrap();
        patch(&api, webhook, "0/clientConfig/caBundle", &json!("UEVN")).unwrap();
        for (path, value) in attacks() {
            let response = patch(&api, webhook, path, &value);
            assert!(is_denied(&response), "{webhook:?} {path}: {response:?}");
            patch(&api, ("helm", webhook.1), path, &value).unwrap();
        }
    }
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn the_policy_is_omitted_if_disabled() {
    let disabled = objects(&[
        "dapr_rbac.admissionPolicies.enabled=false",
        "global.sharedInstances.enabled=false",
    ]);
    assert!(of_kind(&disabled, "ValidatingAdmissionPolicy").is_empty());
}
