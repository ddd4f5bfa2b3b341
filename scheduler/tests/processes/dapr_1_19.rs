//! Calls the scheduler as daprd 1.19 does, with the fields and the RPC that this version adds (Dapr:
//! `dapr/proto/scheduler/v1`). The tests cannot run daprd 1.19 itself.

use std::time::Duration;

use futures::{StreamExt, stream};
use prost::Message;
use rstest::rstest;
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Code, Request, Status, Streaming, client::Grpc};
use tonic_prost::ProstCodec;
use trilby_proto::common::v1::{
    JobFailurePolicy, JobFailurePolicyDrop, job_failure_policy::Policy,
};
use trilby_proto::scheduler::v1::{
    DeleteJobRequest, Job, JobMetadata, JobTargetMetadata, ScheduleJobRequest, TargetActorReminder,
    WatchJobsRequestResult, WatchJobsRequestResultStatus, WatchJobsResponse,
    job_target_metadata::Type,
};

use crate::replica::{DEADLINE, Replica};
use crate::sidecar::{job, metadata};

const WORKFLOW_ACTOR: &str = "dapr.internal.default.app.workflow";

/// `WatchJobsRequest`. An enum with two messages has the same encoding as two optional fields.
#[derive(Clone, Message)]
struct JobsRequest {
    #[prost(message, optional, tag = "1")]
    initial: Option<Initial>,
    #[prost(message, optional, tag = "2")]
    result: Option<WatchJobsRequestResult>,
}

/// `WatchJobsRequestInitial`. Fields 6 to 8 are new.
#[derive(Clone, Message)]
struct Initial {
    #[prost(string, tag = "1")]
    app_id: String,
    #[prost(string, tag = "2")]
    namespace: String,
    #[prost(string, repeated, tag = "3")]
    actor_types: Vec<String>,
    #[prost(string, optional, tag = "6")]
    actor_address: Option<String>,
    #[prost(bool, tag = "7")]
    supports_scheduler_placement: bool,
    #[prost(string, repeated, tag = "8")]
    placement_addresses: Vec<String>,
}

/// `WatchHostsResponse`.
#[derive(Message)]
struct Hosts {
    #[prost(message, repeated, tag = "1")]
    hosts: Vec<Host>,
}

/// `Host`. Fields 2 and 3 are new.
#[derive(Message)]
struct Host {
    #[prost(bool, tag = "2")]
    leader: bool,
    #[prost(bool, tag = "3")]
    scheduler_placement_enabled: bool,
}

/// Calls a streaming method of the scheduler.
async fn call<In: Message + 'static, Out: Message + Default + 'static>(
    replica: &Replica,
    method: &str,
    requests: impl futures::Stream<Item = In> + Send + 'static,
) -> Result<Streaming<Out>, Status> {
    let mut client = Grpc::new(replica.channel().await);
    client.ready().await.unwrap();
    let path = format!("/dapr.proto.scheduler.v1.Scheduler/{method}");
    let request = Request::new(requests);
    let response = client.streaming(request, path.parse().unwrap(), ProstCodec::default());
    Ok(timeout(DEADLINE, response).await.unwrap()?.into_inner())
}

async fn next<T>(stream: &mut Streaming<T>) -> T {
    let message = timeout(DEADLINE, stream.message()).await;
    message.unwrap().unwrap().unwrap()
}

/// Returns the repeating reminder with which the workflow fast path recovers from a crash.
fn backstop(data: &str) -> ScheduleJobRequest {
    let target = Type::Actor(TargetActorReminder {
        id: "order-1".into(),
        r#type: WORKFLOW_ACTOR.into(),
    });
    let drop_failures = JobFailurePolicy {
        policy: Some(Policy::Drop(JobFailurePolicyDrop {})),
    };
    ScheduleJobRequest {
        name: "backstop".into(),
        job: job(data).job.map(|once| Job {
            schedule: Some("@every 1s".into()),
            failure_policy: Some(drop_failures),
            ..once
        }),
        metadata: Some(JobMetadata {
            target: Some(JobTargetMetadata {
                r#type: Some(target),
            }),
            ..metadata("app")
        }),
        overwrite: true,
    }
}

/// daprd waits forever after an empty list, or after a host that offers placement.
#[tokio::test]
#[ignore = "needs etcd"]
async fn host_lists_send_the_sidecar_to_the_placement_service() {
    let replicas: [Replica; 3] = Replica::cluster(&[]);
    let lists = call(&replicas[0], "WatchHosts", stream::iter([()])).await;
    let mut lists: Streaming<Hosts> = lists.unwrap();
    let mut read_until = async |count| {
        loop {
            let hosts = next(&mut lists).await.hosts;
            assert!(!hosts.is_empty());
            let offers_placement = |host: &Host| host.leader || host.scheduler_placement_enabled;
            assert!(!hosts.iter().any(offers_placement));
            if hosts.len() == count {
                return;
            }
        }
    };
    timeout(DEADLINE, read_until(3)).await.unwrap();
    replicas[2].terminate();
    timeout(DEADLINE, read_until(2)).await.unwrap();

    let placement = call::<(), ()>(&replicas[0], "ReportActorTypes", stream::iter([()])).await;
    assert_eq!(placement.unwrap_err().code(), Code::Unimplemented);
}

#[rstest]
#[case::etcd(&[])]
#[case::in_process(&["--etcd-in-process"])]
#[tokio::test]
#[ignore = "needs etcd"]
async fn backstop_reminder_repeats_after_a_failure_until_it_is_deleted(#[case] flags: &[&str]) {
    let [replica] = Replica::cluster(flags);
    let mut client = replica.client().await;
    client.schedule_job(backstop("first")).await.unwrap();
    let mut sidecar = Sidecar::connect(&replica).await;
    for _ in 0..2 {
        assert_eq!(sidecar.fail_next().await, b"first");
    }

    client.schedule_job(backstop("second")).await.unwrap();
    let overwritten = async { while sidecar.fail_next().await != b"second" {} };
    timeout(DEADLINE, overwritten).await.unwrap();
    assert_eq!(sidecar.fail_next().await, b"second");

    let ScheduleJobRequest { name, metadata, .. } = backstop("");
    let delete = DeleteJobRequest { name, metadata };
    client.delete_job(delete).await.unwrap();
    // One delivery may have been sent before the deletion.
    let two_more = async { (sidecar.fail_next().await, sidecar.fail_next().await) };
    assert!(timeout(Duration::from_secs(3), two_more).await.is_err());
}

/// The job stream of a sidecar that runs workflows.
struct Sidecar {
    results: mpsc::UnboundedSender<JobsRequest>,
    jobs: Streaming<WatchJobsResponse>,
}

impl Sidecar {
    async fn connect(replica: &Replica) -> Self {
        let initial = Some(Initial {
            app_id: "app".into(),
            namespace: "default".into(),
            actor_types: vec![WORKFLOW_ACTOR.into()],
            actor_address: Some("127.0.0.1:50002".into()),
            supports_scheduler_placement: true,
            placement_addresses: vec!["dapr-placement-server:50005".into()],
        });
        let (results, sent) = mpsc::unbounded_channel();
        let sent = UnboundedReceiverStream::new(sent);
        let requests = stream::iter([JobsRequest {
            initial,
            result: None,
        }]);
        let jobs = call(replica, "WatchJobs", requests.chain(sent)).await;
        Self {
            results,
            jobs: jobs.unwrap(),
        }
    }

    /// Receives the next reminder, reports it as failed, and returns its data.
    async fn fail_next(&mut self) -> Vec<u8> {
        let reminder = next(&mut self.jobs).await;
        assert_eq!(reminder.metadata, backstop("").metadata);
        let result = Some(WatchJobsRequestResult {
            id: reminder.id,
            status: WatchJobsRequestResultStatus::Failed.into(),
        });
        let request = JobsRequest {
            initial: None,
            result,
        };
        self.results.send(request).unwrap();
        reminder.data.unwrap().value
    }
}
