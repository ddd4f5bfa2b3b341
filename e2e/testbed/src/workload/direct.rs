//! Apps that call the scheduler without a sidecar.

use std::{fs, path::Path};

use anyhow::{Context, Result};
use futures::channel::mpsc::{self, UnboundedSender};
use rcgen::{CertificateParams, KeyPair};
use tokio::time::timeout;
use tonic::{Status, Streaming, transport::Channel};
use trilby_identity::{Identity, Svid, TrustAnchors, tls};
use trilby_identity_core::{SpiffeId, TrustBundle};
use trilby_proto::{
    scheduler::v1::{
        Job, JobMetadata, JobTargetMetadata, ScheduleJobRequest, TargetJob, WatchJobsRequest,
        WatchJobsRequestInitial, WatchJobsRequestResult, WatchJobsResponse,
        job_target_metadata::Type, scheduler_client::SchedulerClient,
        watch_jobs_request::WatchJobRequestType,
    },
    sentry::v1::{SignCertificateRequest, ca_client::CaClient},
};

use crate::{
    names::{CONTROL_PLANE_NAMESPACE, TRUST_DOMAIN},
    node::{Node, port},
    testbed::DEADLINE,
};

/// The identity of an app.
#[derive(Clone, Copy, Debug)]
pub struct App {
    /// The namespace of the app.
    pub namespace: &'static str,
    /// The app ID.
    pub id: &'static str,
}

/// A stream on which an app receives its jobs. Dropping this value closes the stream.
#[derive(Debug)]
pub struct JobStream {
    requests: UnboundedSender<WatchJobsRequest>,
    /// The jobs that the scheduler delivers.
    pub jobs: Streaming<WatchJobsResponse>,
}

// === impl App ===

impl App {
    /// Connects to a scheduler replica, using a newly issued certificate.
    pub async fn connect(self, replica: Node, anchors: &Path) -> Result<Channel> {
        let anchors = TrustAnchors::fixed(TrustBundle::from_pem(fs::read(anchors)?)?)?;
        let identity = timeout(DEADLINE, self.identity(&anchors)).await?;
        let identity = identity.context("failed to get a certificate from sentry")?;
        let tls = tls::client(Some(&identity), &anchors, service("dapr-scheduler")?)?;
        let channel =
            trilby_identity::channel(&replica.address(port::SCHEDULER), Some(tls), DEADLINE).await;
        channel.with_context(|| format!("failed to connect to {replica}"))
    }

    /// Creates or overwrites a job.
    pub async fn schedule(self, channel: &Channel, name: String, job: Job) -> Result<(), Status> {
        let request = ScheduleJobRequest {
            name,
            job: Some(job),
            metadata: Some(self.metadata()),
            overwrite: true,
        };
        let mut scheduler = SchedulerClient::new(channel.clone());
        scheduler.schedule_job(request).await.map(drop)
    }

    /// Opens a stream for the app's jobs.
    pub async fn watch(self, channel: Channel) -> Result<JobStream, Status> {
        let (requests, receiver) = mpsc::unbounded();
        let initial = WatchJobsRequestInitial {
            app_id: self.id.into(),
            namespace: self.namespace.into(),
            ..WatchJobsRequestInitial::default()
        };
        send(&requests, WatchJobRequestType::Initial(initial));
        let response = SchedulerClient::new(channel).watch_jobs(receiver).await?;
        let jobs = response.into_inner();
        Ok(JobStream { requests, jobs })
    }

    /// Opens a stream, and returns it when it has delivered and acknowledged a job.
    pub async fn receive_one(self, channel: Channel) -> Result<JobStream> {
        let mut stream = self.watch(channel).await?;
        let job = stream.jobs.message().await?;
        stream.acknowledge(&job.context("the stream was closed")?);
        Ok(stream)
    }

    /// Returns the metadata that addresses a job of the app.
    pub fn metadata(self) -> JobMetadata {
        JobMetadata {
            app_id: self.id.into(),
            namespace: self.namespace.into(),
            target: Some(JobTargetMetadata {
                r#type: Some(Type::Job(TargetJob {})),
            }),
            ..JobMetadata::default()
        }
    }

    /// Requests the app's certificate from sentry. This function cannot use
    /// `trilby_identity::Provider`, because that type expects sentry to be in the app's own namespace.
    async fn identity(self, anchors: &TrustAnchors) -> Result<Identity> {
        let key = KeyPair::generate()?;
        let csr = CertificateParams::default().serialize_request(&key)?;
        let request = SignCertificateRequest {
            id: self.id.into(),
            namespace: self.namespace.into(),
            trust_domain: TRUST_DOMAIN.into(),
            certificate_signing_request: csr.pem()?.into_bytes(),
            ..SignCertificateRequest::default()
        };
        let tls = tls::client(None, anchors, service("dapr-sentry")?)?;
        let address = Node::Sentry.address(port::SENTRY);
        let sentry = trilby_identity::channel(&address, Some(tls), DEADLINE).await?;
        let response = CaClient::new(sentry).sign_certificate(request).await?;
        let chain = response.into_inner().workload_certificate;
        let identity = Identity::empty();
        identity.set(Svid::from_pem(&chain, &key.into())?);
        Ok(identity)
    }
}

// === impl JobStream ===

impl JobStream {
    /// Reports that a job has succeeded.
    pub fn acknowledge(&self, job: &WatchJobsResponse) {
        let result = WatchJobsRequestResult {
            id: job.id,
            ..WatchJobsRequestResult::default()
        };
        send(&self.requests, WatchJobRequestType::Result(result));
    }
}

fn send(requests: &UnboundedSender<WatchJobsRequest>, message: WatchJobRequestType) {
    // If the stream is closed, the next read fails.
    let _ = requests.unbounded_send(WatchJobsRequest {
        watch_job_request_type: Some(message),
    });
}

fn service(app_id: &str) -> Result<SpiffeId> {
    let id = format!("spiffe://{TRUST_DOMAIN}/ns/{CONTROL_PLANE_NAMESPACE}/{app_id}");
    Ok(SpiffeId::new(id)?)
}
