//! Tests the `OpenFunction` integration. Only the Function CRD is installed, and the test stands in
//! for the `OpenFunction` controllers.

use std::time::Duration;

use serde_json::Value;
use trilby_e2e::{Apps, modes::rolled_out};

use crate::cluster::{load::wait_for_response, stage::with_apps};

const KIND: &str = include_str!("../../../../manifests/openfunction.yaml");
const MANIFEST: &str = include_str!("../../../../manifests/function.yaml");
/// Timeout for the operator to react. The timeout is long because the operator checks only
/// periodically whether the Function CRD exists.
const TIMEOUT: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs the local cluster"]
fn function_with_a_shared_mode_uses_a_shared_instance() {
    with_apps(|_, apps| {
        let (function, workload) = MANIFEST.split_once("---\n").unwrap();
        apps.kube.apply(KIND).unwrap();
        let established = ["wait", "--for=condition=Established", "--timeout=1m"];
        let kind = ["crd", "functions.core.openfunction.io"];
        apps.kube.run(&[&established[..], &kind].concat()).unwrap();
        let applied = apps.kube.apply(function).unwrap();
        println!("{applied}");
        let function = stored(apps);
        let annotations = &function["spec"]["serving"]["annotations"];
        let service_mode = &annotations["openfunction.io/dapr-service-mode"];
        let mode = &annotations["trilby.dev/mode"];
        assert_eq!(
            (service_mode, mode),
            (&"none".into(), &"shared-deployment".into())
        );
        let workload = workload
            .replace("${IMAGE}", &apps.image)
            .replace("${NAMESPACE}", apps.kube.namespace())
            .replace("${SERVICE_MODE}", service_mode.as_str().unwrap())
            .replace("${MODE}", mode.as_str().unwrap())
            .replace("${UID}", function["metadata"]["uid"].as_str().unwrap());
        apps.kube.apply(&workload).unwrap();
        rolled_out(apps, "deployment/sink").unwrap();
        wait_for_response(apps, "sink", "call/back/hello", TIMEOUT);
        let id = format!("sink-{}", apps.kube.namespace());
        wait_for_response(apps, "back", &format!("call/{id}/hello"), TIMEOUT);
        assert_eq!(bound(apps, &id), [Value::from("Function/sink")]);
        apps.kube.run(&[&["delete"], &kind[..]].concat()).unwrap();
    });
}

fn stored(apps: &Apps<'_>) -> Value {
    let args = ["get", "function", "sink"];
    apps.kube.json(&args).unwrap()
}

/// Returns `status.boundWorkloads` of a shared instance. The entries should name the Function, not
/// the Function's Deployment.
fn bound(apps: &Apps<'_>, id: &str) -> Vec<Value> {
    let instance = apps.kube.json(&["get", "shared", id]).unwrap();
    let workloads = instance["status"]["boundWorkloads"].as_array().cloned();
    workloads.unwrap_or_default()
}
