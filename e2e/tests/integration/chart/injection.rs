//! Checks which pods depend on the injector, with an API server that cannot reach the injector.

use std::time::Duration;

use serde_json::{Value, json};
use trilby_test_process::until;
use trilby_test_tools::ApiServer;

use crate::chart::{named, objects, workloads, workspace};

const NAMESPACES: &str = "
{apiVersion: v1, kind: Namespace, metadata: {name: dapr-system}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: dapr-system}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: kube-system}}
";

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn only_pods_that_request_dapr_wait_for_the_injector() {
    let folder = tempfile::tempdir().unwrap();
    let api = ApiServer::start(&workspace(), folder.path()).unwrap();
    api.apply("namespaces", NAMESPACES).unwrap();
    let objects = objects(&[]);
    let webhook = named(
        &objects,
        "MutatingWebhookConfiguration",
        "dapr-sidecar-injector",
    );
    api.apply("webhook", &webhook.to_string()).unwrap();
    let create = |namespace: &str, mut metadata: Value| {
        metadata["name"] = "p".into();
        metadata["namespace"] = namespace.into();
        let spec = json!({"containers": [{"name": "c", "image": "i"}]});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        api.dry_run("pod", &pod.to_string())
    };
    for namespace in ["dapr-system", "kube-system"] {
        let calls_injector = || {
            let result = create(
                namespace,
                json!({"annotations": {"dapr.io/enabled": "true"}}),
            );
            let error = result.err().map(|error| format!("{error:#}"));
            Ok(error.filter(|error| error.contains("failed calling webhook")))
        };
        until(
            "an app needs the injector",
            Duration::from_mins(1),
            calls_injector,
        )
        .unwrap();
        create(namespace, json!({})).unwrap();
        create(namespace, json!({"annotations": {"other": "true"}})).unwrap();
    }
    for workload in workloads(&objects) {
        let metadata = &workload["spec"]["template"]["metadata"];
        create("dapr-system", metadata.clone()).unwrap();
    }
}
