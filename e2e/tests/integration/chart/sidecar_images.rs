//! Checks the protection of the sidecar images that a rollout selects.

use std::{fs, time::Duration};

use serde_json::json;
use trilby_test_process::{output, until};
use trilby_test_tools::ApiServer;

use crate::chart::{objects, workspace};

const IMAGES: &str = "dapr-sidecar-images";
const CONTROLLER: &str = "dapr-sidecar-rollouts";
const RELEASED: &str = "example.test/daprd:2";
const VALUES: [&str; 3] = [
    "global.sidecarRollouts.enabled=true",
    "dapr_sidecar_injector.shutdownDelaySeconds=25",
    "dapr_sidecar_injector.image.name=example.test/daprd:2",
];

/// `kubectl replace` erases the data of each object that is in the manifests.
#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn chart_renders_the_owner_of_the_images_but_not_the_images() {
    let objects = objects(&VALUES);
    let has_config_map = |name: &str| {
        let mut objects = objects.iter();
        objects.any(|object| object["kind"] == "ConfigMap" && object["metadata"]["name"] == name)
    };
    assert!(has_config_map(CONTROLLER));
    assert!(!has_config_map(IMAGES));
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn controller_can_write_only_the_images_of_the_release() {
    let folder = tempfile::tempdir().unwrap();
    let flags = ["--authorization-mode=RBAC"];
    let api = ApiServer::start_with_flags(&workspace(), folder.path(), &flags).unwrap();
    output(api.kubectl().args(["create", "namespace", "dapr-system"])).unwrap();
    for object in objects(&VALUES) {
        let kind = object["kind"].as_str().unwrap();
        let name = object["metadata"]["name"].as_str().unwrap();
        let is_access = kind.starts_with("Role") || kind.starts_with("ValidatingAdmissionPolicy");
        if is_access && name.starts_with(CONTROLLER) {
            api.apply("access", &object.to_string()).unwrap();
        }
    }
    let file = folder.path().join("images.json");
    let account = format!("--as=system:serviceaccount:dapr-system:{CONTROLLER}");
    let write = |command: &[&str], name: &str, image: &str| {
        let object = json!({"apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": name, "namespace": "dapr-system"}, "data": {"default": image}});
        fs::write(&file, object.to_string()).unwrap();
        let mut kubectl = api.kubectl();
        kubectl.args(command).args([&account, "--validate=false"]);
        output(kubectl.arg("--filename").arg(&file)).map_err(|error| format!("{error:#}"))
    };
    let is_enforced = || {
        let error = write(&["create", "--dry-run=server"], IMAGES, "evil").err();
        Ok(error.filter(|error| error.contains("may add only")))
    };
    until(
        "the policy is enforced",
        Duration::from_mins(1),
        is_enforced,
    )
    .unwrap();

    let error = write(&["create"], "other", RELEASED).unwrap_err();
    assert!(error.contains("may write only"), "{error}");
    write(&["create"], IMAGES, RELEASED).unwrap();
    write(&["replace"], IMAGES, RELEASED).unwrap();
    let error = write(&["replace"], IMAGES, "evil").unwrap_err();
    assert!(error.contains("may add only"), "{error}");
}
