//! Runs the rollout controller against an API server that holds 5,000 workloads.

use std::{fs, process::Command, thread, time::Duration};

use serde_json::{Value, json};
use trilby_test_process::{CommandLine, Process, free_ports, output, program, until, usage};
use trilby_test_tools::ApiServer;

use crate::cluster::stage::workspace;

const NAMESPACES: usize = 50;
const WORKLOADS_PER_NAMESPACE: usize = 100;
const IMAGE: &str = "daprd:1";

#[test]
#[ignore = "needs the local cluster"]
fn controller_sends_no_requests_at_rest() {
    let folder = tempfile::tempdir().unwrap();
    let api = ApiServer::start(&workspace(), folder.path()).unwrap();
    populate(&api);
    let controller = start_controller(&api);
    let updated = [
        "get",
        "sidecarrollout",
        "dapr",
        "--namespace=default",
        "--output=jsonpath={.status.workloads.updated}",
    ];
    let expected = (NAMESPACES * WORKLOADS_PER_NAMESPACE).to_string();
    until("all workloads are counted", Duration::from_mins(2), || {
        Ok(output(api.kubectl().args(updated))
            .ok()
            .filter(|count| *count == expected))
    })
    .unwrap();
    // The controller still has to see its own writes.
    thread::sleep(Duration::from_secs(5));
    let before = requests(&api);
    thread::sleep(Duration::from_mins(1));
    assert_eq!(requests(&api), before);
    println!(
        "{expected} workloads: {:?}",
        usage::memory(controller.pid()).unwrap()
    );
}

fn populate(api: &ApiServer) {
    let crd = workspace().join("charts/dapr/crds/sidecarrollouts.yaml");
    api.apply("definition", &fs::read_to_string(crd).unwrap())
        .unwrap();
    api.await_crds().unwrap();
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "dapr-sidecar-rollouts", "namespace": "default"}});
    api.create("owner", &owner.to_string()).unwrap();
    thread::scope(|scope| {
        for number in 0..NAMESPACES {
            scope.spawn(move || {
                let namespace = format!("team-{number}");
                let list =
                    json!({"apiVersion": "v1", "kind": "List", "items": objects(&namespace)});
                api.create(&namespace, &list.to_string()).unwrap();
            });
        }
    });
}

fn objects(namespace: &str) -> Vec<Value> {
    let mut objects = vec![
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}),
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": namespace}}),
    ];
    for number in 0..WORKLOADS_PER_NAMESPACE {
        objects.extend(workload(namespace, &format!("service-{number}")));
    }
    objects
}

/// Returns a Deployment and its two pods.
fn workload(namespace: &str, name: &str) -> [Value; 3] {
    let labels = json!({
        "app": name, "dapr.io/app-id": name, "dapr.io/sidecar-injected": "true", "pod-template-hash": "7c9d8",
    });
    let annotations = json!({"dapr.io/enabled": "true", "dapr.io/app-id": name});
    let spec = json!({"containers": [{"name": "app", "image": "app:1"}, {"name": "daprd", "image": IMAGE}]});
    let owner = json!({
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{name}-7c9d8"), "uid": name, "controller": true,
    });
    let pod = |suffix: &str| {
        let metadata = json!({
            "name": format!("{name}-7c9d8-{suffix}"), "namespace": namespace,
            "labels": labels, "annotations": annotations, "ownerReferences": [owner],
        });
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    };
    let template =
        json!({"metadata": {"labels": labels, "annotations": annotations}, "spec": spec});
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name, "namespace": namespace},
        "spec": {"replicas": 2, "selector": {"matchLabels": {"app": name}}, "template": template},
    });
    [deployment, pod("x4k2p"), pod("b8n5q")]
}

fn start_controller(api: &ApiServer) -> Process {
    let [healthz, metrics] = free_ports().unwrap();
    let mut command = Command::new(program("rollouts"));
    command.env("DAPR_UNSAFE_SKIP_CONTAINER_UID_GID_CHECK", "true");
    command.args([
        "--namespace=default",
        "--disable-leader-election",
        "--image",
        IMAGE,
    ]);
    let flags = CommandLine::default().monitoring_ports(healthz, metrics);
    Process::spawn(command.args(flags.kubeconfig(api.kubeconfig()))).unwrap()
}

/// Returns the API server's request counters for the controller's resources, except for watches.
fn requests(api: &ApiServer) -> Vec<String> {
    let metrics = output(api.kubectl().args(["get", "--raw=/metrics"])).unwrap();
    let is_relevant = |line: &&str| {
        let has_resource = |resource: &&str| line.contains(&format!("resource=\"{resource}\""));
        line.starts_with("apiserver_request_total")
            && !line.contains("WATCH")
            && ["pods", "deployments", "sidecarrollouts"]
                .iter()
                .any(has_resource)
    };
    let counters: Vec<_> = metrics
        .lines()
        .filter(is_relevant)
        .map(str::to_owned)
        .collect();
    assert!(!counters.is_empty());
    counters
}
