//! Tests a survivor that has missed changes, and whose volume is too full for a rebuild.

use std::{fs::File, ops::Range};

use futures::future::select_all;
use jiff::SignedDuration;
use tonic::Code;
use trilby_proto::{
    backup::v1::{RecoverRequest, replica_report::State},
    scheduler::v1::{DeleteJobRequest, ScheduleJobRequest, scheduler_client::SchedulerClient},
};
use trilby_runtime::now;

use super::{accepting_any_age, back_up, member, plan, plan_for, recover, wait_until_current};
use crate::{
    deployment::{Deployment, eventually},
    sidecar::{Jobs, job, later, metadata},
};

/// Returns a job whose size grows with `number`, so that the jobs need all kinds of database pages.
fn sized(number: usize) -> ScheduleJobRequest {
    let mut request = later(&format!("job-{number}"));
    request.overwrite = true;
    let data = request.job.as_mut().unwrap().data.as_mut().unwrap();
    data.value = vec![b'x'; number * number * 10];
    request
}

/// Through replica 1, writes the jobs `written` and deletes the jobs `deleted`.
async fn change(hosts: &Deployment, written: Range<usize>, deleted: Range<usize>) {
    let mut client = SchedulerClient::new(hosts.connect(1).await);
    for number in written {
        let write = async || client.schedule_job(sized(number)).await.ok();
        eventually("the job is accepted", write).await;
    }
    for number in deleted {
        let request = DeleteJobRequest {
            name: format!("job-{number}"),
            metadata: Some(metadata("app")),
        };
        let delete = async || client.delete_job(request.clone()).await.ok();
        eventually("the job is deleted", delete).await;
    }
}

/// Stores a job that has fired once and fires again in a day, and a job with three overdue ticks.
async fn store_recurring_jobs(hosts: &Deployment) {
    let mut client = SchedulerClient::new(hosts.connect(0).await);
    let mut daily = job("daily");
    daily.job.as_mut().unwrap().schedule = Some("@every 24h".into());
    client.schedule_job(daily).await.unwrap();

    let deliveries = (0..3).map(|index| {
        Box::pin(async move {
            let mut client = SchedulerClient::new(hosts.connect(index).await);
            let mut jobs = Jobs::take(&mut client, "app").await.unwrap();
            jobs.succeed().await;
            jobs
        })
    });
    let (stream, ..) = select_all(deliveries).await;
    eventually("the progress is stored", async || {
        let (_, jobs) = back_up(hosts, 0, false).await.unwrap();
        jobs.into_iter().find(|job| !job.progress.is_empty())
    })
    .await;
    drop(stream);

    let mut overdue = job("overdue");
    let spec = overdue.job.as_mut().unwrap();
    spec.schedule = Some("@every 1h".into());
    spec.due_time = Some(format!("{:.0}", now() - SignedDuration::from_mins(150)));
    client.schedule_job(overdue).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs etcd"]
async fn a_survivor_that_was_briefly_down_is_refused_and_can_be_backed_up() {
    let mut hosts = Deployment::new().await;
    hosts.add(0..3, 3).await;
    change(&hosts, 0..60, 50..60).await;
    change(&hosts, 0..5, 0..0).await;
    store_recurring_jobs(&hosts).await;
    wait_until_current(&hosts, 0).await;
    let (_, jobs_before) = back_up(&hosts, 0, false).await.unwrap();
    let refusal = back_up(&hosts, 0, true).await.unwrap_err();
    assert!(format!("{refusal:#}").contains("has a quorum"), "{refusal}");

    hosts.replica(0).kill();
    let killed = now().as_second();
    // This overwrites 10 jobs, creates 10 and deletes 10.
    change(&hosts, 40..60, 10..20).await;
    let (backup_time, _) = back_up(&hosts, 1, false).await.unwrap();
    hosts.replicas[1..].fill_with(|| None);
    (0..3).for_each(|index| hosts.start(index, 3));

    let planned = plan_for(&hosts, 0, &[State::NoQuorum, State::Empty, State::Empty]).await;
    let last_quorum = planned.replicas[0].last_quorum.unwrap();
    assert!(last_quorum < killed);
    let database = planned.replicas[0].database.as_ref().unwrap();
    assert_eq!((database.jobs, database.due_deliveries), (52, 3));
    assert_refused(&hosts, None, None, "it is unknown whether").await;
    assert_refused(&hosts, Some(backup_time), None, "--accept-data-as-of").await;
    assert_refused(&hosts, None, Some(backup_time), "Z is newer. Download it").await;

    // A sparse file makes the data larger than the free space.
    let filler = File::create(member(&mut hosts, 0).join("filler")).unwrap();
    filler.set_len(2 * planned.replicas[0].free_bytes).unwrap();
    let refusal = plan(&hosts, 0, accepting_any_age()).await.refusal;
    assert!(refusal.contains("backup --from=scheduler-0"), "{refusal}");
    let saved = back_up(&hosts, 0, true).await.unwrap();
    assert_eq!(saved, (last_quorum, jobs_before));
}

/// Checks that both the plan and the recovery refuse with the `expected` text.
async fn assert_refused(
    hosts: &Deployment,
    accepted_time: Option<i64>,
    backup_time: Option<i64>,
    expected: &str,
) {
    let request = RecoverRequest {
        accepted_time,
        backup_time,
        ..RecoverRequest::default()
    };
    let recovered = recover(hosts, 0, request.clone()).await;
    let status = recovered.unwrap_err();
    assert_eq!(status.code(), Code::FailedPrecondition);
    assert!(status.message().contains(expected), "{status}");
    assert_eq!(plan(hosts, 1, request).await.refusal, status.message());
}
