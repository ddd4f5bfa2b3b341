//! Checks when the injector makes controllers retry pod creation.

use std::time::Duration;

use rstest::rstest;
use serde_json::json;
use tokio::time::{Instant, sleep};
use trilby_fake_kube::{ApiServer, Reaction};
use trilby_injector_core::RETRIED_AT;

use crate::uptime::{WEBHOOKS, cluster, with_injector};

const REPLICA_SETS: &str = "/apis/apps/v1/namespaces/shop/replicasets";
const OUTAGE: Duration = Duration::from_mins(10);
const DEADLINE: Duration = Duration::from_secs(15);

/// Makes probes fail with `code` for the given time, and succeed afterwards.
fn fail_probes(server: &ApiServer, code: u16, time: Duration) {
    let end = Instant::now() + time;
    server.react(move |request| {
        let code = if Instant::now() < end { code } else { 200 };
        let is_probe = request.path.ends_with("/proxy/reachable");
        is_probe.then(|| Reaction::Respond(code, json!({"code": code})))
    });
}

/// Stores a `ReplicaSet` that needs one pod and has `pods`, and an Event about its refused pod.
fn refuse(server: &ApiServer, name: &str, pods: u32) {
    let metadata = json!({"name": name});
    let set = json!({"metadata": metadata, "spec": {"replicas": 1}, "status": {"replicas": pods}});
    server.put(REPLICA_SETS, set);
    let event = json!({"metadata": metadata, "reason": "FailedCreate",
        "message": "Error creating: failed calling webhook \"sidecar-injector.dapr.io\": EOF",
        "involvedObject": {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name}});
    server.put("/api/v1/namespaces/shop/events", event);
}

/// Returns the names of the workloads that were written since the last call.
fn retried(server: &ApiServer) -> Vec<String> {
    let requests = server.take_requests().into_iter();
    let writes = requests.filter(|request| request.method != "GET");
    let names = writes.filter_map(|request| {
        let path = request.path.strip_prefix(REPLICA_SETS)?;
        assert!(request.body["metadata"]["annotations"][RETRIED_AT].is_string());
        Some(path.strip_suffix("/status").unwrap()[1..].to_owned())
    });
    let mut names: Vec<_> = names.collect();
    names.dedup();
    names
}

#[rstest]
#[case::lacks_a_pod(0, &["web"])]
#[case::has_recovered(1, &[])]
#[tokio::test(start_paused = true)]
async fn a_starting_injector_retries_only_a_workload_that_lacks_pods(
    #[case] pods: u32,
    #[case] expected: &[&str],
) {
    let (sentry, server) = cluster().await;
    fail_probes(&server, 503, Duration::ZERO);
    refuse(&server, "web", pods);
    with_injector(&sentry, &server, sleep(DEADLINE * 2)).await;
    assert_eq!(retried(&server), expected);
}

#[rstest]
#[case::no_endpoints(503)]
#[case::no_permission(403)]
#[tokio::test(start_paused = true)]
async fn a_running_injector_retries_only_after_it_is_reachable_again(#[case] code: u16) {
    let (sentry, server) = cluster().await;
    fail_probes(&server, code, Duration::ZERO);
    with_injector(&sentry, &server, async {
        sleep(OUTAGE).await;
        fail_probes(&server, code, OUTAGE);
        refuse(&server, "web", 0);
        sleep(OUTAGE.saturating_sub(Duration::from_secs(1))).await;
        assert!(retried(&server).is_empty());
        sleep(DEADLINE).await;
        assert_eq!(retried(&server), ["web"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn retries_after_the_ca_bundle_was_repaired() {
    let (sentry, server) = cluster().await;
    fail_probes(&server, 503, Duration::ZERO);
    with_injector(&sentry, &server, async {
        sleep(OUTAGE).await;
        refuse(&server, "web", 0);
        let mut configuration = server
            .get(&format!("{WEBHOOKS}/dapr-sidecar-injector"))
            .unwrap();
        configuration["webhooks"][0]["clientConfig"] = json!({});
        server.put(WEBHOOKS, configuration);
        sleep(DEADLINE).await;
        assert_eq!(retried(&server), ["web"]);
    })
    .await;
}

/// The workload never gets its pod, as if a quota refused it now.
#[tokio::test(start_paused = true)]
async fn an_idle_injector_only_probes_and_watches() {
    let (sentry, server) = cluster().await;
    fail_probes(&server, 503, Duration::ZERO);
    refuse(&server, "web", 0);
    with_injector(&sentry, &server, async {
        sleep(OUTAGE).await;
        server.take_requests();
        sleep(OUTAGE).await;
        let mut requests = server.take_requests();
        requests.retain(|request| !request.query.contains_key("watch"));
        assert!(requests.len() <= 61, "{requests:?}");
        requests.retain(|request| !request.path.ends_with("/proxy/reachable"));
        assert_eq!(requests, []);
    })
    .await;
}
