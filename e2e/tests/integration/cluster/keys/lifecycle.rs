//! Checks that a key keeps its restrictions when it expires, and when its instance is deleted.

use std::time::Duration;

use serde_json::json;
use trilby_e2e::Apps;
use trilby_test_process::until;

use super::request::{Client, Request, url};
use crate::cluster::{shared::patch_spec, stage::without_apps};

const TIMEOUT: Duration = Duration::from_mins(3);

#[test]
#[ignore = "needs the local cluster"]
fn configuration_outlasts_the_expiry_of_the_key_and_the_deletion_of_the_instance() {
    without_apps(|_, apps| {
        let denied = json!([{"name": "metadata", "version": "v1", "protocol": "http"}]);
        let configuration = json!({
            "apiVersion": "dapr.io/v1alpha1", "kind": "Configuration",
            "metadata": {"name": "strict"}, "spec": {"api": {"denied": denied}},
        });
        apps.kube.apply(&configuration.to_string()).unwrap();
        let key = Client::with_key(apps, "key", "outside", "");
        let restricted =
            json!({"annotations": {"dapr.io/config": "strict"}, "idle": {"after": "1s"}});
        patch_spec(apps, "shared/outside", &restricted);
        let is_restricted =
            || Ok(metadata(apps, &key).filter(|response| !response.contains(" 200")));
        until("the Configuration applies", TIMEOUT, is_restricted).unwrap();

        patch_spec(apps, "apikey/key", &json!({"expiresAfter": "1s"}));
        wait_for_no_pods(apps);
        patch_spec(apps, "apikey/key", &json!({"expiresAfter": "1h"}));
        assert_restricted(apps, &key);

        apps.kube
            .run(&["delete", "shared/outside", "--cascade=foreground"])
            .unwrap();
        assert_restricted(apps, &key);
    });
}

fn wait_for_no_pods(apps: &Apps<'_>) {
    let is_empty = || {
        Ok(apps
            .kube
            .pods("trilby.dev/instance=outside")?
            .is_empty()
            .then_some(()))
    };
    until("the instance has no pods", TIMEOUT, is_empty).unwrap();
}

/// Returns daprd's response to a request for its metadata, or `None` if daprd cannot be reached.
fn metadata(apps: &Apps<'_>, key: &Client) -> Option<String> {
    let client = Client {
        url: url(apps, "outside", 3520),
        ..key.clone()
    };
    let response = client.send(&Request::get("/v1.0/metadata"));
    response.contains("application/json").then_some(response)
}

fn assert_restricted(apps: &Apps<'_>, key: &Client) {
    let response = until("daprd responds", TIMEOUT, || Ok(metadata(apps, key))).unwrap();
    assert!(!response.contains(" 200"), "{response}");
}
