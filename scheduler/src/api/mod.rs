//! The rpcs of sidecars. Codes and texts are those of Dapr's `pkg/scheduler/server`, since daprd tells
//! apart by them what can be tried again.

mod caller;
mod messages;
mod watch_jobs;

use std::{sync::Arc, time::Duration};

use async_stream::stream;
use config::Quantity;
use futures::{StreamExt, stream::BoxStream};
use identity::holding;
use inbound::{Quota, Share};
use jiff::Timestamp;
use parking_lot::Mutex;
use prost::Message;
use proto::{
    etcd::RequestOp,
    scheduler::v1::{
        DeleteByMetadataRequest, DeleteByMetadataResponse, DeleteByNamePrefixRequest,
        DeleteByNamePrefixResponse, DeleteJobRequest, DeleteJobResponse, GetJobRequest,
        GetJobResponse, Host, JobMetadata, ListJobsRequest, ListJobsResponse, ScheduleJobRequest,
        ScheduleJobResponse, WatchHostsRequest, WatchHostsResponse, WatchJobsRequest,
        WatchJobsResponse, scheduler_server::Scheduler,
    },
};
use scheduler_core::{
    Usage,
    name::{self, COUNTERS, JOBS},
    record,
    streams::TargetType,
};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use self::{
    caller::Caller,
    messages::{convert, job, named_job, spec, target, unknown},
    watch_jobs::Watcher,
};
use crate::{
    dispatcher::Events,
    etcd::{
        Client,
        request::{delete, delete_prefix, put},
    },
    jobs::{Hosts, size},
    metrics::{Metrics, SidecarError},
};

/// A replica that has been without the others for so long sends sidecars to them. When all start,
/// or one takes over, they agree sooner.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(5);

/// Lists of jobs that the sidecars of a namespace may have asked for and not read yet; more wait.
const MAX_UNREAD_LISTS: usize = 4;
/// The same for single jobs.
const MAX_UNREAD_JOBS: usize = 16;
const UNREAD_TIMEOUT: Duration = Duration::from_secs(30);

/// The service.
#[derive(Clone, Debug)]
pub(crate) struct Api {
    etcd: Client,
    lists: Quota<String>,
    jobs: Quota<String>,
    space: Space,
    hosts: Hosts,
    has_tls: bool,
    watcher: Watcher,
}

/// What the jobs of each namespace take, and may take.
#[derive(Clone, Debug)]
pub(crate) struct Space {
    /// By this replica's last news.
    pub(crate) usage: Arc<Mutex<Usage>>,
    /// For each namespace.
    pub(crate) quota: Quantity,
}

type Answer<T> = Result<Response<T>, Status>;

// === impl Api ===

impl Api {
    /// Calls wait until there are `hosts`. With TLS, callers are known by their certificates.
    pub(crate) fn new(
        etcd: Client,
        space: Space,
        events: Events,
        hosts: Hosts,
        has_tls: bool,
        metrics: Metrics,
        stopping: CancellationToken,
    ) -> Self {
        Self {
            etcd,
            lists: Quota::new(MAX_UNREAD_LISTS),
            jobs: Quota::new(MAX_UNREAD_JOBS),
            space,
            hosts,
            has_tls,
            watcher: Watcher::new(events, metrics, stopping),
        }
    }

    /// Waits until the replicas agree. Sidecars ask another replica after `CANCELLED`, and only then.
    async fn ready(&self) -> Result<(), Status> {
        let mut hosts = self.hosts.clone();
        let ready = next_hosts(&mut hosts, None);
        match self.watcher.stopping.run_until_cancelled(ready).await {
            Some(Some(_)) => Ok(()),
            Some(None) => Err(Status::cancelled("this replica can't reach the others")),
            None => Err(Status::cancelled("server is closing")),
        }
    }

    fn authorize<T>(
        &self,
        request: &Request<T>,
        metadata: Option<&JobMetadata>,
        new: Option<&str>,
    ) -> Result<record::JobMetadata, Status> {
        let caller = Caller::of(request.extensions(), self.has_tls);
        let unnamed = JobMetadata::default();
        let metadata = metadata.unwrap_or(&unnamed);
        let authorized = caller.authorize_job(metadata, new);
        authorized.inspect_err(|_| self.watcher.metrics.error(SidecarError::Authorisation))?;
        convert(metadata).map_err(unknown)
    }

    /// By a transaction of its own, though batches would be cheaper: Dapr's scheduler tells jobs apart by
    /// their revisions (`go-etcd-cron`, `internal/engine/queue`), and may get these disks back.
    async fn store(
        &self,
        request: ScheduleJobRequest,
        metadata: &record::JobMetadata,
    ) -> Result<(), Status> {
        let composed = name::compose(metadata, &request.name).map_err(unknown)?;
        let asked = request.job.ok_or_else(|| unknown("job is required"))?;
        let spec = spec(asked, metadata)?;
        let record = record::Job::new(spec, Timestamp::now(), rand::random()).map_err(unknown)?;
        let (key, value) = (format!("{JOBS}{composed}"), record.encode_to_vec());
        self.space.check(&metadata.namespace, &composed, &value)?;
        if request.overwrite {
            // The counter was that of the job before.
            let counter = delete(format!("{COUNTERS}{composed}"));
            return self.etcd.apply(vec![put(key, value, 0), counter]).await;
        }
        if self.etcd.create(key, value, 0).await? {
            Ok(())
        } else {
            Err(Status::already_exists(format!(
                "job already exists: '{composed}'"
            )))
        }
    }

    /// Deletes all jobs whose composed names begin so.
    async fn delete_all(&self, prefix: &str) -> Result<(), Status> {
        name::validate_prefix(prefix).map_err(unknown)?;
        self.ready().await?;
        self.etcd.apply(delete_jobs(prefix)).await?;
        self.watcher.metrics.bulk_deleted();
        Ok(())
    }
}

// === impl Space ===

impl Space {
    /// Refuses a job for which its namespace has no space.
    fn check(&self, namespace: &str, composed: &str, value: &[u8]) -> Result<(), Status> {
        let (size, quota) = (size(composed, value), self.quota.units());
        let quota = quota.map_or(u64::MAX, i64::cast_unsigned);
        if !self.usage.lock().exceeds(composed, size, quota) {
            return Ok(());
        }
        Err(Status::resource_exhausted(format!(
            "the jobs of namespace {namespace} have taken the space of --namespace-space-quota={}",
            self.quota
        )))
    }
}

/// What deletes all jobs whose composed names begin so, and their counters.
pub(crate) fn delete_jobs(prefix: &str) -> Vec<RequestOp> {
    let keys = [JOBS, COUNTERS].map(|of| format!("{of}{prefix}"));
    keys.map(delete_prefix).into()
}

/// Waits until a namespace may have one more response that it has not read.
async fn share(unread: &Quota<String>, namespace: &str) -> Result<Share<String>, Status> {
    let share = timeout(UNREAD_TIMEOUT, unread.take(namespace.to_owned())).await;
    share.map_err(|_| {
        Status::resource_exhausted(format!(
            "sidecars of namespace {namespace} do not read the jobs that they asked for"
        ))
    })
}

/// Whether an ID stands for all that begin with it. Not an app's where apps are authenticated: `shop` would
/// delete the jobs of `shop-admin`, as it does with Dapr's scheduler.
fn is_prefix(request: &DeleteByMetadataRequest, has_tls: bool) -> bool {
    let is_app = request.metadata.as_ref().and_then(target) == Some(TargetType::Job);
    request.id_prefix_match() && !(is_app && has_tls)
}

/// How Dapr's scheduler words the refusal of a bulk delete.
fn refusal(status: &Status) -> Status {
    let (code, text) = (status.code(), status.message());
    let text = format!("failed to parse metadata: rpc error: code = {code:?} desc = {text}");
    Status::new(code, text)
}

#[tonic::async_trait]
impl Scheduler for Api {
    type WatchJobsStream = BoxStream<'static, Result<WatchJobsResponse, Status>>;
    type WatchHostsStream = BoxStream<'static, Result<WatchHostsResponse, Status>>;

    async fn schedule_job(
        &self,
        request: Request<ScheduleJobRequest>,
    ) -> Answer<ScheduleJobResponse> {
        self.ready().await?;
        let ScheduleJobRequest {
            metadata,
            name,
            overwrite,
            ..
        } = request.get_ref();
        let target = metadata.as_ref().and_then(target);
        let new = Some(&**name).filter(|_| !overwrite);
        let metadata = self.authorize(&request, metadata.as_ref(), new)?;
        let stored = self.store(request.into_inner(), &metadata).await;
        self.watcher.metrics.scheduled(target, stored.is_ok());
        stored.map(|()| Response::new(ScheduleJobResponse {}))
    }

    async fn get_job(&self, request: Request<GetJobRequest>) -> Answer<GetJobResponse> {
        self.ready().await?;
        let GetJobRequest { metadata, name } = request.get_ref();
        let metadata = self.authorize(&request, metadata.as_ref(), None)?;
        let composed = name::compose(&metadata, name).map_err(unknown)?;
        let share = share(&self.jobs, &metadata.namespace).await?;
        let found = self.etcd.get(format!("{JOBS}{composed}")).await?;
        let found = found.ok_or_else(|| Status::not_found(format!("job not found: {name}")))?;
        let record = record::Job::decode(found.value).map_err(unknown)?;
        let job = job(record.spec.unwrap_or_default()).map_err(unknown)?;
        Ok(holding(GetJobResponse { job: Some(job) }, share))
    }

    async fn delete_job(&self, request: Request<DeleteJobRequest>) -> Answer<DeleteJobResponse> {
        self.ready().await?;
        let DeleteJobRequest { metadata, name } = request.get_ref();
        let target = metadata.as_ref().and_then(target);
        let metadata = self.authorize(&request, metadata.as_ref(), None)?;
        let composed = name::compose(&metadata, name).map_err(unknown)?;
        let keys = [JOBS, COUNTERS].map(|of| format!("{of}{composed}"));
        self.etcd.apply(keys.map(delete).into()).await?;
        self.watcher.metrics.deleted(target);
        Ok(Response::new(DeleteJobResponse {}))
    }

    async fn list_jobs(&self, request: Request<ListJobsRequest>) -> Answer<ListJobsResponse> {
        self.ready().await?;
        let metadata = self.authorize(&request, request.get_ref().metadata.as_ref(), None)?;
        let prefix = name::selection(&metadata, false).map_err(unknown)?;
        let share = share(&self.lists, &metadata.namespace).await?;
        let mut pages = std::pin::pin!(self.etcd.list(format!("{JOBS}{prefix}")));
        let mut jobs = Vec::new();
        while let Some(page) = pages.next().await.transpose()? {
            for found in page.keys {
                let key = str::from_utf8(&found.key).map_err(unknown)?;
                let composed = key.strip_prefix(JOBS).unwrap_or_default();
                jobs.push(named_job(composed, &found.value).map_err(unknown)?);
            }
        }
        Ok(holding(ListJobsResponse { jobs }, share))
    }

    async fn delete_by_metadata(
        &self,
        request: Request<DeleteByMetadataRequest>,
    ) -> Answer<DeleteByMetadataResponse> {
        let metadata = self.authorize(&request, request.get_ref().metadata.as_ref(), None);
        let metadata = metadata.map_err(|status| refusal(&status))?;
        let by_prefix = is_prefix(request.get_ref(), self.has_tls);
        let prefix = name::selection(&metadata, by_prefix).map_err(unknown)?;
        self.delete_all(&prefix).await?;
        Ok(Response::new(DeleteByMetadataResponse {}))
    }

    async fn delete_by_name_prefix(
        &self,
        request: Request<DeleteByNamePrefixRequest>,
    ) -> Answer<DeleteByNamePrefixResponse> {
        let metadata = self.authorize(&request, request.get_ref().metadata.as_ref(), None);
        let metadata = metadata.map_err(|status| refusal(&status))?;
        let prefix = name::selection(&metadata, false).map_err(unknown)?;
        self.delete_all(&(prefix + &request.get_ref().name_prefix))
            .await?;
        Ok(Response::new(DeleteByNamePrefixResponse {}))
    }

    async fn watch_jobs(
        &self,
        request: Request<Streaming<WatchJobsRequest>>,
    ) -> Answer<Self::WatchJobsStream> {
        let caller = Caller::of(request.extensions(), self.has_tls);
        let jobs = self.watcher.clone().watch(caller, request.into_inner());
        Ok(Response::new(jobs.boxed()))
    }

    /// A sidecar takes each list but the first for a reason to connect anew, so only other ones are sent.
    /// It then picks any replica, and this one only ends the stream if it has no list to give.
    async fn watch_hosts(&self, _: Request<WatchHostsRequest>) -> Answer<Self::WatchHostsStream> {
        let mut hosts = self.hosts.clone();
        let lists = stream! {
            let mut sent = None;
            while let Some(changed) = next_hosts(&mut hosts, sent.as_ref()).await {
                yield Ok(list(changed.iter()));
                sent = Some(changed);
            }
        };
        Ok(Response::new(lists.boxed()))
    }
}

/// The next list other than the one that was sent; none if the replicas don't agree in time.
async fn next_hosts(hosts: &mut Hosts, sent: Option<&Vec<String>>) -> Option<Vec<String>> {
    loop {
        let agreed = timeout(QUORUM_TIMEOUT, hosts.wait_for(Option::is_some));
        let agreed = agreed.await.ok()?.ok()?.clone();
        if agreed.as_ref() != sent {
            return agreed;
        }
        hosts.changed().await.ok()?;
    }
}

fn list<'h>(hosts: impl Iterator<Item = &'h String>) -> WatchHostsResponse {
    let hosts = hosts.map(|address| Host {
        address: address.clone(),
    });
    WatchHostsResponse {
        hosts: hosts.collect(),
    }
}

#[cfg(test)]
mod tests;
