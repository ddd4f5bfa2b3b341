//! Tests that KEDA scales an app on the calls that its shared instance has for it.

mod backlog;
mod instance;

use std::thread;

use serde_json::json;
use trilby_e2e::{
    Kube,
    modes::{TestApp, rolled_out},
};
use trilby_test_process::{output, summary};
use trilby_test_tools::Group;

use super::{apply_anywhere, load_image, replicas, source, tools, wait_until};
use crate::cluster::{
    load::{self, DAPR},
    shared::{SHARED, broker_with_timeout, ledger, live},
    stage::with_apps,
};

const SCALED_OBJECT: &str = include_str!("../../../../manifests/scaled-object.yaml");
/// Messages per second. Each takes a second to handle, so KEDA's target needs more than three pods.
const RATE: usize = 50;

#[test]
#[ignore = "needs the local cluster"]
fn app_scales_from_zero_to_three_and_back_without_losing_a_message() {
    with_apps(|_, apps| {
        install(apps.kube);
        broker_with_timeout(apps, "60s");
        let worker = TestApp {
            replicas: 0,
            event_delay_ms: 1000,
            ..TestApp::new("worker", SHARED)
        };
        worker.apply(apps).unwrap();
        rolled_out(apps, "deployment/worker-shared").unwrap();
        apps.kube
            .apply(&SCALED_OBJECT.replace("${NAMESPACE}", apps.kube.namespace()))
            .unwrap();
        // daprd's request for the app's subscriptions is a pending call too.
        wait_until(apps, "the app has started once", || {
            replicas(apps, "worker") > 0
        });
        wait_until(apps, "the app has no pods", || {
            apps.kube.pods("app=worker").unwrap().is_empty()
        });

        let mut published = 0;
        thread::scope(|scope| {
            let scaling = scope.spawn(|| {
                wait_until(apps, "three pods are ready", || {
                    live(apps, "app=worker").len() == 3
                });
            });
            for batch in (1..).take_while(|_| !scaling.is_finished()) {
                let url = format!("{DAPR}/publish/broker/worker");
                // The test app replaces `#` with the number of the call.
                let load = json!({"urls": [url], "body": format!("{batch}000#"), "rate": RATE, "seconds": 2});
                assert_eq!(load::run(apps, "front", &load)["failed"], 0);
                published += 2 * RATE;
            }
        });
        wait_until(apps, "the app has scaled to zero", || {
            replicas(apps, "worker") == 0
        });
        let counts = ledger(apps);
        assert_eq!(counts.len(), published);
        let repeated = counts.values().filter(|count| **count > 1).count();
        summary::outcome(format!(
            "Scaling from zero and back: {published} messages, none lost, {repeated} repeated."
        ));
    });
}

/// Installs KEDA's operator and metrics adapter from the manifests in its Go module.
fn install(kube: &Kube) {
    let kube = &kube.in_namespace("keda");
    let tools = tools(&[Group::Keda]);
    let config = source("keda", "github.com/kedacore/keda/v2").join("config/minimal");
    let manifests = output(kube.kubectl(&["kustomize"]).arg(config)).unwrap();
    let [operator, adapter] =
        ["keda/operator", "keda/adapter"].map(|name| load_image(name, &tools.path(name)));
    let manifests = manifests
        .replace("ghcr.io/kedacore/keda:main", &operator)
        .replace("ghcr.io/kedacore/keda-metrics-apiserver:main", &adapter)
        .replace("- /keda\n", "- /operator\n")
        .replace("- /keda-adapter\n", "- /adapter\n")
        .replace("imagePullPolicy: Always", "imagePullPolicy: Never");
    apply_anywhere(kube, &manifests);
    kube.wait_for_deployments().unwrap();
}
