//! Tests that an annotated pod never starts without its sidecar, even while the control plane is
//! starting. An annotated pod without a sidecar is called a bare pod.

use std::{thread, time::Duration};

use anyhow::Result;
use serde_json::{Value, json};
use trilby_e2e::Kube;
use trilby_test_process::until;
use trilby_test_tools::Progress;

use crate::cluster::stage::{local_cluster, with_exclusive_cluster, with_exclusive_empty_cluster};

/// Number of pods to create immediately after an install.
const PODS: usize = 200;
const TIMEOUT: Duration = Duration::from_secs(30);
/// Default number of cluster restarts. `TRILBY_RESTARTS` overrides it.
const RESTARTS: usize = 2;

#[test]
#[ignore = "needs the local cluster"]
fn pods_created_right_after_install_get_a_sidecar() {
    with_exclusive_empty_cluster(|install, apps| {
        install.down().unwrap();
        install.up().unwrap();
        apps.kube
            .run(&["create", "namespace", apps.kube.namespace()])
            .unwrap();
        let items: Vec<_> = (0..PODS).map(waiting_pod).collect();
        let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
        // The webhook may be unreachable for a second after it is ready. Pods are rejected until
        // then, which is harmless for pods that a controller creates.
        let apply = || Ok(apps.kube.apply(&list.to_string()).ok());
        until("all pods are admitted", TIMEOUT, apply).unwrap();
        let (with, without) = sidecars(apps.kube).unwrap();
        assert_eq!((with, &without[..]), (PODS, &[][..]));
    });
}

/// Returns a pod that cannot be scheduled, so that the test can create 200 pods without using node
/// resources.
fn waiting_pod(number: usize) -> Value {
    let name = format!("waiting-{number}");
    let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": name});
    json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "annotations": annotations},
        "spec": {"nodeSelector": {"no-such": "node"},
            "containers": [{"name": "app", "image": "none"}]}})
}

#[test]
#[ignore = "needs the local cluster"]
fn cluster_restarts_leave_no_pod_without_a_sidecar() {
    let rounds = std::env::var("TRILBY_RESTARTS").map_or(RESTARTS, |text| text.parse().unwrap());
    with_exclusive_cluster(|install, apps| {
        for round in 1..=rounds {
            let bare = thread::scope(|scope| {
                let watched = scope.spawn(|| recreate_and_watch(apps.kube));
                local_cluster().restart(Progress).unwrap();
                install.ready().unwrap();
                apps.ready().unwrap();
                watched.join().unwrap()
            });
            let (with, without) = sidecars(apps.kube).unwrap();
            println!(
                "round {round}: {with} pods with a sidecar; without one: {without:?} now, \
                 {bare:?} during the restart"
            );
            assert!(with >= 2 && without.is_empty() && bare.is_empty());
        }
    });
}

/// Deletes all control plane and app pods as soon as the API server has restarted. Kubernetes
/// therefore creates the replacement pods while no Dapr service is running. This function then
/// watches the pods until both apps have sidecars again. Returns the names of all pods that were
/// seen without a sidecar.
fn recreate_and_watch(kube: &Kube) -> Vec<String> {
    let timeout = Duration::from_mins(3);
    let readyz = || kube.run(&["get", "--raw=/readyz", "--request-timeout=1s"]);
    until("the API server stops", timeout, || Ok(readyz().err())).unwrap();
    until("the API server is back", timeout, || Ok(readyz().ok())).unwrap();
    for kube in [&kube.control_plane(), kube] {
        let args = ["delete", "pods", "--selector=app", "--force"];
        kube.run(&args).unwrap();
    }
    let mut seen = Vec::new();
    until("the applications have sidecars again", timeout, || {
        let (with, without) = sidecars(kube)?;
        seen.extend(without);
        Ok((with >= 2).then_some(()))
    })
    .unwrap();
    seen
}

/// Returns the number of annotated pods with a sidecar, and the names of the annotated pods without
/// one.
fn sidecars(kube: &Kube) -> Result<(usize, Vec<String>)> {
    let pods = kube.json(&["get", "pods"])?;
    let pods = pods["items"].as_array().cloned().unwrap_or_default();
    let is_annotated = |pod: &&Value| pod["metadata"]["annotations"]["dapr.io/enabled"] == "true";
    let has_sidecar = |pod: &&Value| {
        let containers = pod["spec"]["containers"].as_array();
        containers.is_some_and(|list| list.iter().any(|container| container["name"] == "daprd"))
    };
    let (with, without): (Vec<_>, Vec<_>) = pods.iter().filter(is_annotated).partition(has_sidecar);
    let name = |pod: &Value| {
        pod["metadata"]["name"]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    Ok((with.len(), without.into_iter().map(name).collect()))
}
