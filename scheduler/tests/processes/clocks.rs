//! Tests replicas whose clock is wrong when they start.

use std::{fs, path::Path, process::Command};

use rstest::rstest;
use tempfile::TempDir;
use tonic::{Code, transport::Channel};
use trilby_fake_kube::ApiServer;
use trilby_proto::scheduler::v1::{ScheduleJobRequest, scheduler_client::SchedulerClient};
use trilby_test_process::output;

use crate::{
    deployment::{Deployment, eventually, scale},
    replica::Replica,
    sidecar::{Jobs, job, later},
};

/// An offset of the clock, in seconds, at which [`in_five_minutes`] is due.
pub(crate) const AHEAD: i64 = 600;

/// A wall clock for child processes that is wrong until [`Self::correct`] is called.
pub(crate) struct WrongClock {
    folder: TempDir,
    offset: i64,
}

impl WrongClock {
    pub(crate) fn new(offset: i64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/processes/clocks.c");
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-o"]);
        output(compiler.arg(folder.path().join("clock.so")).arg(source)).unwrap();
        fs::write(folder.path().join("marker"), "").unwrap();
        Self { folder, offset }
    }

    /// Returns the environment variables with which a process uses this clock.
    pub(crate) fn environment(&self) -> [(String, String); 3] {
        let path = |name| self.folder.path().join(name).display().to_string();
        [
            ("LD_PRELOAD".into(), path("clock.so")),
            ("CLOCK_MARKER".into(), path("marker")),
            ("CLOCK_OFFSET".into(), self.offset.to_string()),
        ]
    }

    pub(crate) fn correct(&self) {
        fs::remove_file(self.folder.path().join("marker")).unwrap();
    }
}

pub(crate) fn in_five_minutes(name: &str) -> ScheduleJobRequest {
    let mut request = job(name);
    request.job.as_mut().unwrap().due_time = Some("5m".into());
    request
}

/// Waits until a replica redirects sidecars because of its clock. Panics if it delivers a job, or
/// accepts one.
async fn expect_to_stay_out(channel: Channel) {
    let mut client = SchedulerClient::new(channel);
    let mut jobs = Jobs::take(&mut client, "app").await.unwrap();
    let redirected = eventually("the replica reports its clock", async || {
        let status = client.schedule_job(later("refused")).await;
        let status = status.expect_err("the replica must not compute a due time");
        (status.code() == Code::Cancelled && status.message().contains("clock")).then_some(())
    });
    tokio::select! {
        job = jobs.try_next() => panic!("delivered early: {job:?}"),
        () = redirected => {}
    }
}

#[rstest]
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_replica_that_joins_with_a_wrong_clock_stays_out(#[values(AHEAD, -AHEAD)] offset: i64) {
    let clock = WrongClock::new(offset);
    let mut replicas: [Replica; 3] = Replica::cluster(&[]);
    replicas[0].wait_for_hosts(3).await;
    let mut client = replicas[0].client().await;
    for number in 0..30 {
        let request = in_five_minutes(&number.to_string());
        client.schedule_job(request).await.unwrap();
    }
    replicas[2].restart_with_environment(clock.environment());
    expect_to_stay_out(replicas[2].channel().await).await;
    replicas[2].wait_for_health(503).await;
    replicas[0].wait_for_hosts(2).await;

    clock.correct();
    replicas[0].wait_for_hosts(3).await;
    replicas[2].wait_for_health(200).await;
}

/// Checks a restart of the whole cluster, where no replica is a member that could be asked.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn the_majority_of_the_clocks_decides_when_all_replicas_start() {
    let clock = WrongClock::new(AHEAD);
    let mut pods = Deployment::new().await;
    pods.add(0..3, 3).await;
    pods.stop(0..3).await;
    pods.replica(0)
        .restart_with_environment(clock.environment());
    pods.start(1, 3);
    expect_to_stay_out(pods.connect(0).await).await;
    pods.add(2..3, 3).await;
    pods.store_through(1).await;
    expect_to_stay_out(pods.connect(0).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn the_only_replica_compares_its_clock_with_the_api_server() {
    let clock = WrongClock::new(AHEAD);
    let api = ApiServer::new();
    let mut pods = Deployment::new().await.in_kubernetes(&api).await;
    scale(&api, 1);
    pods.add(0..1, 1).await;
    let mut client = SchedulerClient::new(pods.connect(0).await);
    client.schedule_job(in_five_minutes("job")).await.unwrap();
    pods.replica(0)
        .restart_with_environment(clock.environment());
    expect_to_stay_out(pods.connect(0).await).await;

    clock.correct();
    pods.replica(0).wait_for_health(200).await;
}
