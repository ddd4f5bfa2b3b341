//! Tests that add and remove replicas while jobs are being stored. The tests use mTLS and real etcd
//! processes.

use std::time::Duration;

use rstest::rstest;
use tokio::time::sleep;
use tonic::Code;
use trilby_fake_kube::ApiServer;
use trilby_proto::{
    backup::v1::{RecoverRequest, recoveries_client::RecoveriesClient},
    replicas::v1::{
        GetShareRequest, InspectRequest, JoinRequest, ListPeersRequest,
        backlogs_client::BacklogsClient, replicas_client::ReplicasClient,
    },
    scheduler::v1::scheduler_client::SchedulerClient,
};

use crate::{
    deployment::{Deployment, eventually, scale},
    sidecar::{Jobs, job},
};

/// How long a test waits to confirm that the member list does not change. The replicas check the
/// list several times in this period.
const SEVERAL_CHECKS: Duration = Duration::from_secs(4);
const CONFLICT: &str = "has the data of another etcd cluster than scheduler-0";

/// Checks that a StatefulSet scales from one replica to five and back. The steps follow the order
/// that Kubernetes uses with parallel pod management. New pods must be ready before an old pod gets
/// the new peer list. Surplus pods terminate together with the first pod of the rolling update.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_stateful_set_scales_from_one_to_five_replicas_and_back() {
    let api = ApiServer::new();
    let mut pods = Deployment::new().await.in_kubernetes(&api).await;
    scale(&api, 1);
    pods.add(0..1, 1).await;
    pods.check(1).await;
    for (from, to) in [(1, 3), (3, 5)] {
        scale(&api, to);
        pods.add(from..to, to).await;
        pods.check(to).await;
        pods.roll(0..from, to).await;
    }

    scale(&api, 3);
    pods.stop(2..5).await;
    // Two of the former five members are a quorum.
    pods.store_through(0).await;
    pods.add(2..3, 3).await;
    pods.roll(0..2, 3).await;
    pods.check(3).await;

    scale(&api, 1);
    pods.stop(0..3).await;
    let has_data = |index| pods.replica(index).data_dir().join("dapr-0.1").exists();
    assert_eq!(
        [0, 1, 2, 3, 4].map(has_data),
        [true, false, false, false, false]
    );
    pods.add(0..1, 1).await;
    pods.check(1).await;
    let mut client = SchedulerClient::new(pods.connect(0).await);
    client.schedule_job(job("due")).await.unwrap();
    let mut jobs = Jobs::take(&mut client, "app").await.unwrap();
    assert_eq!(jobs.succeed().await, "due");

    let requests = api.take_requests();
    let count = |reason: &str| {
        let bodies = requests.iter().map(|request| &request.body);
        bodies.filter(|body| body["reason"] == reason).count()
    };
    let reasons = ["EtcdMemberAdded", "EtcdMemberPromoted", "EtcdMemberRemoved"];
    assert_eq!(reasons.map(count), [4, 4, 4]);
}

/// Checks that a self-hosted cluster scales from one replica to five and back. The test follows the
/// procedure in `docs/guides/three-servers.md`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_list_of_peers_scales_from_one_to_five_replicas_and_back() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..1, 1).await;
    hosts.check(1).await;
    for (from, to) in [(1, 3), (3, 5)] {
        hosts.roll(0..from, to).await;
        hosts.add(from..to, to).await;
        hosts.check(to).await;
    }
    for (from, to) in [(5, 3), (3, 1)] {
        hosts.stop(from - 1..from).await;
        hosts.roll(0..to, to).await;
        hosts.wait_for_voters(to).await;
        hosts.stop(to..from - 1).await;
        hosts.check(to).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn empty_replicas_wait_for_the_one_that_has_the_jobs() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..1, 1).await;
    hosts.check(1).await;
    hosts.stop(0..1).await;
    for index in 1..3 {
        hosts.start(index, 3);
        hosts.connect(index).await;
    }
    // Give the two empty replicas time to wrongly create their own cluster, which would lack the
    // job.
    sleep(Duration::from_secs(4)).await;
    hosts.add(0..1, 3).await;
    hosts.wait_for_voters(3).await;
    hosts.check(3).await;
}

/// Returns three replicas of which only the first runs. It has lost its volume while it was the only
/// configured replica, so it has created a second cluster. `founders` replicas created the first one.
async fn two_clusters(api: &ApiServer, founders: usize) -> Deployment {
    let mut pods = Deployment::new().await.in_kubernetes(api).await;
    scale(api, 3);
    pods.add(0..founders, founders).await;
    pods.add(founders..3, 3).await;
    pods.check(3).await;
    pods.stop(0..3).await;
    pods.replicas[0] = None;
    pods.add(0..1, 1).await;
    pods
}

async fn wait_for_event(api: &ApiServer, text: &str) {
    let is_reported = async || {
        let mut requests = api.take_requests().into_iter();
        requests.find(|request| request.body.to_string().contains(text))
    };
    eventually(&format!("an Event contains: {text}"), is_reported).await;
}

#[rstest]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn replicas_refuse_to_run_a_second_cluster(#[values(1, 3)] founders: usize) {
    let api = ApiServer::new();
    let mut pods = two_clusters(&api, founders).await;
    (1..3).for_each(|index| pods.start(index, 3));
    wait_for_event(&api, CONFLICT).await;
    for index in 1..3 {
        let mut recoveries = RecoveriesClient::new(pods.admin(index).await);
        let refusal = recoveries
            .plan(RecoverRequest::default())
            .await
            .unwrap_err();
        assert!(refusal.message().contains(CONFLICT), "{refusal}");
    }
    // The replicas must also keep refusing while the other cluster restarts.
    sleep(SEVERAL_CHECKS).await;
    pods.stop(0..1).await;
    sleep(SEVERAL_CHECKS * 2).await;
    for index in 1..3 {
        pods.replica(index).wait_for_health(503).await;
    }

    pods.replicas[0] = None;
    pods.add(0..1, 3).await;
    pods.check(3).await;
}

/// The first `newer` replicas belong to the second cluster, and the others to the first.
#[rstest]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn older_volumes_do_not_stop_the_cluster_in_use(#[values(1, 2)] newer: usize) {
    let api = ApiServer::new();
    let mut pods = two_clusters(&api, 3).await;
    pods.replicas[1..newer].fill_with(|| None);
    pods.add(1..newer, 3).await;
    (newer..3).for_each(|index| pods.start(index, 3));
    sleep(SEVERAL_CHECKS).await;

    pods.roll(0..newer, 3).await;
    sleep(SEVERAL_CHECKS).await;
    assert_eq!(pods.voters().await.len(), newer);
    wait_for_event(&api, CONFLICT).await;

    for index in newer..3 {
        pods.replica(index).wait_for_health(503).await;
        pods.replicas[index] = None;
        pods.add(index..index + 1, 3).await;
    }
    pods.wait_for_voters(3).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn older_replica_that_goes_down_no_longer_blocks_the_cluster_in_use() {
    let api = ApiServer::new();
    let mut pods = two_clusters(&api, 3).await;
    sleep(SEVERAL_CHECKS).await;
    pods.stop(0..1).await;
    pods.start(2, 3);
    pods.connect(2).await;
    sleep(SEVERAL_CHECKS).await;

    // The older replica runs its etcd, and is killed before it has noticed the conflict.
    pods.start(0, 3);
    wait_for_event(&api, "has the data of another etcd cluster").await;
    pods.replica(2).kill();
    pods.replica(0).wait_for_health(200).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn replicas_stop_a_second_cluster_that_they_have_started_during_a_stall() {
    let api = ApiServer::new();
    let mut pods = two_clusters(&api, 3).await;
    let frozen = pods.replica(0).freeze();
    pods.add(1..3, 3).await;
    drop(frozen);
    wait_for_event(&api, CONFLICT).await;
    for index in 1..3 {
        pods.replica(index).wait_for_health(503).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_replica_joins_again_after_losing_its_data_or_its_membership() {
    let api = ApiServer::new();
    let mut pods = Deployment::new().await.in_kubernetes(&api).await;
    scale(&api, 3);
    pods.add(0..3, 3).await;
    pods.check(3).await;
    pods.replica(2).kill();
    pods.replicas[2] = None;
    pods.add(2..3, 3).await;
    pods.check(3).await;

    // The member is removed while it is down, so its data still names it as a member.
    pods.stop(2..3).await;
    scale(&api, 2);
    pods.wait_for_voters(2).await;
    scale(&api, 3);
    pods.add(2..3, 3).await;
    pods.check(3).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_learner_is_promoted_only_while_its_replica_responds() {
    let api = ApiServer::new();
    let mut pods = Deployment::new().await.in_kubernetes(&api).await;
    scale(&api, 1);
    pods.add(0..1, 1).await;
    pods.start(1, 2);
    // The learner's etcd catches up, but the first replica cannot reach the learner's gRPC port.
    pods.replica(1).restart_with("--listen-address=127.0.0.9");
    scale(&api, 2);
    let has_started = async || {
        let mut members = pods.members().await.into_iter();
        members.find(|member| member.name == "scheduler-1")
    };
    eventually("the learner starts", has_started).await;
    sleep(SEVERAL_CHECKS).await;
    pods.check(1).await;

    pods.stop(1..2).await;
    pods.replica(1).restart_with("--listen-address=127.0.0.2");
    pods.wait_for_voters(2).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn outdated_single_entry_peer_list_does_not_remove_a_running_majority() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..3, 3).await;
    hosts.roll(0..1, 1).await;
    // etcd itself rejects removals for 5 s after a restart.
    sleep(Duration::from_secs(5) + SEVERAL_CHECKS).await;
    hosts.check(3).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn rejects_app_calls_to_the_replicas_api() {
    let mut hosts = Deployment::new().await;
    hosts.start(0, 1);
    let mut client = ReplicasClient::new(hosts.connect(0).await);
    let joined = client.join(JoinRequest::default()).await;
    assert_eq!(joined.unwrap_err().code(), Code::PermissionDenied);
    let listed = client.list_peers(ListPeersRequest {}).await;
    assert_eq!(listed.unwrap_err().code(), Code::PermissionDenied);
    let inspected = client.inspect(InspectRequest {}).await;
    assert_eq!(inspected.unwrap_err().code(), Code::PermissionDenied);
    let mut client = BacklogsClient::new(hosts.connect(0).await);
    let share = client.get_share(GetShareRequest::default()).await;
    assert_eq!(share.unwrap_err().code(), Code::PermissionDenied);
}
