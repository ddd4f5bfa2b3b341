//! Simulated sidecars that call the scheduler, each over its own connection.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use async_stream::try_stream;
use futures::{SinkExt as _, Stream, channel::mpsc};
use tonic::transport::Channel;
use trilby_proto::scheduler::v1::{
    Job, JobMetadata, JobTargetMetadata, ListJobsRequest, ScheduleJobRequest, TargetJob,
    WatchJobsRequest, WatchJobsRequestInitial, WatchJobsRequestResult, job_target_metadata::Type,
    scheduler_client::SchedulerClient, watch_jobs_request::WatchJobRequestType,
};

use super::{super::callers::Caller, LISTED_JOBS};
use crate::{dialer::Dialer, service::NAMESPACE};

/// The app ID of all jobs.
pub(super) const APP: &str = "shop";
/// Size of a job's payload, in bytes. A typical payload has a few fields.
const PAYLOAD_BYTES: usize = 100;

/// A sidecar that schedules jobs with unique names.
pub(super) struct Sidecar {
    client: SchedulerClient<Channel>,
    name: String,
    count: usize,
}

/// A sidecar that lists the jobs of its app.
pub(super) struct Lister(SchedulerClient<Channel>);

/// A sidecar that receives jobs and acknowledges each one as successful.
pub(crate) struct Consumer {
    client: SchedulerClient<Channel>,
    results: mpsc::Sender<WatchJobsRequest>,
    sent: mpsc::Receiver<WatchJobsRequest>,
}

async fn client(dialer: &Dialer) -> Result<SchedulerClient<Channel>> {
    Ok(SchedulerClient::new(
        dialer.channel("http://scheduler").await?,
    ))
}

/// Returns the metadata of all jobs.
pub(crate) fn metadata() -> JobMetadata {
    JobMetadata {
        app_id: APP.into(),
        namespace: NAMESPACE.into(),
        target: Some(JobTargetMetadata {
            r#type: Some(Type::Job(TargetJob {})),
        }),
        ..JobMetadata::default()
    }
}

/// Returns a job that fires once, after `delay`.
pub(crate) fn due_in(delay: Duration) -> Job {
    Job {
        due_time: Some(format!("{}ms", delay.as_millis())),
        ..Job::default()
    }
}

/// Returns the request that creates or overwrites a job, with a payload of typical size.
pub(crate) fn schedule_request(name: String, mut job: Job) -> ScheduleJobRequest {
    job.data = Some(prost_types::Any {
        type_url: "type.googleapis.com/google.protobuf.BytesValue".into(),
        value: vec![b'a'; PAYLOAD_BYTES],
    });
    ScheduleJobRequest {
        name,
        job: Some(job),
        metadata: Some(metadata()),
        overwrite: true,
    }
}

fn request(message: WatchJobRequestType) -> WatchJobsRequest {
    WatchJobsRequest {
        watch_job_request_type: Some(message),
    }
}

// === impl Sidecar ===

impl Sidecar {
    pub(super) async fn connect(dialer: &Dialer, name: String) -> Result<Self> {
        Ok(Self {
            client: client(dialer).await?,
            name,
            count: 0,
        })
    }

    /// Schedules a new job. `due` is the delay until the job fires.
    pub(super) async fn schedule(&mut self, due: Duration) -> Result<()> {
        self.count += 1;
        let name = format!("{}-{}", self.name, self.count);
        let request = schedule_request(name, due_in(due));
        self.client.schedule_job(request).await?;
        Ok(())
    }
}

impl Caller for Sidecar {
    async fn call(&mut self) -> Result<()> {
        self.schedule(super::LONG_DELAY).await
    }
}

// === impl Lister ===

impl Lister {
    pub(super) async fn connect(dialer: &Dialer) -> Result<Self> {
        Ok(Self(client(dialer).await?))
    }
}

impl Caller for Lister {
    async fn call(&mut self) -> Result<()> {
        let metadata = Some(metadata());
        let listed = self.0.list_jobs(ListJobsRequest { metadata }).await?;
        let count = listed.into_inner().jobs.len();
        ensure!(
            count == LISTED_JOBS,
            "expected {LISTED_JOBS} jobs in the list, got {count}"
        );
        Ok(())
    }
}

// === impl Consumer ===

impl Consumer {
    pub(super) async fn connect(dialer: &Dialer) -> Result<Self> {
        Self::new(client(dialer).await?).await
    }

    pub(crate) async fn new(client: SchedulerClient<Channel>) -> Result<Self> {
        let (mut results, sent) = mpsc::channel(16);
        let initial = WatchJobsRequestInitial {
            app_id: APP.into(),
            namespace: NAMESPACE.into(),
            ..WatchJobsRequestInitial::default()
        };
        results
            .send(request(WatchJobRequestType::Initial(initial)))
            .await?;
        Ok(Self {
            client,
            results,
            sent,
        })
    }

    /// Returns a stream that yields one item per received job. Dapr's scheduler sends no response
    /// on the gRPC stream until it has a job to deliver.
    pub(crate) fn jobs(mut self) -> impl Stream<Item = Result<()>> {
        try_stream! {
            let mut jobs = self.client.watch_jobs(self.sent).await?.into_inner();
            loop {
                let job = jobs.message().await?.context("the job stream was closed")?;
                let result = WatchJobsRequestResult {
                    id: job.id,
                    ..WatchJobsRequestResult::default()
                };
                self.results.send(request(WatchJobRequestType::Result(result))).await?;
                yield ();
            }
        }
    }
}
