//! Roots follow each other, and sidecars of every age and a shared instance go on calling each other.

use std::{thread, time::Duration};

use serde_json::Value;
use trilby_cluster::until;
use trilby_e2e::{Apps, Install, SERVICES, modes::Moded};

use crate::{
    late,
    load::{self, DAPR},
    resources::while_subscriptions_are_listed,
    shared::{SHARED, instances},
    stage::stage,
};

const BUNDLE: &str = "dapr-trust-bundle";
/// Calls per second of each application.
const RATE: u32 = 20;
/// Sentry heeds a wish within a minute.
const HEEDED: Duration = Duration::from_secs(90);

#[test]
fn sidecars_of_every_age_call_each_other_through_rotations() {
    stage(|install, apps| {
        Moded::new("steady", SHARED).up(apps).unwrap();
        let mut names = ["front", "back", "steady"].map(str::to_owned).to_vec();
        for name in &names {
            late::found(apps, &names, name);
        }
        let before = restarts(apps);
        for round in 1..=2 {
            while_all_call(apps, &names, || {
                let old = instance(apps);
                while_subscriptions_are_listed(apps, || rotate(apps));
                let renewed = || Ok(instance(apps).filter(|it| Some(it) != old.as_ref()));
                until("the shared instance knows the new root", HEEDED, renewed).unwrap();
            });
            names.push(join(apps, round));
        }
        while_all_call(apps, &names, || {
            while_subscriptions_are_listed(apps, || renew_control_plane(install));
        });
        // The oldest sidecar finds placement.
        load::reached(apps, "front", "count/rotated", HEEDED);
        assert_eq!(restarts(apps), before);
    });
}

/// Every application calls every other one until `meanwhile` is over; no call may fail.
fn while_all_call(apps: &Apps<'_>, names: &[String], meanwhile: impl FnOnce() + Send) {
    let url = |name: &String| format!("{DAPR}/invoke/{name}/method/hello");
    let urls: Vec<String> = names.iter().map(url).collect();
    thread::scope(|scope| {
        let busy = scope.spawn(meanwhile);
        while !busy.is_finished() {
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

/// The pod of the shared instance, while there is just one.
fn instance(apps: &Apps<'_>) -> Option<Value> {
    let [mut pod] = instances(apps, "steady").try_into().ok()?;
    Some(Value::take(&mut pod["metadata"]["uid"]))
}

/// Asks for a rotation and waits until another root signs.
fn rotate(apps: &Apps<'_>) {
    let before = activated(apps);
    let wish = format!("trilby.dev/rotate={before}-{}", std::process::id());
    let words = ["annotate", "secret", BUNDLE, &wish, "--overwrite"];
    apps.kube.control_plane().run(&words).unwrap();
    until("another root signs", HEEDED, || {
        Ok((activated(apps) > before).then_some(()))
    })
    .unwrap();
}

/// How many Events tell that a root took over, repetitions counted.
fn activated(apps: &Apps<'_>) -> u64 {
    let events = apps.kube.control_plane().json(&["get", "events"]).unwrap();
    let events = events["items"].as_array().cloned().unwrap_or_default();
    let told = events
        .iter()
        .filter(|event| event["reason"] == "RootActivated");
    told.map(|event| event["series"]["count"].as_u64().unwrap_or(1))
        .sum()
}

/// Starts an application that knows the roots of now, and waits until the others find it.
fn join(apps: &Apps<'_>, round: u32) -> String {
    let name = format!("late-{round}");
    late::start(apps, &name, "dapr.io/config: demo");
    let all = ["front", "back", &name].map(str::to_owned);
    late::found(apps, &all, &name);
    name
}

/// New pods of the control plane have certificates of the present root.
fn renew_control_plane(install: &Install<'_>) {
    let workloads = SERVICES.map(|(workload, _)| workload);
    let words = [&["rollout", "restart"], &workloads[..]].concat();
    install.kube.control_plane().run(&words).unwrap();
    install.ready().unwrap();
}

/// How often containers of the applications were started again.
fn restarts(apps: &Apps<'_>) -> u64 {
    let pods = apps.kube.json(&["get", "pods"]).unwrap();
    let of = |pod: &Value| pod["status"]["containerStatuses"].as_array().cloned();
    let pods = pods["items"].as_array().cloned().unwrap_or_default();
    let containers = pods.iter().filter_map(of).flatten();
    containers
        .filter_map(|one| one["restartCount"].as_u64())
        .sum()
}
