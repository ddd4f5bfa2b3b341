//! Scales the scheduler with Helm and with kubectl while a real sidecar receives jobs.

use std::time::{Duration, Instant};

use serde_json::json;
use trilby_e2e::{Apps, Install, steps};
use trilby_test_process::until;

use crate::cluster::{load::wait_for_response, stage::with_own_control_plane};

/// The number of recurring jobs. With this many jobs, each of five replicas is likely to own at
/// least one.
const RECURRING_JOBS: usize = 10;
const DEADLINE: Duration = Duration::from_mins(2);

/// Checks that jobs survive scaling the scheduler from one to five replicas and back. The app is
/// not restarted, so its running sidecar must detect each added or removed replica.
#[test]
#[ignore = "needs the local cluster"]
fn the_chart_scales_the_scheduler_from_one_to_five_replicas_and_back() {
    with_own_control_plane(&[&replica_count(1)], |install, apps| {
        let recurring: Vec<_> = (0..RECURRING_JOBS).map(|n| format!("tick-{n}")).collect();
        for name in &recurring {
            let job = json!({"schedule": "@every 3s", "data": "x"});
            steps::post(apps, "front", &path(name), &job).unwrap();
        }
        let mut stored = Vec::new();
        for (from, to) in [(1, 3), (3, 5), (5, 3), (3, 1)] {
            let name = format!("stored-{from}-{to}");
            let job = json!({"dueTime": "1h", "data": "x"});
            steps::post(apps, "front", &path(&name), &job).unwrap();
            stored.push(path(&name));

            let started = Instant::now();
            scale(install, to);
            wait_for_next_deliveries(apps, &recurring);
            wait_until_readable(apps, &stored);
            println!("{from} to {to} replicas: {:.0?}", started.elapsed());
        }
        assert_eq!(events(install, "EtcdMemberChangeFailed"), "");
        for reason in ["EtcdMemberAdded", "EtcdMemberPromoted", "EtcdMemberRemoved"] {
            let messages = events(install, reason);
            for pod in (1..5).map(|index| format!("dapr-scheduler-server-{index}")) {
                assert!(messages.contains(&pod), "no {reason} for {pod}: {messages}");
            }
        }
    });
}

/// Checks what an autoscaler would do. Pods beyond the chart's replica count must not serve.
#[test]
#[ignore = "needs the local cluster"]
fn scaling_without_helm_loses_no_job_and_adds_no_placement_leader() {
    with_own_control_plane(&[], |install, apps| {
        let kube = install.kube.control_plane();
        let job = json!({"dueTime": "1h", "data": "x"});
        steps::post(apps, "front", &path("stored"), &job).unwrap();
        let placement = ["scale", "statefulset/dapr-placement-server", "--replicas=2"];
        kube.run(&placement).unwrap();
        for (count, ready) in [(1, 1), (4, 3)] {
            let replicas = format!("--replicas={count}");
            let scheduler = ["scale", "statefulset/dapr-scheduler-server", &replicas];
            kube.run(&scheduler).unwrap();
            until(&format!("{ready} of {count} are ready"), DEADLINE, || {
                let set = kube.json(&["get", "statefulset/dapr-scheduler-server"])?;
                let status = &set["status"];
                Ok((status["replicas"] == count && status["readyReplicas"] == ready).then_some(()))
            })
            .unwrap();
            wait_until_readable(apps, &[path("stored")]);
        }
        until("the added placement pod is rejected", DEADLINE, || {
            let pod = kube.json(&["get", "pod/dapr-placement-server-1"])?;
            let status = pod["status"]["containerStatuses"].to_string();
            Ok(status
                .contains("does not include this replica")
                .then_some(()))
        })
        .unwrap();
        wait_for_response(apps, "front", "count/scaled", DEADLINE);
    });
}

fn replica_count(count: usize) -> String {
    format!("dapr_scheduler.replicaCount={count}")
}

fn path(job: &str) -> String {
    format!("/v1.0-alpha1/jobs/{job}")
}

/// Upgrades the release to `count` scheduler replicas. Waits until all pods are updated and any
/// extra pods are gone.
fn scale(install: &Install<'_>, count: usize) {
    install.up_with(&[&replica_count(count)]).unwrap();
    let kube = install.kube.control_plane();
    until(&format!("{count} scheduler pods exist"), DEADLINE, || {
        let pods = kube.pods("app=dapr-scheduler-server")?;
        Ok((pods.len() == count).then_some(()))
    })
    .unwrap();
}

/// Waits until the application has received each of these jobs at least once more.
fn wait_for_next_deliveries(apps: &Apps<'_>, jobs: &[String]) {
    let front = trilby_e2e::pod(apps.kube, "front").unwrap();
    let deliveries = || {
        let received = apps.kube.call(&front, "received", None)?;
        let count = |job| received.matches(&json!({"job": job}).to_string()).count();
        anyhow::Ok(jobs.iter().map(count).collect::<Vec<_>>())
    };
    let before = deliveries().unwrap();
    until("every recurring job is delivered again", DEADLINE, || {
        let now = deliveries()?;
        let mut counts = now.iter().zip(&before);
        Ok(counts.all(|(now, before)| now > before).then_some(()))
    })
    .unwrap();
}

/// Waits until each job can be read through the sidecar. `paths` holds the jobs' API paths.
pub(crate) fn wait_until_readable(apps: &Apps<'_>, paths: &[String]) {
    let load = json!({"urls": paths, "rate": paths.len(), "seconds": 1});
    until("every stored job is readable", DEADLINE, || {
        let outcome = trilby_e2e::load::run(apps, "front", &load)?;
        Ok((outcome["failed"] == 0).then_some(()))
    })
    .unwrap();
}

/// Returns the messages of the control plane's Events with this reason.
pub(crate) fn events(install: &Install<'_>, reason: &str) -> String {
    let selector = format!("--field-selector=reason={reason}");
    let output = "--output=jsonpath={.items[*].message}";
    let kube = install.kube.control_plane();
    kube.run(&["get", "events", &selector, output]).unwrap()
}
