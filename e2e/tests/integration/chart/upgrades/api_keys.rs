//! Checks that an upgrade does not turn off the API keys that exist.

use rstest::rstest;
use serde_json::json;

use super::release::{Apply::ServerSide, Chart::Trilby, Release};

#[rstest]
#[ignore = "needs Helm and kube-apiserver"]
fn keys_must_be_deleted_before_they_are_turned_off(#[values(false, true)] namespaced: bool) {
    let scope = &*format!("global.rbac.namespaced={namespaced}");
    let enabled = [scope, "global.sharedInstances.apiKeys=true"];
    let release = Release::install(Trilby, ServerSide, &enabled);
    let key = json!({
        "apiVersion": "trilby.dev/v1alpha1", "kind": "ApiKey",
        "metadata": {"name": "partner"}, "spec": {"appId": "shop"},
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, key.to_string()).unwrap();
    release.kubectl(&["create", "-f", file.path().to_str().unwrap()]);

    let texts = ["dapr-system/partner", "global.sharedInstances.apiKeys"];
    release.assert_refused(&[scope], &texts);
    let without_instances = [&enabled[..], &["global.sharedInstances.enabled=false"]].concat();
    release.assert_refused(&without_instances, &texts);
    release.upgrade(Trilby, &enabled).unwrap();

    release.kubectl(&["delete", "apikey", "partner"]);
    release.upgrade(Trilby, &[scope]).unwrap();
}
