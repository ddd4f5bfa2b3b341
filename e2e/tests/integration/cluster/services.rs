//! Tests that the Service `<app-id>-dapr` reaches every workload with the app ID.

use std::{collections::BTreeSet, thread, time::Instant};

use serde_json::{Value, json};
use trilby_e2e::{Kube, load::Outcome, pod};
use trilby_test_process::until;

use crate::cluster::{
    late::DISCOVERY_TIMEOUT,
    load::{self, DAPR},
    stage::{with_apps, with_shutdown_delay},
};

#[test]
#[ignore = "needs the local cluster"]
fn service_reaches_every_workload_of_an_app() {
    with_shutdown_delay(|_, apps| {
        let kube = apps.kube;
        let labels = |name: &str| json!({"matchLabels": {"app": name}});
        let expression = json!({"key": "app", "operator": "In", "values": ["expr"]});
        let expressions = json!({"matchExpressions": [expression]});
        deploy(kube, "Deployment", "blue", "shop", &labels("blue"));
        deploy(kube, "Deployment", "expr", "expr", &expressions);
        deploy(kube, "DaemonSet", "pernode", "pernode", &labels("pernode"));
        for (app_id, name) in [("shop", "blue"), ("expr", "expr"), ("pernode", "pernode")] {
            wait_for_endpoints(kube, app_id, &[name]);
            let path = format!("call/{app_id}/hello");
            load::wait_for_response(apps, "front", &path, DISCOVERY_TIMEOUT);
        }
        let service = || kube.json(&["get", "service", "shop-dapr"]).unwrap();
        let before = service();
        let mut outcome = Outcome::default();
        let urls = [format!("{DAPR}/invoke/shop/method/hello")];
        thread::scope(|scope| {
            let switching = scope.spawn(|| {
                deploy(kube, "Deployment", "green", "shop", &labels("green"));
                switch_back_and_forth(kube);
            });
            while !switching.is_finished() {
                outcome.add(Instant::now(), &load::call(apps, "front", &urls, 20, 2));
            }
        });
        assert!(outcome.calls > 0 && outcome.failed == 0, "{outcome:?}");
        assert_eq!(service()["metadata"]["uid"], before["metadata"]["uid"]);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn rejected_service_is_reported_on_the_workload() {
    with_apps(|_, apps| {
        let kube = apps.kube;
        kube.run(&["create", "quota", "full", "--hard=services=0"])
            .unwrap();
        let status = "--for=jsonpath={.status.used.services}";
        kube.run(&["wait", status, "quota/full", "--timeout=1m"])
            .unwrap();
        deploy(
            kube,
            "Deployment",
            "blue",
            "shop",
            &json!({"matchLabels": {"app": "blue"}}),
        );
        let selector = "reason=ServiceRejected,involvedObject.name=blue";
        until(
            "the Event has the API server's reason",
            DISCOVERY_TIMEOUT,
            || {
                let has_reason = |event: &Value| {
                    let message = event["message"].as_str().unwrap_or_default();
                    message.contains("exceeded quota")
                };
                Ok(kube.events(selector)?.into_iter().find(has_reason))
            },
        )
        .unwrap();
        kube.run(&["delete", "quota", "full"]).unwrap();
        wait_for_endpoints(kube, "shop", &["blue"]);
    });
}

/// Moves the app `shop` from `blue` to `green` and back. Then deletes `blue`, and waits until calls
/// reach the new pod of `green`.
fn switch_back_and_forth(kube: &Kube) {
    let scale = |name, replicas| kube.run(&["scale", "deployment", name, replicas]).unwrap();
    for (from, to) in [("blue", "green"), ("green", "blue")] {
        wait_for_endpoints(kube, "shop", &["blue", "green"]);
        wait_for_call_to(kube, to);
        scale(from, "--replicas=0");
        wait_for_endpoints(kube, "shop", &[to]);
        scale(from, "--replicas=1");
    }
    wait_for_endpoints(kube, "shop", &["blue", "green"]);
    wait_for_call_to(kube, "green");
    kube.run(&["delete", "deployment", "blue"]).unwrap();
    wait_for_endpoints(kube, "shop", &["green"]);
    wait_for_call_to(kube, "green");
}

/// Waits until a call reaches the pod of this workload. The caller's daprd caches addresses, so it
/// learns about a new pod later than the Service does.
fn wait_for_call_to(kube: &Kube, workload: &str) {
    until(
        &format!("calls reach {workload}"),
        DISCOVERY_TIMEOUT,
        || {
            let response = kube.call(&pod(kube, "front")?, "call/shop/hello", None)?;
            Ok((response == pod(kube, workload)?).then_some(()))
        },
    )
    .unwrap();
}

/// Creates a workload from the pod template of `back`. Its pods have the label `app: <name>`.
fn deploy(kube: &Kube, kind: &str, name: &str, app_id: &str, selector: &Value) {
    let mut back = kube.json(&["get", "deployment", "back"]).unwrap();
    let mut template = back["spec"]["template"].take();
    template["metadata"]["labels"] = json!({"app": name});
    template["metadata"]["annotations"]["dapr.io/app-id"] = app_id.into();
    template["spec"]["containers"][0]["env"] = json!([{"name": "HOST_ACTORS", "value": "false"}]);
    let workload = json!({
        "apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name},
        "spec": {"selector": selector, "template": template},
    });
    kube.apply(&workload.to_string()).unwrap();
}

/// Waits until the ready endpoints of an app's Service belong to exactly these workloads.
fn wait_for_endpoints(kube: &Kube, app_id: &str, workloads: &[&str]) {
    let path = format!("endpointslices?labelSelector=kubernetes.io/service-name={app_id}-dapr");
    let expected: BTreeSet<&str> = workloads.iter().copied().collect();
    let condition = format!("{app_id}-dapr reaches {workloads:?}");
    until(&condition, DISCOVERY_TIMEOUT, || {
        let slices = kube.get("discovery.k8s.io/v1", &path)?;
        let slices = slices["items"].as_array().into_iter().flatten();
        let reached: BTreeSet<&str> = slices
            .filter_map(|slice| slice["endpoints"].as_array())
            .flatten()
            .filter(|endpoint| endpoint["conditions"]["ready"] == true)
            .filter_map(|endpoint| endpoint["targetRef"]["name"].as_str()?.split('-').next())
            .collect();
        Ok((reached == expected).then_some(()))
    })
    .unwrap();
}
