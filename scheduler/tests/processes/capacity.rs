//! Tests of a store that fills up with jobs or with old revisions.

use std::time::Duration;

use rstest::rstest;
use tokio::time::timeout;
use tonic::{Code, transport::Channel};
use trilby_proto::{
    etcd::{DeleteRangeRequest, PutRequest},
    scheduler::v1::{
        DeleteByNamePrefixRequest, GetJobRequest, Job, ScheduleJobRequest,
        scheduler_client::SchedulerClient,
    },
};
use trilby_test_process::Wait;

use crate::{
    replica::{DEADLINE, Replica},
    sidecar::{Jobs, job, later, metadata},
};

type Client = SchedulerClient<Channel>;

#[rstest]
#[case::etcd(&["--etcd-space-quota=16Mi"])]
#[case::in_process(&["--etcd-space-quota=16Mi", "--etcd-in-process"])]
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_full_store_fires_jobs_after_a_restart_and_recovers_after_deletes(
    #[case] flags: &[&str],
) {
    let [mut replica] = Replica::cluster(flags);
    let mut client = replica.client().await;
    client.schedule_job(frequent()).await.unwrap();
    replica.wait_for_health(200).await;
    fill(&mut client).await;
    replica.wait_for_health(503).await;
    assert_fires(&replica).await;

    replica.restart();
    assert_fires(&replica).await;
    assert_recovers_after_deletes(&replica).await;
}

/// Checks that etcd accepts deletes during a `NOSPACE` alarm and then recovers. The scheduler's
/// soft limit normally prevents the alarm, so the test lowers the quota to trigger the alarm.
#[tokio::test]
#[ignore = "needs etcd"]
async fn an_etcd_with_an_alarm_accepts_deletes_and_recovers() {
    let [mut replica] = Replica::cluster(&["--etcd-space-quota=96Mi"]);
    let mut client = replica.client().await;
    client.schedule_job(frequent()).await.unwrap();
    fill(&mut client).await;
    replica.restart_with("--etcd-space-quota=16Mi");
    let has_alarm = async || {
        let put = replica.etcd_client().put(filler(0)).await;
        put.is_err_and(|status| status.code() == Code::ResourceExhausted)
    };
    let wait = Wait::new("etcd has started and raised its alarm", DEADLINE);
    wait.holds(has_alarm).await.unwrap();
    assert_recovers_after_deletes(&replica).await;
    assert_fires(&replica).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn large_jobs_do_not_raise_the_alarm_of_a_small_etcd() {
    let [replica] = Replica::cluster(&["--etcd-space-quota=16Mi"]);
    fill(&mut replica.client().await).await;
    replica.etcd_client().put(filler(0)).await.unwrap();
}

/// etcd refuses the progress of the recurring job. If the finished job had to wait for that write,
/// it would fire again after a restart.
#[tokio::test]
#[ignore = "needs etcd"]
async fn a_job_that_finishes_during_an_alarm_is_deleted() {
    let [replica] = Replica::cluster(&["--etcd-space-quota=16Mi", "--workers=1"]);
    let mut client = replica.client().await;
    client.schedule_job(frequent()).await.unwrap();
    client.schedule_job(job("once")).await.unwrap();
    let free_space = raise_alarm(&replica).await;

    let mut jobs = Jobs::open(&replica).await;
    let mut due = [jobs.next().await.unwrap(), jobs.next().await.unwrap()];
    due.sort_by_key(|job| job.name == "once");
    for job in due {
        jobs.acknowledge(job.id).await;
    }
    let is_deleted = async || {
        let request = GetJobRequest {
            name: "once".into(),
            metadata: Some(metadata("app")),
        };
        let found = client.get_job(request).await;
        found.is_err_and(|status| status.code() == Code::NotFound)
    };
    let wait = Wait::new("the finished job is deleted", DEADLINE);
    wait.holds(is_deleted).await.unwrap();

    replica
        .etcd_client()
        .delete_range(free_space)
        .await
        .unwrap();
    assert_eq!(jobs.succeed().await, "frequent");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn full_etcd_accepts_jobs_again_with_a_larger_quota() {
    let [mut replica] = Replica::cluster(&["--etcd-space-quota=16Mi"]);
    fill(&mut replica.client().await).await;
    replica.wait_for_health(503).await;
    replica.restart_with("--etcd-space-quota=64Mi");
    replica.wait_for_health(200).await;
    let mut client = replica.client().await;
    client.schedule_job(later("after")).await.unwrap();
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn overwritten_versions_do_not_fill_the_store() {
    let [replica] = Replica::cluster(&["--etcd-space-quota=32Mi"]);
    let mut client = replica.client().await;
    for _ in 0..40 {
        let mut request = large("overwritten");
        request.overwrite = true;
        schedule_once_there_is_space(&mut client, request).await;
    }
}

/// Checks that many large jobs are loaded after a restart. Their total size exceeds the largest
/// response that the scheduler accepts from etcd.
#[tokio::test]
#[ignore = "needs etcd"]
async fn many_large_jobs_are_loaded_after_a_restart() {
    let [mut replica] = Replica::cluster(&[]);
    let mut client = replica.client().await;
    for number in 0..40 {
        let request = large(&format!("large-{number}"));
        client.schedule_job(request).await.unwrap();
    }
    client.schedule_job(job("small")).await.unwrap();
    replica.restart();
    assert_eq!(Jobs::open(&replica).await.succeed().await, "small");
}

fn frequent() -> ScheduleJobRequest {
    let mut request = job("frequent");
    request.job = Some(Job {
        schedule: Some("@every 100ms".into()),
        ..Job::default()
    });
    request
}

/// Returns a job of 2 MB that is due tomorrow.
fn large(name: &str) -> ScheduleJobRequest {
    let mut request = later(name);
    let data = &mut request.job.as_mut().unwrap().data;
    data.as_mut().unwrap().value = vec![0; 2_000_000];
    request
}

/// Schedules large jobs until one is rejected.
async fn fill(client: &mut Client) {
    let rejected = async {
        for number in 0.. {
            if let Err(status) = client.schedule_job(large(&format!("large-{number}"))).await {
                return status;
            }
        }
        unreachable!()
    };
    let rejected = timeout(DEADLINE, rejected)
        .await
        .expect("the store should fill up");
    assert!(
        rejected.message().contains("database space exceeded"),
        "{rejected}"
    );
}

fn filler(number: usize) -> PutRequest {
    PutRequest {
        key: format!("filler/{number}").into(),
        value: vec![0; 100_000].into(),
        lease: 0,
    }
}

/// Bypasses the scheduler's soft limit, like `dapr scheduler import`, until etcd raises its alarm.
/// Returns the request that frees the space.
async fn raise_alarm(replica: &Replica) -> DeleteRangeRequest {
    let mut etcd = replica.etcd_client();
    for number in 0..1000 {
        if let Err(status) = etcd.put(filler(number)).await {
            assert_eq!(status.code(), Code::ResourceExhausted, "{status}");
            return DeleteRangeRequest {
                key: "filler/".into(),
                range_end: "filler0".into(),
                prev_kv: false,
            };
        }
    }
    panic!("etcd should raise its alarm");
}

async fn assert_fires(replica: &Replica) {
    let mut jobs = Jobs::open(replica).await;
    for _ in 0..3 {
        assert_eq!(jobs.succeed().await, "frequent");
    }
}

async fn assert_recovers_after_deletes(replica: &Replica) {
    let mut client = replica.client().await;
    let request = DeleteByNamePrefixRequest {
        name_prefix: "large-".into(),
        metadata: Some(metadata("app")),
    };
    client.delete_by_name_prefix(request).await.unwrap();
    schedule_once_there_is_space(&mut client, large("after")).await;
    replica.wait_for_health(200).await;
}

async fn schedule_once_there_is_space(client: &mut Client, request: ScheduleJobRequest) {
    let accepted = async || {
        let retryable = [Code::ResourceExhausted, Code::Cancelled];
        let result = client.schedule_job(request.clone()).await;
        result.inspect_err(|status| assert!(retryable.contains(&status.code()), "{status}"))
    };
    let wait = Wait::new("the store accepts the job once space is freed", DEADLINE);
    wait.every(Duration::from_millis(200))
        .retry(accepted)
        .await
        .unwrap();
}
