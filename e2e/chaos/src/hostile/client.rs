//! The scheduler client of a hostile app. It counts every result and never gives up.

use std::{collections::BTreeMap, fmt, path::Path, sync::Arc, time::Duration};

use anyhow::Result;
use futures::channel::mpsc;
use http::uri::PathAndQuery;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tonic::{Code, Request, Status, client::Grpc, transport::Channel};
use tonic_prost::ProstCodec;
use trilby_proto::scheduler::v1::{
    DeleteByMetadataRequest, DeleteByNamePrefixRequest, Job, JobMetadata, JobTargetMetadata,
    ListJobsRequest, ListJobsResponse, ScheduleJobRequest, TargetJob, WatchJobsRequest,
    WatchJobsRequestInitial, WatchJobsRequestResult, job_target_metadata::Type,
    scheduler_client::SchedulerClient, watch_jobs_request::WatchJobRequestType,
};

use super::{
    Attack,
    credentials::{self, NAMESPACE},
};
use crate::{flags::name, testbed::Node};

/// Without a pause after an error, the attackers would use up the CPU of a small host, and the run
/// would measure the kernel's scheduler.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
const CALL_TIMEOUT: Duration = Duration::from_mins(1);
/// How long a response is left unread before the next request.
const UNREAD_TIME: Duration = Duration::from_secs(20);

/// What a stream does with the jobs that it is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consumer {
    Acknowledges,
    OnlyReads,
    NeverReads,
}

/// One mTLS connection of a hostile app to one replica.
#[derive(Debug)]
pub(super) struct Client {
    attack: Attack,
    pub(super) replica: Node,
    channel: Channel,
    tally: Tally,
}

/// The number of results, by attack, RPC and status code.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally(Arc<Mutex<BTreeMap<Attack, Results>>>);

type Results = BTreeMap<(&'static str, i32), u64>;

// === impl Client ===

impl Client {
    /// Gets the identity of the attack's app from sentry, and connects to a replica.
    pub(super) async fn connect(
        attack: Attack,
        replica: Node,
        anchors: &Path,
        tally: &Tally,
    ) -> Result<Self> {
        let channel = credentials::connect(attack.app_id(), replica, anchors).await?;
        tally.0.lock().entry(attack).or_default();
        Ok(Self {
            attack,
            replica,
            channel,
            tally: tally.clone(),
        })
    }

    /// Creates or overwrites a job.
    pub(super) async fn schedule(&self, name: String, job: Job) {
        let request = ScheduleJobRequest {
            name,
            job: Some(job),
            metadata: Some(self.metadata()),
            overwrite: true,
        };
        self.call("ScheduleJob", self.scheduler().schedule_job(request))
            .await;
    }

    /// Deletes all jobs of the app whose names have this prefix.
    pub(super) async fn delete_by_prefix(&self, name_prefix: String) {
        let request = DeleteByNamePrefixRequest {
            name_prefix,
            metadata: Some(self.metadata()),
        };
        let mut scheduler = self.scheduler();
        self.call(
            "DeleteByNamePrefix",
            scheduler.delete_by_name_prefix(request),
        )
        .await;
    }

    /// Deletes all jobs of the app.
    pub(super) async fn delete_all(&self) {
        let request = DeleteByMetadataRequest {
            metadata: Some(self.metadata()),
            id_prefix_match: None,
        };
        let mut scheduler = self.scheduler();
        self.call("DeleteByMetadata", scheduler.delete_by_metadata(request))
            .await;
    }

    /// Lists the jobs of the app and leaves the response unread. The generated client always reads
    /// a unary response, so this calls the RPC as if it were a stream.
    pub(super) async fn list_without_reading(&self) {
        let metadata = Some(self.metadata());
        let path = PathAndQuery::from_static("/dapr.proto.scheduler.v1.Scheduler/ListJobs");
        let codec = ProstCodec::<_, ListJobsResponse>::default();
        let mut grpc = Grpc::new(self.channel.clone());
        let list = async {
            let ready = grpc.ready().await;
            ready.map_err(|error| Status::unavailable(error.to_string()))?;
            let request = Request::new(ListJobsRequest { metadata });
            grpc.server_streaming(request, path, codec).await
        };
        if let Some(_unread) = self.call("ListJobs", list).await {
            sleep(UNREAD_TIME).await;
        }
    }

    /// Receives the jobs of the app on one stream, until the replica closes it.
    pub(super) async fn consume(&self, consumer: Consumer) {
        let (sender, requests) = mpsc::unbounded();
        let send = |message| {
            let watch_job_request_type = Some(message);
            // If the stream is closed, the next read fails.
            let _ = sender.unbounded_send(WatchJobsRequest {
                watch_job_request_type,
            });
        };
        send(WatchJobRequestType::Initial(WatchJobsRequestInitial {
            app_id: self.attack.app_id().into(),
            namespace: NAMESPACE.into(),
            ..WatchJobsRequestInitial::default()
        }));
        let mut scheduler = self.scheduler();
        let Some(jobs) = self.call("WatchJobs", scheduler.watch_jobs(requests)).await else {
            return;
        };
        if consumer == Consumer::NeverReads {
            return sleep(UNREAD_TIME).await;
        }
        let mut jobs = jobs.into_inner();
        while let Ok(Some(job)) = jobs.message().await {
            self.tally.count(self.attack, "delivery", Code::Ok);
            if consumer == Consumer::Acknowledges {
                send(WatchJobRequestType::Result(WatchJobsRequestResult {
                    id: job.id,
                    ..WatchJobsRequestResult::default()
                }));
            }
        }
        sleep(RETRY_PAUSE).await;
    }

    async fn call<T>(
        &self,
        rpc: &'static str,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Option<T> {
        let result = timeout(CALL_TIMEOUT, call).await;
        let result = result.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response")));
        let code = result.as_ref().map_or_else(Status::code, |_| Code::Ok);
        self.tally.count(self.attack, rpc, code);
        if result.is_err() {
            sleep(RETRY_PAUSE).await;
        }
        result.ok()
    }

    fn scheduler(&self) -> SchedulerClient<Channel> {
        SchedulerClient::new(self.channel.clone())
    }

    fn metadata(&self) -> JobMetadata {
        JobMetadata {
            app_id: self.attack.app_id().into(),
            namespace: NAMESPACE.into(),
            target: Some(JobTargetMetadata {
                r#type: Some(Type::Job(TargetJob {})),
            }),
            ..JobMetadata::default()
        }
    }
}

// === impl Tally ===

impl Tally {
    fn count(&self, attack: Attack, rpc: &'static str, code: Code) {
        let mut attacks = self.0.lock();
        let results = attacks.entry(attack).or_default();
        *results.entry((rpc, code.into())).or_default() += 1;
    }

    /// Describes each attack that the scheduler neither served nor throttled. Such an attack
    /// proves nothing, for example because it failed to authenticate.
    pub(super) fn failures(&self) -> Vec<String> {
        let effective = [Code::Ok, Code::ResourceExhausted].map(i32::from);
        let attacks = self.0.lock();
        attacks
            .iter()
            .filter(|(_, results)| !results.keys().any(|(_, code)| effective.contains(code)))
            .map(|(attack, _)| format!("attack {} did not reach the scheduler", name(attack)))
            .collect()
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (attack, results) in self.0.lock().iter() {
            for (&(rpc, code), count) in results {
                let result = format!("{rpc} {:?}", Code::from(code));
                writeln!(f, "{:<16}{result:<40}{count:>8}", name(attack))?;
            }
        }
        Ok(())
    }
}
