//! The scheduler client of a hostile app. It counts the result of every call and continues after
//! errors.

use std::{collections::BTreeMap, fmt, path::Path, sync::Arc, time::Duration};

use anyhow::Result;
use http::uri::PathAndQuery;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tonic::{Code, Request, Status, client::Grpc, transport::Channel};
use tonic_prost::ProstCodec;
use trilby_proto::scheduler::v1::{
    DeleteByMetadataRequest, DeleteByNamePrefixRequest, Job, ListJobsRequest, ListJobsResponse,
    scheduler_client::SchedulerClient,
};
use trilby_testbed::{Node, workload::App};

use crate::{catalog::Attack, flags::name};

/// Pause after a failed call. Without the pause, the attackers would saturate the CPU of a small
/// host. The test would then measure the kernel's CPU scheduling instead of the scheduler service.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
const CALL_TIMEOUT: Duration = Duration::from_mins(1);
/// How long the client leaves a response unread before it sends the next request.
const UNREAD_TIME: Duration = Duration::from_secs(20);

/// How a client handles the jobs that it receives on a stream.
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
    app: App,
    pub(super) replica: Node,
    channel: Channel,
    tally: Tally,
}

/// Counts of the attackers' calls, grouped by attack, RPC and status code.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally(Arc<Mutex<BTreeMap<Attack, Results>>>);

type Results = BTreeMap<(&'static str, i32), u64>;

// === impl Client ===

impl Client {
    /// Connects to a scheduler replica as the attacking app. First requests that app's certificate
    /// from sentry.
    pub(super) async fn connect(
        attack: Attack,
        replica: Node,
        anchors: &Path,
        tally: &Tally,
    ) -> Result<Self> {
        let app = App {
            namespace: attack.namespace(),
            id: attack.app_id(),
        };
        let channel = app.connect(replica, anchors).await?;
        tally.0.lock().entry(attack).or_default();
        Ok(Self {
            attack,
            app,
            replica,
            channel,
            tally: tally.clone(),
        })
    }

    /// Creates or overwrites a job.
    pub(super) async fn schedule(&self, name: String, job: Job) {
        let schedule = self.app.schedule(&self.channel, name, job);
        self.call("ScheduleJob", schedule).await;
    }

    /// Deletes all jobs of the app whose names have this prefix.
    pub(super) async fn delete_by_prefix(&self, name_prefix: String) {
        let request = DeleteByNamePrefixRequest {
            name_prefix,
            metadata: Some(self.app.metadata()),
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
            metadata: Some(self.app.metadata()),
            id_prefix_match: None,
        };
        let mut scheduler = self.scheduler();
        self.call("DeleteByMetadata", scheduler.delete_by_metadata(request))
            .await;
    }

    /// Requests the list of the app's jobs, but does not read the response. The generated gRPC
    /// client always reads a unary response, so this method makes a streaming call instead.
    pub(super) async fn list_without_reading(&self) {
        let metadata = Some(self.app.metadata());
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

    /// Receives the jobs of the app on one stream, until the replica closes the stream.
    pub(super) async fn consume(&self, consumer: Consumer) {
        let watch = self.app.watch(self.channel.clone());
        let Some(mut stream) = self.call("WatchJobs", watch).await else {
            return;
        };
        if consumer == Consumer::NeverReads {
            return sleep(UNREAD_TIME).await;
        }
        while let Ok(Some(job)) = stream.jobs.message().await {
            self.tally.count(self.attack, "delivery", Code::Ok);
            if consumer == Consumer::Acknowledges {
                stream.acknowledge(&job);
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
}

// === impl Tally ===

impl Tally {
    fn count(&self, attack: Attack, rpc: &'static str, code: Code) {
        let mut attacks = self.0.lock();
        let results = attacks.entry(attack).or_default();
        *results.entry((rpc, code.into())).or_default() += 1;
    }

    /// Returns a message for each attack that had no effect on the scheduler. An attack had no
    /// effect if none of its calls succeeded or was throttled. For example, the attacker may have
    /// failed to authenticate.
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
