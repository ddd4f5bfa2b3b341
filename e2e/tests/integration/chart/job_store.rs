//! Checks against a real API server that a release can switch its job store only as
//! `docs/guides/scheduler-postgresql.md` describes.

use serde_json::json;
use trilby_test_process::output;
use trilby_test_tools::ApiServer;

use crate::chart::{named, objects, upgrade, workspace};

const SCHEDULER: &str = "dapr-scheduler-server";
const POSTGRES: &str = "dapr_scheduler.postgres.secretName=jobs";
const PAUSED: &str = "dapr_scheduler.paused=true";
const CLAIM: &str = "dapr-scheduler-data-dir-dapr-scheduler-server-0";
const WOULD_SWITCH: &str = "would switch the scheduler's job store";

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn helm_switches_the_store_only_in_the_steps_of_the_guide() {
    let folder = tempfile::tempdir().unwrap();
    let api = &ApiServer::start(&workspace(), folder.path()).unwrap();
    upgrade(api, &[]).unwrap();
    create_claim(api);
    assert_refused(api, &[POSTGRES], WOULD_SWITCH);

    upgrade(api, &[PAUSED]).unwrap();
    assert_refused(api, &[PAUSED, POSTGRES], WOULD_SWITCH);
    delete(api, "statefulset", SCHEDULER);
    assert_refused(api, &[POSTGRES], WOULD_SWITCH);
    upgrade(api, &[PAUSED, POSTGRES]).unwrap();
    assert_refused(api, &[POSTGRES], CLAIM);
    delete(api, "pvc", CLAIM);
    upgrade(api, &[POSTGRES]).unwrap();

    // `dapr upgrade` drops all values like this.
    assert_refused(api, &[], WOULD_SWITCH);
    delete(api, "statefulset", SCHEDULER);
    assert_refused(api, &[PAUSED], WOULD_SWITCH);
    upgrade(api, &[PAUSED, POSTGRES]).unwrap();
    delete(api, "statefulset", SCHEDULER);
    upgrade(api, &[PAUSED]).unwrap();
}

/// `GitOps` tools render the chart without its checks. With in-memory storage, neither
/// `StatefulSet` has volume claim templates, which are also immutable.
#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn the_api_server_refuses_to_switch_the_store_of_a_running_scheduler() {
    let folder = tempfile::tempdir().unwrap();
    let api = ApiServer::start(&workspace(), folder.path()).unwrap();
    output(api.kubectl().args(["create", "namespace", "dapr-system"])).unwrap();
    let apply = |value| {
        let scheduler = named(&objects(&[value]), "StatefulSet", SCHEDULER).to_string();
        api.apply("scheduler", &scheduler)
    };
    apply("dapr_scheduler.cluster.inMemoryStorage=true").unwrap();
    let error = format!("{:#}", apply(POSTGRES).unwrap_err());
    assert!(error.contains("is invalid"), "{error}");
}

#[track_caller]
fn assert_refused(api: &ApiServer, values: &[&str], text: &str) {
    let error = format!("{:#}", upgrade(api, values).unwrap_err());
    assert!(error.contains(text), "{error}");
    assert!(error.contains("scheduler-postgresql.md"), "{error}");
}

/// Creates a PVC as the `StatefulSet` controller would.
fn create_claim(api: &ApiServer) {
    let claim = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": CLAIM, "namespace": "dapr-system"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    });
    api.apply("claim", &claim.to_string()).unwrap();
}

fn delete(api: &ApiServer, kind: &str, name: &str) {
    let flags = ["--namespace=dapr-system", "--wait=false"];
    output(api.kubectl().args(["delete", kind, name]).args(flags)).unwrap();
}
