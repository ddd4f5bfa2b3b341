//! Runs the shop in `e2e/shop`, and compares what Trilby reports with what its customers count.

mod models;
mod rates;

use std::{collections::BTreeSet, time::Instant};

use serde_json::Value;
use trilby_e2e::{
    Apps, Install,
    console::Console,
    rollout,
    shop::{Counts, Customers, Shop},
};
use trilby_test_process::summary;

use super::prometheus::{
    dashboard_queries, remaining_problems, rendered,
    server::{Prometheus, items},
    without_data,
};
use crate::cluster::{
    check::finding_names,
    keys::cli,
    rollouts::next_image,
    stage::{wait_for_terminations, with_own_control_plane_only},
};

/// Prefixes of the metrics of shared instances, which the shop does not use.
const UNUSED_METRICS: [&str; 2] = ["trilby_proxy_", "trilby_injector_pods_bound_"];

#[test]
#[ignore = "needs the local cluster"]
fn reports_are_true_and_a_rollout_loses_no_order() {
    with_own_control_plane_only(&[rollout::SHUTDOWN_DELAY], |install, apps| {
        let shop = Shop::install(install.workspace, apps.kube).unwrap();
        shop.deploy(apps.kube).unwrap();
        let prometheus = Prometheus::start(&rendered(install, false));
        prometheus.discover(apps.kube);
        let line = format!("console --prometheus-url=http://{}", prometheus.address);
        let console = Console::start(&mut cli(apps).command(&line)).unwrap();
        let customers = Customers::find(apps.kube).unwrap();
        customers.start().unwrap();
        // All phases run before the assertion, so that one run reports all problems.
        let problems = [
            rates::check_rates(&console, &customers),
            check_monitoring(apps, &prometheus),
            rates::check_workflow_runs(apps, &console, &finish(&customers)),
            false_alarms(apps),
            check_rollout(install, apps, &customers),
            false_alarms(apps),
        ];
        let problems = problems.concat();
        assert!(problems.is_empty(), "\n{}", problems.join("\n"));
    });
}

/// Stops the load, waits until every accepted order has the right receipt, and returns the counts.
fn finish(customers: &Customers<'_>) -> Counts {
    customers.finish().unwrap();
    customers.counts().unwrap()
}

/// Returns the dashboard queries that have no data, and the alerts of the last two minutes.
fn check_monitoring(apps: &Apps<'_>, prometheus: &Prometheus) -> Vec<String> {
    let mut queries = dashboard_queries(apps.kube.namespace());
    queries.retain(|query| !UNUSED_METRICS.iter().any(|prefix| query.contains(prefix)));
    println!("{} dashboard queries", queries.len());
    let fired = r#"max_over_time(ALERTS{alertstate="firing"}[2m])"#;
    let fired = prometheus.query(fired).unwrap();
    let mut problems = remaining_problems(|| {
        [
            prometheus.failing_targets(),
            without_data(prometheus, &queries),
        ]
        .concat()
    });
    problems.extend(fired.iter().map(|alert| format!("false alert: {alert}")));
    problems
}

/// Returns the findings, the Warning Events and the failed conditions in the shop's namespace.
fn false_alarms(apps: &Apps<'_>) -> Vec<String> {
    let findings = finding_names(apps).into_iter();
    let mut alarms: Vec<_> = findings
        .map(|name| format!("false finding: {name}"))
        .collect();

    let warnings = ["get", "events", "--field-selector=type=Warning"];
    let warnings = apps.kube.json(&warnings).unwrap();
    // The kubelet reports the probes that fail while a pod starts or stops.
    let warnings = items(&warnings["items"]).filter(|event| event["reason"] != "Unhealthy");
    alarms.extend(warnings.map(|event| format!("false Event: {event}")));

    let kinds = "components.dapr.io,subscriptions.dapr.io,resiliencies.dapr.io";
    let resources = apps.kube.json(&["get", kinds]).unwrap();
    for resource in items(&resources["items"]) {
        let conditions = &resource["status"]["conditions"];
        let statuses = items(conditions).filter_map(|condition| condition["status"].as_str());
        if statuses.collect::<BTreeSet<_>>() != BTreeSet::from(["True"]) {
            let name = &resource["metadata"]["name"];
            alarms.push(format!("false conditions of {name}: {conditions}"));
        }
    }
    alarms
}

/// Moves the shop to another sidecar image under load. Returns the requests that have failed.
fn check_rollout(install: &Install<'_>, apps: &Apps<'_>, customers: &Customers<'_>) -> Vec<String> {
    let image = next_image();
    let before = customers.counts().unwrap();
    let started = Instant::now();
    customers.start().unwrap();
    rollout::start(install, &image, &[]).unwrap();
    let is_complete = |status: &Value| status["phase"] == "Complete";
    rollout::wait_until(apps, "the rollout is complete", is_complete).unwrap();
    let duration = started.elapsed();
    wait_for_terminations(apps.kube);
    let after = finish(customers);
    summary::outcome(format!(
        "A sidecar rollout took {duration:.0?}, with {} orders, {} views and {} failed requests.",
        after.orders - before.orders,
        after.views - before.views,
        after.failures.len() - before.failures.len(),
    ));
    assert_eq!(rollout::images(apps, "").unwrap(), [&*image; 3]);
    let failures = after.failures.into_iter();
    failures.map(|failure| failure.description).collect()
}
