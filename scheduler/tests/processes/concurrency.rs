//! Tests a concurrency limit with several replicas.

use std::collections::BTreeSet;

use futures::future::select_all;
use trilby_proto::scheduler::v1::{
    ConcurrencyLimit, ConcurrencyLimitActor, JobTargetMetadata, ScheduleJobRequest,
    TargetActorReminder, WatchJobsRequestInitial, WatchJobsResponse, concurrency_limit::Target,
    job_target_metadata::Type,
};

use crate::{
    deployment::eventually,
    replica::Replica,
    sidecar::{Jobs, job},
};

const ACTIVITY: &str = "dapr.internal.default.app.activity";
const ACTIVITIES: usize = 30;

/// Returns an activity whose due time is the earlier, the higher its number is.
fn activity(number: usize) -> ScheduleJobRequest {
    let mut request = job(&number.to_string());
    request.job.as_mut().unwrap().due_time = Some(format!("2025-01-01T00:00:{:02}Z", 59 - number));
    request.metadata.as_mut().unwrap().target = Some(JobTargetMetadata {
        r#type: Some(Type::Actor(TargetActorReminder {
            id: number.to_string(),
            r#type: ACTIVITY.into(),
        })),
    });
    request
}

/// Opens a stream with a limit of 1 to each replica, after the replicas have agreed on their number.
async fn connect(replicas: &[&Replica]) -> Vec<Jobs> {
    let actor = ConcurrencyLimitActor {
        r#type: ACTIVITY.into(),
    };
    let initial = WatchJobsRequestInitial {
        app_id: "app".into(),
        namespace: "default".into(),
        actor_types: vec![ACTIVITY.into()],
        concurrency_limits: vec![ConcurrencyLimit {
            target: Some(Target::Actor(actor)),
            name: None,
            max_concurrent: 1,
        }],
        ..WatchJobsRequestInitial::default()
    };
    let mut streams = Vec::new();
    for replica in replicas {
        replica.wait_for_hosts(replicas.len()).await;
        let mut client = replica.client().await;
        streams.push(Jobs::subscribe(&mut client, initial.clone()).await.unwrap());
    }
    streams
}

/// Returns the next activity, and the index of its stream.
async fn next(streams: &mut [Jobs]) -> (WatchJobsResponse, usize) {
    let (job, index, _) = select_all(streams.iter_mut().map(|jobs| Box::pin(jobs.next()))).await;
    (job.unwrap(), index)
}

/// Waits until each activity is either sent or held back, and returns the number of the sent ones.
async fn count_running(replicas: &[&Replica]) -> usize {
    let sum = async |metric: &str| {
        let mut sum = 0;
        for replica in replicas {
            let metrics = replica.metrics().await;
            let lines = metrics.lines().filter(|line| line.starts_with(metric));
            let values = lines.map(|line| line.rsplit(' ').next().unwrap().parse::<usize>());
            sum += values.map(Result::unwrap).sum::<usize>();
        }
        sum
    };
    eventually("all activities have reached the limit", async || {
        let waiting = sum("dapr_scheduler_concurrency_pending").await;
        let running = sum("dapr_scheduler_concurrency_inflight").await;
        (running > 0 && running + waiting == ACTIVITIES).then_some(running)
    })
    .await
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_limit_of_one_runs_one_activity_before_and_after_a_crash_of_its_replica() {
    let mut replicas: [Replica; 3] = Replica::cluster(&[]);
    let mut streams = connect(&replicas.each_ref()).await;
    for number in 0..ACTIVITIES {
        let mut client = replicas[number % 3].client().await;
        client.schedule_job(activity(number)).await.unwrap();
    }
    assert_eq!(count_running(&replicas.each_ref()).await, 1);
    let (running, owner) = next(&mut streams).await;

    replicas[owner].kill();
    drop(streams);
    let others = [1, 2].map(|offset| &replicas[(owner + offset) % 3]);
    let mut streams = connect(&others).await;
    assert_eq!(count_running(&others).await, 1);
    let mut finished = BTreeSet::new();
    while finished.len() < ACTIVITIES {
        let (job, index) = next(&mut streams).await;
        if finished.is_empty() {
            assert_eq!(job.name, running.name, "the app still runs this activity");
        }
        streams[index].acknowledge(job.id).await;
        assert!(finished.insert(job.name));
    }
}
