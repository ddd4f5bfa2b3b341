//! Tests the replicas' requests to the Kubernetes API server, and their behavior when those fail.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use trilby_fake_kube::{ApiServer, Reaction};

use crate::deployment::{Deployment, scale};

async fn three_pods(api: &ApiServer) -> Deployment {
    let mut pods = Deployment::new().await.in_kubernetes(api).await;
    scale(api, 3);
    pods.add(0..3, 3).await;
    pods.check(3).await;
    pods
}

/// Rejects the reads of the StatefulSet with status `code` for `duration`.
fn reject_reads(api: &ApiServer, code: u16, duration: Duration) {
    let until = Instant::now() + duration;
    api.react(move |request| {
        let retry_after = None;
        let is_rejected = request.method == "GET" && Instant::now() < until;
        is_rejected.then_some(Reaction::Reject { code, retry_after })
    });
}

/// Returns the number of requests in the next five seconds, after a pause for earlier changes.
async fn count_requests(api: &ApiServer) -> usize {
    sleep(Duration::from_secs(3)).await;
    api.take_requests();
    sleep(Duration::from_secs(5)).await;
    api.take_requests().len()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn replicas_send_no_requests_while_idle_and_few_while_one_is_down() {
    let api = ApiServer::new();
    let mut pods = three_pods(&api).await;
    assert_eq!(count_requests(&api).await, 0);
    pods.stop(2..3).await;
    let requests = count_requests(&api).await;
    assert!(requests <= 2, "{requests} requests");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_failing_api_server_changes_no_member_and_causes_no_event() {
    let api = ApiServer::new();
    let mut pods = three_pods(&api).await;
    api.take_requests();
    reject_reads(&api, 429, Duration::from_hours(1));
    pods.stop(2..3).await;
    pods.store_through(0).await;
    pods.add(2..3, 3).await;
    pods.check(3).await;
    let mut requests = api.take_requests();
    requests.retain(|request| request.body["reason"] == "EtcdMemberChangeFailed");
    assert_eq!(requests, []);
}

/// Checks a scale-down while the API server starts, and therefore denies requests for a moment.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_scale_down_keeps_the_quorum_if_the_first_requests_are_denied() {
    let api = ApiServer::new();
    let mut pods = three_pods(&api).await;
    // etcd itself rejects removals for 5 s after a start.
    sleep(Duration::from_secs(5)).await;
    scale(&api, 1);
    reject_reads(&api, 403, Duration::from_secs(1));
    pods.stop(1..3).await;
    pods.check(1).await;
}
