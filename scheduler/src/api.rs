//! The gRPC API that sidecars call.
//!
//! Status codes and messages match Dapr's `pkg/scheduler/server`, because daprd uses the codes and
//! messages to decide which errors to retry.

mod budgets;
mod caller;
mod list_changes;
mod messages;
mod watch_hosts;
mod watch_jobs;

use std::sync::Arc;

use bytes::Bytes;
use futures::{
    StreamExt, TryStreamExt,
    future::join,
    stream::{BoxStream, Empty, empty},
};
use jiff::Timestamp;
use prost::Message;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use trilby_net::{Peer, holding, streaming};
use trilby_proto::scheduler::v1::{
    DeleteByMetadataRequest, DeleteByMetadataResponse, DeleteByNamePrefixRequest,
    DeleteByNamePrefixResponse, DeleteJobRequest, DeleteJobResponse, GetJobRequest, GetJobResponse,
    JobMetadata, ListJobsRequest, ListJobsResponse, NamedJob, ScheduleJobRequest,
    ScheduleJobResponse, WatchHostsRequest, WatchHostsResponse, WatchJobsRequest,
    WatchJobsResponse, scheduler_server::Scheduler,
};
use trilby_scheduler_core::{
    Priority, commit_queue::FINISH_DELAY, name, partition_id, record, usage::size,
};

use self::{
    budgets::{LARGE_LIST_BYTES, Rejection},
    caller::{Caller, IfExists, is_idempotent},
    list_changes::ListChanges,
    messages::{convert, job, named_job, spec, target, unknown, validate_actor_types},
    watch_hosts::{QUORUM_TIMEOUT, next_hosts},
    watch_jobs::Watcher,
};
use crate::{
    clock::{JumpDetector, TIME_HEADER},
    dispatcher::DispatcherHandle,
    metrics::{Metrics, SidecarError},
    store::{Hosts, REDIRECT_DELAY, Store},
};

pub(crate) use self::{
    budgets::{Budgets, QUEUE_TIMEOUT},
    watch_jobs::PING_TIMEOUT,
};

/// Implementation of the `Scheduler` gRPC service.
#[derive(Clone, Debug)]
pub(crate) struct Api {
    store: Store,
    budgets: Arc<Budgets>,
    hosts: Hosts,
    list_changes: ListChanges,
    has_tls: bool,
    clock: JumpDetector,
    watcher: Watcher,
}

/// The reason why a request failed.
#[derive(Debug)]
enum Failure {
    Rejected(Rejection),
    Status(Status),
}

impl From<Rejection> for Failure {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection)
    }
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        Self::Status(status)
    }
}

type RpcResult<T> = Result<Response<T>, Status>;

// === impl Api ===

impl Api {
    /// Creates the service. Calls wait until `hosts` has a list of replicas. If `has_tls` is true,
    /// callers are authenticated by their client certificates.
    pub(crate) fn new(
        store: Store,
        budgets: Budgets,
        dispatcher: DispatcherHandle,
        hosts: Hosts,
        has_tls: bool,
        metrics: Metrics,
        stopping: CancellationToken,
    ) -> Self {
        let memory = budgets.limits().memory;
        Self {
            store,
            budgets: Arc::new(budgets),
            hosts: hosts.clone(),
            list_changes: ListChanges::default(),
            has_tls,
            clock: JumpDetector::default(),
            watcher: Watcher::new(dispatcher, hosts, metrics, stopping, memory),
        }
    }

    /// Makes the service redirect sidecars to other replicas while `clock` reports a wrong time.
    pub(crate) fn with_clock(self, clock: JumpDetector) -> Self {
        Self { clock, ..self }
    }

    /// Returns the task that the service needs to create jobs.
    pub(crate) fn follow_list(&self) -> impl Future<Output = !> + use<> {
        self.list_changes.clone().follow(self.hosts.clone())
    }

    /// Returns the time. Fails like [`Self::ready`] if the clock is in doubt.
    fn now(&self) -> Result<Timestamp, Status> {
        let now = self.clock.now();
        now.map_err(|_| Status::cancelled("the clock of this replica may be wrong"))
    }

    /// Waits until the replicas have a quorum. Fails with `CANCELLED`, because only that status
    /// code makes sidecars try another replica.
    async fn ready(&self) -> Result<(), Status> {
        self.now()?;
        let mut hosts = self.hosts.clone();
        let ready = next_hosts(&mut hosts, None);
        match self.watcher.stopping.run_until_cancelled(ready).await {
            Some(Some(_)) => Ok(()),
            Some(None) => Err(Status::cancelled(
                "this replica is not ready: it is waiting for its job store, or for other replicas",
            )),
            None => {
                if self
                    .hosts
                    .borrow()
                    .as_ref()
                    .is_some_and(|hosts| hosts.len() == 1)
                {
                    sleep(REDIRECT_DELAY).await;
                }
                Err(Status::cancelled("server is closing"))
            }
        }
    }

    /// Waits like [`Self::ready`]. After a change of the list, also gives the sidecar time to cancel a
    /// request that is not idempotent.
    async fn ready_to_schedule(&self, request: &ScheduleJobRequest) -> Result<(), Status> {
        self.ready().await?;
        if is_idempotent(request) {
            return Ok(());
        }
        let settled = timeout(QUORUM_TIMEOUT, self.list_changes.settled());
        match self.watcher.stopping.run_until_cancelled(settled).await {
            Some(Ok(())) => Ok(()),
            Some(Err(_)) => Err(Status::cancelled(
                "this replica is not ready: it is waiting for a stable list of replicas",
            )),
            // This fails with the status of a replica that stops.
            None => self.ready().await,
        }
    }

    /// Runs a delete request, even if this replica has not joined the other replicas. A full store
    /// can prevent replicas from joining, and only deletes can free space. If the replica has not
    /// joined and the store does not respond, this method fails like [`Self::ready`].
    async fn unless_isolated(
        &self,
        delete: impl Future<Output = Result<(), Failure>>,
    ) -> Result<(), Status> {
        if self.watcher.stopping.is_cancelled() {
            return self.ready().await;
        }
        let isolated = async {
            let mut hosts = self.hosts.clone();
            while hosts.wait_for(Option::is_none).await.is_ok() {
                let (ready, mark) =
                    join(self.ready(), timeout(QUORUM_TIMEOUT, self.store.mark())).await;
                // A store that responds will also complete the request, even if that takes long.
                if !matches!(mark, Ok(Ok(_))) || self.watcher.stopping.is_cancelled() {
                    ready?;
                }
            }
            Err(Status::cancelled("server is closing"))
        };
        tokio::select! {
            biased;
            result = self.within_budget(delete) => result,
            result = isolated => result,
        }
    }

    /// Runs a request and converts any failure to a status. If a namespace limit rejects the
    /// request, the response is delayed. The request's memory is released before that delay.
    async fn within_budget<T>(
        &self,
        request: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Status> {
        let rejection = match request.await {
            Ok(response) => return Ok(response),
            Err(Failure::Status(status)) => return Err(status),
            Err(Failure::Rejected(rejection)) => rejection,
        };
        Err(self.budgets.reject(rejection).await)
    }

    fn authorize<T>(
        &self,
        request: &Request<T>,
        metadata: Option<&JobMetadata>,
    ) -> Result<record::JobMetadata, Status> {
        let (metadata, ()) = self.authorize_with(request, metadata, Caller::authorize_job)?;
        Ok(metadata)
    }

    /// Applies `check` to the caller. Returns the metadata as it is stored, and the check's result.
    fn authorize_with<T, Grant>(
        &self,
        request: &Request<T>,
        metadata: Option<&JobMetadata>,
        check: impl FnOnce(&Caller, &JobMetadata) -> Result<Grant, Status>,
    ) -> Result<(record::JobMetadata, Grant), Status> {
        let caller = Caller::of(request.extensions(), self.has_tls);
        let empty = JobMetadata::default();
        let metadata = metadata.unwrap_or(&empty);
        let grant = check(&caller, metadata)
            .inspect_err(|_| self.watcher.metrics.error(SidecarError::Authorization))?;
        Ok((convert(metadata).map_err(unknown)?, grant))
    }

    async fn schedule(
        &self,
        request: ScheduleJobRequest,
        metadata: &record::JobMetadata,
        if_exists: IfExists,
    ) -> Result<(), Failure> {
        validate_actor_types(name::actor_type_of(metadata))?;
        let composed = name::compose(metadata, &request.name).map_err(unknown)?;
        let requested = request
            .job
            .ok_or_else(|| Status::invalid_argument("job is required"))?;
        tracing::debug!(
            job = composed,
            due_time = requested.due_time,
            schedule = requested.schedule,
            repeats = requested.repeats,
            ttl = requested.ttl,
            "received job"
        );
        let now = self.now()?;
        let id = partition_id(&composed, rand::random());
        let job = record::Job::new(spec(requested, metadata)?, now, id).map_err(unknown)?;
        let priority = Priority::of(metadata, &request.name);
        let record = Bytes::from(job.encode_to_vec());
        drop(job);
        let size = size(&composed, &record);
        let _permit = self.budgets.schedule(&composed, size, priority).await?;
        if if_exists == IfExists::Replace {
            self.store.replace(&composed, record, priority).await?;
        } else if !self.create(&composed, record, priority).await? {
            if if_exists == IfExists::Keep {
                tracing::debug!(job = composed, "kept existing job");
                return Ok(());
            }
            return Err(Status::already_exists(format!("job already exists: '{composed}'")).into());
        }
        tracing::debug!(
            job = composed,
            may_overwrite = if_exists == IfExists::Replace,
            "stored job"
        );
        self.watcher.metrics.written(&metadata.namespace, size);
        Ok(())
    }

    async fn create(&self, name: &str, record: Bytes, priority: Priority) -> Result<bool, Status> {
        if self.store.create(name, record.clone(), priority).await? {
            return Ok(true);
        }
        // The existing job may have finished, with its deletion still waiting for a transaction.
        sleep(2 * FINISH_DELAY).await;
        self.store.create(name, record, priority).await
    }

    async fn get(&self, composed: &str, name: &str) -> Result<Response<GetJobResponse>, Failure> {
        let (namespace, _) = name::namespace_and_target(composed);
        let permit = self.budgets.get(namespace).await?;
        let found = self.store.get(composed).await?;
        let found = found.ok_or_else(|| Status::not_found(format!("job not found: {name}")))?;
        let record = record::Job::decode(found).map_err(unknown)?;
        let job = job(record.spec.unwrap_or_default()).map_err(unknown)?;
        Ok(holding(GetJobResponse { job: Some(job) }, permit))
    }

    async fn list(
        &self,
        namespace: &str,
        prefix: &str,
    ) -> Result<Response<ListJobsResponse>, Failure> {
        let permit = self.budgets.list(namespace).await?;
        let turn = self.budgets.first_read(namespace).await?;
        let small = self.read_list(prefix, LARGE_LIST_BYTES).await?;
        drop(turn);
        if let Some(jobs) = small {
            return Ok(holding(ListJobsResponse { jobs }, permit));
        }
        // A large list holds nothing while it waits, so that it delays no small list.
        drop(permit);
        let permit = self.budgets.large_list(namespace).await?;
        let jobs = self
            .read_list(prefix, usize::MAX)
            .await?
            .unwrap_or_default();
        Ok(holding(ListJobsResponse { jobs }, permit))
    }

    /// Returns the jobs whose composed names start with `prefix`, or `None` if they take more than
    /// `max_bytes`.
    async fn read_list(
        &self,
        prefix: &str,
        max_bytes: usize,
    ) -> Result<Option<Vec<NamedJob>>, Status> {
        let mut batches = self.store.list(prefix);
        let mut jobs = Vec::new();
        let mut bytes = 0;
        while let Some(batch) = batches.try_next().await? {
            for job in batch {
                bytes += size(&job.name, &job.value);
                if bytes > max_bytes {
                    return Ok(None);
                }
                jobs.push(named_job(&job.name, &job.value).map_err(unknown)?);
            }
        }
        Ok(Some(jobs))
    }

    /// Deletes all jobs whose composed names start with `prefix`.
    async fn delete_all(&self, namespace: &str, prefix: &str) -> Result<(), Status> {
        name::validate_prefix(prefix).map_err(unknown)?;
        self.unless_isolated(async {
            let _permit = self.budgets.delete_all(namespace).await?;
            let jobs = self.store.delete_prefix(prefix, None).await?;
            tracing::debug!(prefix, jobs, "deleted jobs by prefix");
            Ok(())
        })
        .await?;
        self.watcher.metrics.bulk_deleted();
        Ok(())
    }
}

/// Rewords the authorization error of a bulk delete to match Dapr's scheduler.
fn bulk_delete_error(status: &Status) -> Status {
    let code = status.code();
    let text = status.message();
    let text = format!("failed to parse metadata: rpc error: code = {code:?} desc = {text}");
    Status::new(code, text)
}

#[tonic::async_trait]
impl Scheduler for Api {
    type WatchJobsStream = Empty<Result<WatchJobsResponse, Status>>;
    type WatchHostsStream = BoxStream<'static, Result<WatchHostsResponse, Status>>;

    async fn schedule_job(
        &self,
        request: Request<ScheduleJobRequest>,
    ) -> RpcResult<ScheduleJobResponse> {
        self.ready_to_schedule(request.get_ref()).await?;
        let metadata = request.get_ref().metadata.as_ref();
        let target = metadata.and_then(target);
        let (metadata, if_exists) =
            self.authorize_with(&request, metadata, |caller, metadata| {
                caller.authorize_schedule(metadata, request.get_ref())
            })?;
        let stored = self
            .within_budget(self.schedule(request.into_inner(), &metadata, if_exists))
            .await;
        self.watcher.metrics.scheduled(target, stored.is_ok());
        stored.map(|()| Response::new(ScheduleJobResponse {}))
    }

    async fn get_job(&self, request: Request<GetJobRequest>) -> RpcResult<GetJobResponse> {
        self.ready().await?;
        let GetJobRequest { metadata, name } = request.get_ref();
        let metadata = self.authorize(&request, metadata.as_ref())?;
        let composed = name::compose(&metadata, name).map_err(unknown)?;
        self.within_budget(self.get(&composed, name)).await
    }

    async fn delete_job(&self, request: Request<DeleteJobRequest>) -> RpcResult<DeleteJobResponse> {
        let DeleteJobRequest { metadata, name } = request.get_ref();
        let target = metadata.as_ref().and_then(target);
        let metadata = self.authorize(&request, metadata.as_ref())?;
        let composed = name::compose(&metadata, name).map_err(unknown)?;
        self.unless_isolated(async {
            let _permit = self.budgets.delete(&metadata.namespace).await?;
            Ok(self.store.delete(&composed).await?)
        })
        .await?;
        tracing::debug!(job = composed, "deleted job");
        self.watcher.metrics.deleted(target);
        Ok(Response::new(DeleteJobResponse {}))
    }

    async fn list_jobs(&self, request: Request<ListJobsRequest>) -> RpcResult<ListJobsResponse> {
        self.ready().await?;
        let metadata = self.authorize(&request, request.get_ref().metadata.as_ref())?;
        let prefix = name::selection(&metadata, false).map_err(unknown)?;
        self.within_budget(self.list(&metadata.namespace, &prefix))
            .await
    }

    async fn delete_by_metadata(
        &self,
        request: Request<DeleteByMetadataRequest>,
    ) -> RpcResult<DeleteByMetadataResponse> {
        let metadata = self.authorize(&request, request.get_ref().metadata.as_ref());
        let metadata = metadata.map_err(|status| bulk_delete_error(&status))?;
        let by_prefix = request.get_ref().id_prefix_match();
        let prefix = name::selection(&metadata, by_prefix).map_err(unknown)?;
        self.delete_all(&metadata.namespace, &prefix).await?;
        Ok(Response::new(DeleteByMetadataResponse {}))
    }

    async fn delete_by_name_prefix(
        &self,
        request: Request<DeleteByNamePrefixRequest>,
    ) -> RpcResult<DeleteByNamePrefixResponse> {
        let metadata = self.authorize(&request, request.get_ref().metadata.as_ref());
        let metadata = metadata.map_err(|status| bulk_delete_error(&status))?;
        let prefix = name::selection(&metadata, false).map_err(unknown)?;
        self.delete_all(
            &metadata.namespace,
            &(prefix + &request.get_ref().name_prefix),
        )
        .await?;
        Ok(Response::new(DeleteByNamePrefixResponse {}))
    }

    async fn watch_jobs(
        &self,
        request: Request<Streaming<WatchJobsRequest>>,
    ) -> RpcResult<Self::WatchJobsStream> {
        let caller = Caller::of(request.extensions(), self.has_tls);
        let peer = request.extensions().get::<Peer>().cloned();
        let jobs = self
            .watcher
            .clone()
            .watch(caller, peer, request.into_inner());
        Ok(streaming(jobs))
    }

    async fn watch_hosts(
        &self,
        request: Request<WatchHostsRequest>,
    ) -> RpcResult<Self::WatchHostsStream> {
        let dialed = request.extensions().get().cloned();
        let mut response = Response::new(match self.now() {
            Ok(_) => watch_hosts::lists(self.hosts.clone(), self.store.clone(), dialed).boxed(),
            // The sidecar asks another replica.
            Err(_) => empty().boxed(),
        });
        let time = trilby_runtime::now().as_second();
        response.metadata_mut().insert(TIME_HEADER, time.into());
        Ok(response)
    }
}

#[cfg(test)]
mod tests;
