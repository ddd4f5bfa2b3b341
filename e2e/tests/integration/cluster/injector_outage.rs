//! Tests that workloads of every kind get their pods soon after an outage of the injector, although
//! their controllers are backing off.

use std::{
    collections::BTreeSet,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::Result;
use trilby_e2e::{Apps, Kube};
use trilby_test_process::until;

use crate::cluster::stage::with_own_control_plane_only;

const WORKLOADS: &str = include_str!("../../../manifests/all-kinds.yaml");
const KINDS: usize = 7;
const DEPLOYMENT: &str = "deployment/dapr-sidecar-injector";
const SERVICE: &str = "service/dapr-sidecar-injector";
/// Maximum time from the injector's return until every workload has a pod.
const DEADLINE: Duration = Duration::from_secs(30);

/// The controllers would try again after 655 s.
#[test]
#[ignore = "needs the local cluster"]
fn pods_are_created_soon_after_ten_minutes_without_an_injector() {
    with_own_control_plane_only(&[], |install, apps| {
        let control_plane = install.kube.control_plane();
        let scale = |replicas| control_plane.run(&["scale", DEPLOYMENT, replicas]).unwrap();
        scale("--replicas=0");
        create_during_outage(apps, Duration::from_mins(10));
        scale("--replicas=1");
        install.ready().unwrap();
        assert_pods_are_created(apps.kube);
    });
}

/// The injector keeps running, but its Service has no endpoints. The controllers would try again
/// after 328 s.
#[test]
#[ignore = "needs the local cluster"]
fn pods_are_created_soon_after_a_running_injector_is_reachable_again() {
    with_own_control_plane_only(&[], |install, apps| {
        let control_plane = install.kube.control_plane();
        let select = |label| {
            control_plane
                .run(&["set", "selector", SERVICE, label])
                .unwrap()
        };
        select("app=none");
        create_during_outage(apps, Duration::from_mins(3));
        select("app=dapr-sidecar-injector");
        assert_pods_are_created(apps.kube);
    });
}

/// Creates the workloads once the outage has begun, and lets `outage` pass.
fn create_during_outage(apps: &Apps<'_>, outage: Duration) {
    let kube = apps.kube;
    let manifests = WORKLOADS.replace("${IMAGE}", &apps.image);
    // A terminating injector keeps serving for a few seconds. The API server has no connection to a
    // running one, because this control plane has not admitted a pod yet.
    sleep(Duration::from_secs(20));
    kube.apply(&manifests).unwrap();
    sleep(outage);
    let created = workloads_with_pods(kube).unwrap();
    assert!(created.is_empty(), "not refused: {created:?}");
}

fn assert_pods_are_created(kube: &Kube) {
    let returned = Instant::now();
    let all_have_pods = || Ok((workloads_with_pods(kube)?.len() == KINDS).then_some(()));
    until("every workload has a pod", DEADLINE, all_have_pods)
        .unwrap_or_else(|error| panic!("{error:#}\n{}", kube.pod_table()));
    println!("all pods exist after {:.1?}", returned.elapsed());
    let without_sidecar = kube.pods("!dapr.io/sidecar-injected").unwrap();
    assert!(without_sidecar.is_empty(), "{}", kube.pod_table());
}

fn workloads_with_pods(kube: &Kube) -> Result<BTreeSet<String>> {
    let pods = kube.pods("")?.into_iter();
    let names = pods.map(|pod| pod["metadata"]["labels"]["app"].to_string());
    Ok(names.collect())
}
