//! Rotates the root certificate while old sidecars, new sidecars and a shared instance call each
//! other.

use std::{thread, time::Duration};

use serde_json::Value;
use trilby_e2e::{Apps, Install, SERVICES, modes::TestApp};
use trilby_test_process::until;

use crate::cluster::{
    late,
    load::{self, DAPR},
    resources::while_subscriptions_are_listed,
    shared::{SHARED, instances},
    stage::with_apps,
};

const BUNDLE: &str = "dapr-trust-bundle";
/// Calls per second that each app makes.
const RATE: u32 = 20;
/// Timeout for a rotation to take effect. Sentry acts on a rotation request within a minute.
const TIMEOUT: Duration = Duration::from_secs(90);

#[test]
#[ignore = "needs the local cluster"]
fn old_and_new_sidecars_communicate_across_rotations() {
    with_apps(|install, apps| {
        TestApp::new("steady", SHARED).up(apps).unwrap();
        let mut names = ["front", "back", "steady"].map(str::to_owned).to_vec();
        for name in &names {
            late::wait_until_reachable(apps, &names, name);
        }
        let before = restarts(apps);
        for round in 1..=2 {
            while_all_call(apps, &names, || {
                let old = instance(apps);
                while_subscriptions_are_listed(apps, || rotate(apps));
                let renewed = || Ok(instance(apps).filter(|uid| Some(uid) != old.as_ref()));
                until(
                    "the shared instance restarts with the new root",
                    TIMEOUT,
                    renewed,
                )
                .unwrap();
            });
            names.push(join(apps, round));
        }
        while_all_call(apps, &names, || {
            while_subscriptions_are_listed(apps, || renew_control_plane(install));
        });
        // Check that the oldest sidecar can still reach placement.
        load::wait_for_response(apps, "front", "count/rotated", TIMEOUT);
        assert_eq!(restarts(apps), before);
    });
}

/// Makes every app call all apps until `work` returns. Asserts that no call fails.
fn while_all_call(apps: &Apps<'_>, names: &[String], work: impl FnOnce() + Send) {
    let url = |name: &String| format!("{DAPR}/invoke/{name}/method/hello");
    let urls: Vec<String> = names.iter().map(url).collect();
    thread::scope(|scope| {
        let worker = scope.spawn(work);
        while !worker.is_finished() {
            let calls: Vec<_> = names
                .iter()
                .map(|name| scope.spawn(|| load::call(apps, name, &urls, RATE, 5)))
                .collect();
            for call in calls {
                let outcome = call.join().unwrap();
                assert_eq!(outcome["failed"], 0, "{outcome}");
            }
        }
    });
}

/// Returns the UID of the shared instance's pod, or `None` unless exactly one pod is ready.
fn instance(apps: &Apps<'_>) -> Option<Value> {
    let [mut pod] = instances(apps, "steady").try_into().ok()?;
    Some(Value::take(&mut pod["metadata"]["uid"]))
}

/// Requests a rotation of the root certificate, and waits until the new certificate is active.
fn rotate(apps: &Apps<'_>) {
    let before = activated(apps);
    let annotation = format!("trilby.dev/rotate={before}-{}", std::process::id());
    let args = ["annotate", "secret", BUNDLE, &annotation, "--overwrite"];
    apps.kube.control_plane().run(&args).unwrap();
    until("the new root is active", TIMEOUT, || {
        Ok((activated(apps) > before).then_some(()))
    })
    .unwrap();
}

/// Returns how many times the `RootActivated` Event occurred. The total includes repeats that
/// Kubernetes has merged into one Event series.
fn activated(apps: &Apps<'_>) -> u64 {
    let kube = apps.kube.control_plane();
    let activations = kube.events("reason=RootActivated").unwrap();
    activations
        .iter()
        .map(|event| event["series"]["count"].as_u64().unwrap_or(1))
        .sum()
}

/// Deploys an app that trusts the current root certificates, and waits until `front` and `back` can
/// call the new app.
pub(crate) fn join(apps: &Apps<'_>, round: u32) -> String {
    let name = format!("late-{round}");
    late::start(apps, &name, "dapr.io/config: demo");
    let all = ["front", "back", &name].map(str::to_owned);
    late::wait_until_reachable(apps, &all, &name);
    name
}

/// Restarts the control plane, so that its pods get certificates that chain to the current root
/// certificate.
fn renew_control_plane(install: &Install<'_>) {
    let workloads = SERVICES.map(|(workload, _)| workload);
    let args = [&["rollout", "restart"], &workloads[..]].concat();
    install.kube.control_plane().run(&args).unwrap();
    install.ready().unwrap();
}

/// Returns the total restart count of the apps' containers.
pub(crate) fn restarts(apps: &Apps<'_>) -> u64 {
    let pods = apps.kube.pods("").unwrap();
    let statuses = |pod: &Value| pod["status"]["containerStatuses"].as_array().cloned();
    let containers = pods.iter().filter_map(statuses).flatten();
    containers
        .filter_map(|container| container["restartCount"].as_u64())
        .sum()
}
