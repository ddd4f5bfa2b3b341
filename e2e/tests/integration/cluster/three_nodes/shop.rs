//! Deploys the shop with two pods of each app on different nodes.

use anyhow::Result;
use serde_json::{Value, json};
use trilby_e2e::{
    Apps, Install,
    shop::{APPS, Shop},
};

/// The node that never fails. It has a taint, so it runs only the pods that name it.
pub(super) const STABLE_NODE: &str = "node-1";

/// Deploys the shop in the given `trilby.dev/mode`, and waits until all its pods are ready.
pub(super) fn deploy(install: &Install<'_>, apps: &Apps<'_>, mode: &str) -> Result<()> {
    let kube = apps.kube;
    Shop::install(install.workspace, install.kube)?
        .with_graceful_shutdown()
        .with_deployments(|deployment| place(deployment, mode))
        .deploy(kube)?;
    if mode == "shared-deployment" {
        kube.run(&[&["scale", "--replicas=2", "sharedinstance"][..], &APPS].concat())?;
    }
    kube.wait_for_deployments()
}

fn place(deployment: &mut Value, mode: &str) {
    let name = deployment["metadata"]["name"].clone();
    let is_app = APPS.iter().any(|app| name == *app);
    deployment["spec"]["replicas"] = json!(if is_app { 2 } else { 1 });
    let template = &mut deployment["spec"]["template"];
    if is_app {
        template["metadata"]["annotations"]["trilby.dev/mode"] = json!(mode);
        template["spec"]["topologySpreadConstraints"] = json!([{
            "maxSkew": 1, "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "DoNotSchedule", "nodeTaintsPolicy": "Honor",
            "labelSelector": {"matchLabels": {"app": name}},
        }]);
    } else {
        template["spec"]["nodeName"] = json!(STABLE_NODE);
    }
}
