//! Deletes the control plane's namespace and restores it as Velero does, while sidecars keep
//! running.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use trilby_e2e::{Apps, Install, Kube, disks, steps};
use trilby_test_process::until;

use crate::cluster::{
    load::wait_for_response,
    rotation::{join, restarts},
    scheduler_scaling::wait_until_readable,
    stage::with_own_control_plane,
};

const KINDS: &str = "serviceaccounts,roles,rolebindings,services,leases,poddisruptionbudgets,\
    configurations.dapr.io,persistentvolumeclaims,deployments,statefulsets,configmaps,secrets";
const STORED_JOB: &str = "/v1.0-alpha1/jobs/stored";
const DEADLINE: Duration = Duration::from_mins(4);

#[test]
#[ignore = "needs the local cluster"]
fn running_sidecars_work_again_after_a_restore_with_and_without_volumes() {
    with_own_control_plane(&[], |install, apps| {
        let kube = &install.kube.control_plane();
        let job = json!({"dueTime": "1h", "data": "x"});
        steps::post(apps, "front", STORED_JOB, &job).unwrap();
        let restarts_before = restarts(apps);
        let mut backup = back_up(kube);

        delete_namespace(kube);
        release_volumes(kube, &backup);
        restore(install, &backup);
        wait_until_readable(apps, &[STORED_JOB.to_owned()]);
        use_all_services(apps, 1);

        delete_namespace(kube);
        disks::provision(kube, install.workspace).unwrap();
        backup.retain(|object| object["kind"] != "PersistentVolumeClaim");
        restore(install, &backup);
        use_all_services(apps, 2);
        assert_eq!(restarts(apps), restarts_before);
    });
}

/// Returns the objects of the namespace, without the fields that the cluster has assigned.
fn back_up(kube: &Kube) -> Vec<Value> {
    let mut list = kube.json(&["get", KINDS]).unwrap();
    let mut objects: Vec<Value> = serde_json::from_value(list["items"].take()).unwrap();
    // Kubernetes creates these two in every namespace.
    let is_built_in = |name: &Value| name == "default" || name == "kube-root-ca.crt";
    objects.retain(|object| !is_built_in(&object["metadata"]["name"]));
    for object in &mut objects {
        object.as_object_mut().unwrap().remove("status");
        let metadata = object["metadata"].as_object_mut().unwrap();
        metadata.retain(|field, _| ["name", "labels", "annotations"].contains(&field.as_str()));
        if object["kind"] == "PersistentVolumeClaim" {
            object["metadata"]["annotations"] = json!({});
        }
        if object["kind"] == "Service" && object["spec"]["clusterIP"] != "None" {
            let spec = object["spec"].as_object_mut().unwrap();
            spec.retain(|field, _| !field.starts_with("clusterIP"));
        }
    }
    objects
}

fn delete_namespace(kube: &Kube) {
    let args = ["delete", "namespace", kube.namespace(), "--timeout=4m"];
    kube.run(&args).unwrap();
}

/// Lets the restored claims bind their volumes again.
fn release_volumes(kube: &Kube, backup: &[Value]) {
    let volumes = backup.iter();
    for volume in volumes.filter_map(|object| object["spec"]["volumeName"].as_str()) {
        let patch = r#"--patch={"spec": {"claimRef": null}}"#;
        kube.run(&["patch", "pv", volume, patch]).unwrap();
    }
}

/// Restores the objects in the worst order: sentry runs before the trust bundle exists.
fn restore(install: &Install<'_>, backup: &[Value]) {
    let kube = &install.kube.control_plane();
    let is_trust_bundle = |object: &&Value| {
        let name = object["metadata"]["name"].as_str().unwrap();
        name.starts_with("dapr-trust-bundle")
    };
    let (trust_bundle, others): (Vec<_>, Vec<_>) = backup.iter().partition(is_trust_bundle);
    kube.run(&["create", "namespace", kube.namespace()])
        .unwrap();
    create(kube, &others);
    until("sentry waits for its Secret", DEADLINE, || {
        let events = kube.run(&["get", "events", "--field-selector=reason=SentryNotReady"])?;
        Ok(events.contains("does not exist").then_some(()))
    })
    .unwrap();
    let started = Instant::now();
    create(kube, &trust_bundle);
    install.ready().unwrap();
    println!("ready {:.0?} after the last object", started.elapsed());
}

/// Creates objects. Like Velero, skips those that exist.
fn create(kube: &Kube, objects: &[&Value]) {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    if let Err(error) = kube.run_with_stdin(&["create", "--filename=-"], &list.to_string()) {
        let is_expected = |line: &str| line.ends_with("created") || line.contains("AlreadyExists");
        assert!(error.to_string().lines().all(is_expected), "{error}");
    }
}

/// Checks actors and jobs of the old sidecars, and their calls to a new one.
fn use_all_services(apps: &Apps<'_>, round: u32) {
    let name = format!("restored-{round}");
    wait_for_response(apps, "front", &format!("count/{name}"), DEADLINE);
    let path = format!("/v1.0-alpha1/jobs/{name}");
    steps::post(apps, "front", &path, &json!({"dueTime": "1s", "data": "x"})).unwrap();
    steps::wait_for_event(apps, "front", &format!(r#""job":"{name}""#)).unwrap();
    join(apps, round);
}
