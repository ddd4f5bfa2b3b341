//! Rebuilds the cluster from one replica after a majority of the replicas has lost its data.

use std::{path::PathBuf, sync::Arc, time::Duration};

use async_stream::try_stream;
use futures::{StreamExt, future::join_all, stream::BoxStream};
use tokio::{
    sync::{Mutex, OwnedMutexGuard, oneshot, watch},
    time::{Instant, sleep, timeout},
};
use tonic::{Code, Request, Response, Status};
use trilby_proto::{
    backup::v1::{RecoverRequest, RecoveryPlan, RecoveryProgress, recoveries_server::Recoveries},
    replicas::v1::{InspectRequest, InspectResponse},
};
use trilby_runtime::{Process, chain};
use trilby_scheduler_core::recovery::{self, Condition, Refusal};

use super::Topology;
use crate::{
    etcd::{Client, Members, Peer, Rebuilds, data_dir},
    flags::Flags,
};

/// How long a replica waits for its etcd before it reports that there is no quorum. An election takes
/// less time.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout of a request to another replica.
const PEER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the other replicas may take to copy the data and become voting members.
const JOIN_TIMEOUT: Duration = Duration::from_mins(15);
/// Interval between progress reports.
const INTERVAL: Duration = Duration::from_millis(250);

/// Implementation of the `Recoveries` gRPC service.
#[derive(Clone, Debug)]
pub(crate) struct Recovery {
    process: Process,
    topology: Topology,
    etcd: Client,
    data_dir: PathBuf,
    /// The lock is held from the plan until the rebuilt cluster has a quorum.
    rebuilds: Arc<Mutex<Arc<Rebuilds>>>,
}

fn condition(inspected: &Result<InspectResponse, Status>) -> Condition {
    match inspected {
        Err(status) if status.code() == Code::Aborted => Condition::Recovering,
        Err(_) => Condition::Unreachable,
        Ok(response) if response.has_quorum => Condition::HasQuorum,
        Ok(response) if response.has_data => Condition::HasData {
            revision: response.revision,
        },
        Ok(_) => Condition::Empty,
    }
}

// === impl Recovery ===

impl Recovery {
    /// Creates the service. `etcd` is the client for this replica's etcd member.
    pub(crate) fn new(
        process: &Process,
        etcd: Client,
        topology: Topology,
        rebuilds: Arc<Rebuilds>,
        flags: &Flags,
    ) -> Self {
        Self {
            process: process.clone(),
            topology,
            etcd,
            data_dir: data_dir::path(flags),
            rebuilds: Arc::new(Mutex::new(rebuilds)),
        }
    }

    /// Returns the state of this replica for another replica's plan.
    ///
    /// # Errors
    /// Fails with `ABORTED` while this replica is recovering, so that no other replica does the same.
    pub(super) async fn inspect(&self) -> Result<InspectResponse, Status> {
        drop(self.lock()?);
        self.inspect_member().await
    }

    fn lock(&self) -> Result<OwnedMutexGuard<Arc<Rebuilds>>, Status> {
        let locked = self.rebuilds.clone().try_lock_owned();
        let running = || Refusal::Recovering(self.topology.own.name.clone()).to_string();
        locked.map_err(|_| Status::aborted(running()))
    }

    async fn inspect_member(&self) -> Result<InspectResponse, Status> {
        if data_dir::is_new(&self.data_dir)? {
            return Ok(InspectResponse::default());
        }
        let (agreed, own) = tokio::join!(
            timeout(QUORUM_TIMEOUT, self.etcd.revision()),
            timeout(QUORUM_TIMEOUT, self.etcd.member_revision())
        );
        Ok(InspectResponse {
            has_data: true,
            has_quorum: matches!(agreed, Ok(Ok(_))),
            revision: own.ok().and_then(Result::ok),
        })
    }

    async fn make_plan(&self, request: &RecoverRequest) -> Result<RecoveryPlan, Status> {
        let peers = self.topology.peers();
        let replicas = peers.map(async |peer| (&*peer.name, self.condition_of(peer).await));
        let mut replicas = join_all(replicas).await;
        replicas.sort_by_key(|(id, _)| *id);
        let chosen = Some(&*request.survivor).filter(|chosen| !chosen.is_empty());
        let survivor = recovery::survivor(&replicas, &request.lost, chosen);
        let survivor = survivor.map_err(|why| Status::failed_precondition(why.to_string()))?;
        let Some(survivor) = survivor else {
            return Ok(RecoveryPlan::default());
        };
        replicas.retain(|(id, condition)| *id != survivor && *condition != Condition::Unreachable);
        Ok(RecoveryPlan {
            survivor: survivor.to_owned(),
            is_survivor: survivor == self.topology.own.name,
            joining: replicas.iter().map(|(id, _)| (*id).to_owned()).collect(),
        })
    }

    async fn condition_of(&self, peer: &Peer) -> Condition {
        let inspected = timeout(PEER_TIMEOUT, async {
            if peer.name == self.topology.own.name {
                return self.inspect_member().await;
            }
            let mut replica = self.topology.connect(&peer.host).await?;
            Ok(replica.inspect(InspectRequest {}).await?.into_inner())
        });
        let inspected = inspected.await;
        inspected.map_or(Condition::Unreachable, |inspected| condition(&inspected))
    }

    /// Starts the rebuild, and reports its progress until the new cluster has a quorum.
    fn rebuild(&self, rebuilds: OwnedMutexGuard<Arc<Rebuilds>>) -> Reports {
        let (progress_sender, progress) = watch::channel(RecoveryProgress::default());
        let (result_sender, mut result) = oneshot::channel();
        let etcd = self.etcd.clone();
        // A task of its own keeps the lock if the client disconnects.
        self.process.spawn_until_stopping("recovery", async move {
            let rebuilt = rebuilds.rebuild(progress_sender).await;
            if rebuilt.is_ok() {
                // If etcd does not start, waiting for the members reports that.
                let _ = timeout(JOIN_TIMEOUT, etcd.revision()).await;
            }
            let _ = result_sender.send(rebuilt);
        });
        Box::pin(try_stream! {
            let rebuilt = loop {
                if let Ok(rebuilt) = timeout(INTERVAL, &mut result).await {
                    break rebuilt.map_err(|_| Status::unavailable("the replica is shutting down"));
                }
                let report = progress.borrow().clone();
                yield report;
            };
            rebuilt?.map_err(|error| Status::internal(chain(&*error)))?;
        })
    }

    /// Reports the number of voting members until this replica and those in `joining` are among them.
    fn wait_for_members(&self, mut joining: Vec<String>) -> Reports {
        let members = Members::new(self.etcd.clone(), self.topology.events.clone());
        joining.push(self.topology.own.name.clone());
        let deadline = Instant::now() + JOIN_TIMEOUT;
        Box::pin(try_stream! {
            loop {
                let listed = members.list().await.unwrap_or_default();
                let voters = listed.iter().filter(|member| !member.is_learner);
                let done = voters.filter(|member| joining.contains(&member.name)).count();
                yield RecoveryProgress {
                    step: "Waiting for the replicas to join".to_owned(),
                    done: done as u64,
                    total: joining.len() as u64,
                };
                if done == joining.len() {
                    break;
                }
                if Instant::now() > deadline {
                    Err(Status::deadline_exceeded(
                        "the cluster was rebuilt, but not all replicas have joined it yet; they \
                         keep trying, and their logs show the cause",
                    ))?;
                }
                sleep(INTERVAL).await;
            }
        })
    }
}

type Reports = BoxStream<'static, Result<RecoveryProgress, Status>>;

#[tonic::async_trait]
impl Recoveries for Recovery {
    type RecoverStream = Reports;

    async fn plan(
        &self,
        request: Request<RecoverRequest>,
    ) -> Result<Response<RecoveryPlan>, Status> {
        drop(self.lock()?);
        self.make_plan(request.get_ref()).await.map(Response::new)
    }

    async fn recover(&self, request: Request<RecoverRequest>) -> Result<Response<Reports>, Status> {
        let rebuilds = self.lock()?;
        let plan = self.make_plan(request.get_ref()).await?;
        if !plan.is_survivor {
            return Err(Status::aborted("the state of the replicas has changed"));
        }
        let reports = self.rebuild(rebuilds);
        let reports = reports.chain(self.wait_for_members(plan.joining));
        Ok(Response::new(reports.boxed()))
    }
}
