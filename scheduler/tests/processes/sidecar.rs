//! A minimal sidecar for tests, which schedules and receives jobs.

use prost_types::Any;
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming, transport::Channel};
use trilby_proto::scheduler::v1::{
    Job, JobMetadata, JobTargetMetadata, ScheduleJobRequest, TargetJob, WatchJobsRequest,
    WatchJobsRequestInitial, WatchJobsRequestResult, WatchJobsResponse, job_target_metadata::Type,
    scheduler_client::SchedulerClient, watch_jobs_request::WatchJobRequestType,
};

use crate::replica::{DEADLINE, Replica};

/// An app's stream of due jobs.
pub(crate) struct Jobs {
    requests: mpsc::Sender<WatchJobsRequest>,
    jobs: Streaming<WatchJobsResponse>,
}

pub(crate) fn metadata(app_id: &str) -> JobMetadata {
    JobMetadata {
        app_id: app_id.into(),
        namespace: "default".into(),
        target: Some(JobTargetMetadata {
            r#type: Some(Type::Job(TargetJob {})),
        }),
        ..JobMetadata::default()
    }
}

/// Returns a request to schedule a one-time job for the app `app`. The job is due immediately.
pub(crate) fn job(name: &str) -> ScheduleJobRequest {
    ScheduleJobRequest {
        name: name.into(),
        job: Some(Job {
            due_time: Some("0s".into()),
            data: Some(Any {
                type_url: "type.googleapis.com/google.protobuf.StringValue".into(),
                value: name.into(),
            }),
            ..Job::default()
        }),
        metadata: Some(metadata("app")),
        overwrite: false,
    }
}

/// Returns a request to schedule a one-time job for the app `app`. The job is due in 24 hours.
pub(crate) fn later(name: &str) -> ScheduleJobRequest {
    let mut later = job(name);
    if let Some(job) = &mut later.job {
        job.due_time = Some("24h".into());
    }
    later
}

impl Jobs {
    pub(crate) async fn open(replica: &Replica) -> Self {
        Self::take(&mut replica.client().await, "app")
            .await
            .unwrap()
    }

    pub(crate) async fn take(
        client: &mut SchedulerClient<Channel>,
        app_id: &str,
    ) -> Result<Self, Status> {
        let initial = WatchJobsRequestInitial {
            app_id: app_id.into(),
            namespace: "default".into(),
            ..WatchJobsRequestInitial::default()
        };
        Self::subscribe(client, initial).await
    }

    pub(crate) async fn subscribe(
        client: &mut SchedulerClient<Channel>,
        initial: WatchJobsRequestInitial,
    ) -> Result<Self, Status> {
        let (requests, sent) = mpsc::channel(16);
        let first = WatchJobsRequest {
            watch_job_request_type: Some(WatchJobRequestType::Initial(initial)),
        };
        requests.send(first).await.unwrap();
        let jobs = client
            .watch_jobs(ReceiverStream::new(sent))
            .await?
            .into_inner();
        Ok(Self { requests, jobs })
    }

    /// Returns the next job, or `None` if the stream has been closed.
    pub(crate) async fn try_next(&mut self) -> Result<Option<WatchJobsResponse>, Status> {
        self.jobs.message().await
    }

    pub(crate) async fn next(&mut self) -> Result<WatchJobsResponse, Status> {
        let job = timeout(DEADLINE, self.try_next()).await;
        job.expect("a job should arrive in time")
            .map(|job| job.expect("the stream should close only with an error status"))
    }

    /// Receives the next job, acknowledges it as successful, and returns its name.
    pub(crate) async fn succeed(&mut self) -> String {
        let job = self.next().await.unwrap();
        self.acknowledge(job.id).await;
        job.name
    }

    pub(crate) async fn acknowledge(&self, id: u64) {
        let result = WatchJobRequestType::Result(WatchJobsRequestResult {
            id,
            ..WatchJobsRequestResult::default()
        });
        let request = WatchJobsRequest {
            watch_job_request_type: Some(result),
        };
        // Sending fails only if the stream has failed, which the next read reports.
        let _ = self.requests.send(request).await;
    }
}
