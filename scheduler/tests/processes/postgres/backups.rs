//! Tests the move of jobs between the stores, with a backup and a restore.

use futures::TryStreamExt;
use tonic::{Code, transport::Channel};
use trilby_proto::backup::v1::{
    BeginRequest, ExportRequest, ImportRequest, Job, exports_client::ExportsClient,
    restores_client::RestoresClient,
};
use trilby_test_process::free_ports;

use super::installation::Installation;
use crate::{
    deployment::eventually,
    replica::Replica,
    sidecar::{Jobs, job, later},
};

async fn admin(port: u16) -> Channel {
    let endpoint = trilby_net::http2::endpoint(format!("http://127.0.0.1:{port}")).unwrap();
    eventually("the replica listens", async || {
        endpoint.connect().await.ok()
    })
    .await
}

/// Returns all jobs, sorted by name.
pub(crate) async fn export(port: u16) -> Vec<Job> {
    let mut client = ExportsClient::new(admin(port).await);
    let responses = client
        .export(ExportRequest::default())
        .await
        .unwrap()
        .into_inner();
    let batches = responses.map_ok(|response| response.jobs);
    let mut jobs: Vec<Job> = batches.try_concat().await.unwrap();
    jobs.sort_by(|one, other| one.name.cmp(&other.name));
    jobs
}

pub(crate) async fn restore(port: u16, jobs: Vec<Job>) {
    let mut client = RestoresClient::new(admin(port).await);
    let begun = client.begin(BeginRequest::default()).await.unwrap();
    let restore = begun.into_inner().restore;
    let import = ImportRequest {
        restore: restore.clone(),
        jobs,
        obsolete: Vec::new(),
    };
    assert_eq!(client.import(import).await.unwrap().into_inner().skipped, 0);
    client.finish(restore.unwrap()).await.unwrap();
}

/// Copies all jobs, and checks that the target has the same jobs with the same progress.
async fn copy(source_port: u16, target_port: u16) {
    let progress = |job: Job| (job.name, job.progress);
    let jobs = export(source_port).await;
    restore(target_port, jobs.clone()).await;
    let copied: Vec<_> = export(target_port)
        .await
        .into_iter()
        .map(progress)
        .collect();
    assert_eq!(copied, jobs.into_iter().map(progress).collect::<Vec<_>>());
}

/// Schedules a job that is due now and then every hour.
async fn schedule_hourly(replica: &Replica, name: &str) {
    let mut request = job(name);
    request.job.as_mut().unwrap().schedule = Some("@every 1h".into());
    replica.client().await.schedule_job(request).await.unwrap();
}

/// Checks that `name` is the only job that fires, and waits until its tick is stored. A job that had
/// lost its progress would fire first, because it is older.
async fn run_tick(replica: &Replica, admin_port: u16, name: &str) {
    let mut jobs = Jobs::open(replica).await;
    assert_eq!(jobs.succeed().await, name);
    let is_counted = |job: &Job| job.name.ends_with(name) && !job.progress.is_empty();
    let find = async || export(admin_port).await.into_iter().find(is_counted);
    eventually("the tick is stored", find).await;
}

pub(crate) async fn start_with_etcd() -> (Replica, u16) {
    let [admin_port] = free_ports().unwrap();
    let [replica] = Replica::cluster(&[&format!("--admin-port={admin_port}")]);
    replica.wait_for_hosts(1).await;
    (replica, admin_port)
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn jobs_move_from_etcd_through_a_standby_and_back_with_their_progress() {
    let (origin, origin_port) = start_with_etcd().await;
    let mut client = origin.client().await;
    client.schedule_job(later("tomorrow")).await.unwrap();
    schedule_hourly(&origin, "first").await;
    run_tick(&origin, origin_port, "first").await;
    schedule_hourly(&origin, "second").await;

    let database = Installation::new();
    let leader = database.start().await;
    let standby = database.start().await;
    copy(origin_port, standby.admin_port).await;
    run_tick(&leader, standby.admin_port, "second").await;
    schedule_hourly(&leader, "third").await;

    let (destination, destination_port) = start_with_etcd().await;
    copy(standby.admin_port, destination_port).await;
    run_tick(&destination, destination_port, "third").await;
    assert_eq!(export(destination_port).await.len(), 4);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_paused_scheduler_serves_backups_and_restores_but_no_sidecar() {
    let database = Installation::new();
    let running = database.start().await;
    running.schedule(job("due")).await.unwrap();
    drop(running);

    let paused = database.launch_with(&["--paused"]);
    paused.wait_for_health(200).await;
    let refused = paused.schedule(job("refused")).await.unwrap_err();
    let stream = Jobs::take(&mut paused.client().await, "app").await;
    for status in [refused, stream.err().unwrap()] {
        assert_eq!(status.code(), Code::Unavailable, "{status}");
        assert!(status.message().contains("paused"), "{status}");
    }
    let jobs = export(paused.admin_port).await;
    assert_eq!(jobs.len(), 1);

    let target = Installation::new();
    let mut scheduler = target.launch_with(&["--paused"]);
    scheduler.wait_for_health(200).await;
    restore(scheduler.admin_port, jobs).await;
    scheduler.replica.restart_without("--paused");
    assert_eq!(Jobs::open(&scheduler).await.succeed().await, "due");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_paused_replica_refuses_a_backup_while_another_one_serves_sidecars() {
    let database = Installation::new();
    let leader = database.start().await;
    let paused = database.launch_with(&["--paused"]);
    paused.wait_for_health(200).await;
    let mut client = ExportsClient::new(admin(paused.admin_port).await);
    let status = client.export(ExportRequest::default()).await.unwrap_err();
    assert_eq!(status.code(), Code::FailedPrecondition, "{status}");
    assert!(status.message().contains(&leader.address()), "{status}");

    drop(leader);
    client.export(ExportRequest::default()).await.unwrap();
}
