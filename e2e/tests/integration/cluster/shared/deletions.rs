//! Deletes each generated object of a shared instance while its app makes and receives calls.

use std::{thread::sleep, time::Duration};

use trilby_e2e::{
    Apps,
    modes::{TestApp, rolled_out},
};

use super::{SHARED, field, instances, restart, wait_until};
use crate::cluster::{
    load::{self, DAPR},
    stage::{wait_for_terminations, with_apps},
};

const NAME: &str = "sturdy";
const SECRET: &str = "secret/sturdy-shared-token";
const WORKLOAD: &str = "deployment/sturdy-shared";
const ACCOUNT: &str = "serviceaccount/sturdy-shared";
const INSTANCE: &str = "sharedinstance.trilby.dev/sturdy";
const KINDS: &str =
    "services,leases,configmaps,roles,rolebindings,networkpolicies,poddisruptionbudgets";
/// Time for the effects of a deletion to reach the nodes.
const SETTLING_TIME: Duration = Duration::from_secs(3);

#[test]
#[ignore = "needs the local cluster"]
fn no_call_fails_when_a_generated_object_is_deleted() {
    with_apps(|_, apps| {
        let app = TestApp {
            replicas: 2,
            ..TestApp::new(NAME, SHARED)
        };
        app.up(apps).unwrap();
        let path = format!("call/{NAME}/call/back/hello");
        load::wait_for_response(apps, "front", &path, Duration::from_mins(2));
        let secret = field(apps, SECRET, ".data");
        let selector = format!("--selector=trilby.dev/instance={NAME}");
        let listed = apps.kube.run(&["get", KINDS, &selector, "--output=name"]);
        let listed = listed.unwrap();
        assert!(listed.lines().count() >= 9, "{listed}");
        // Each call reaches a pod through the instance, and that pod calls Dapr.
        let urls = ["call/back/hello", "state/nothing"];
        let urls = urls.map(|path| format!("{DAPR}/invoke/{NAME}/method/{path}"));
        let mut failures = Vec::new();
        for object in listed.lines().chain([SECRET, ACCOUNT, WORKLOAD, INSTANCE]) {
            let during = trilby_e2e::load::during(apps, &urls, 10, || delete(apps, object));
            let (outcome, ()) = during.unwrap();
            println!("{object}: {outcome}");
            failures.extend(outcome.failures.into_iter().map(|(_, why)| (object, why)));
        }
        assert_eq!(failures, []);
        assert_eq!(field(apps, SECRET, ".data"), secret);
        // The replicas can still watch the app's pods.
        restart(apps, &format!("deployment/{NAME}"));
        load::while_calling(apps, &urls, 10, || sleep(SETTLING_TIME));
    });
}

/// Deletes an object, and waits until the instance has recovered.
fn delete(apps: &Apps<'_>, object: &str) {
    let uid = || {
        let output = "--output=jsonpath={.metadata.uid}";
        let args = ["get", object, "--ignore-not-found", output];
        apps.kube.run(&args).unwrap()
    };
    let replicas = || {
        let pods = instances(apps, NAME).into_iter();
        let uids = pods.map(|pod| pod["metadata"]["uid"].clone());
        uids.collect::<Vec<_>>()
    };
    let old_uid = uid();
    let old_replicas = replicas();
    apps.kube.run(&["delete", object]).unwrap();
    if object == SECRET {
        // The controller does not watch Secrets. It notices the deletion when a pod changes.
        restart(apps, &format!("deployment/{NAME}"));
    }
    wait_until(apps, &format!("{object} exists again"), || {
        ![&old_uid, ""].contains(&uid().as_str())
    });
    if [ACCOUNT, WORKLOAD, INSTANCE].contains(&object) {
        wait_until(apps, "the replicas are replaced", || {
            let current = replicas();
            !current.is_empty() && current.iter().all(|uid| !old_replicas.contains(uid))
        });
        rolled_out(apps, WORKLOAD).unwrap();
        wait_for_terminations(apps.kube);
    }
    sleep(SETTLING_TIME);
}
