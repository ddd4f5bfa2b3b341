//! Rebuilds the cluster from one replica after a majority of the replicas has lost its data.

mod plan;

use std::{sync::Arc, time::Duration};

use async_stream::try_stream;
use futures::{StreamExt, future::join_all, stream::BoxStream};
use tokio::{
    sync::{Mutex, OwnedMutexGuard, oneshot, watch},
    time::{Instant, sleep, timeout},
};
use tonic::{Request, Response, Status};
use trilby_proto::{
    backup::v1::{
        DatabaseSummary, RecoverRequest, RecoveryPlan, RecoveryProgress, ReplicaReport,
        recoveries_server::Recoveries, replica_report::State,
    },
    replicas::v1::InspectRequest,
};
use trilby_runtime::{Process, chain};
use trilby_scheduler_core::etcd::recovery::Refusal;

use super::Topology;
use crate::store::etcd::{
    client::{Client, Members},
    server::{Peer, Rebuilds, Volume},
};
use crate::store::interface::Export;

/// How long a replica waits for its etcd before it reports that there is no quorum. An election takes
/// less time.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout for connecting to another replica.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for the report of one replica. A replica without a quorum reads its whole database.
const INSPECT_TIMEOUT: Duration = Duration::from_mins(10);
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
    volume: Volume,
    /// The lock is held from the plan until the rebuilt cluster has a quorum.
    rebuilds: Arc<Mutex<Arc<Rebuilds>>>,
}

// === impl Recovery ===

impl Recovery {
    /// Creates the service for this replica's etcd member.
    pub(crate) fn new(
        process: &Process,
        topology: Topology,
        etcd: Client,
        volume: Volume,
        rebuilds: Arc<Rebuilds>,
    ) -> Self {
        Self {
            process: process.clone(),
            topology,
            etcd,
            volume,
            rebuilds: Arc::new(Mutex::new(rebuilds)),
        }
    }

    /// Streams the jobs on the volume of this replica, whose ID must be `id`.
    ///
    /// # Errors
    /// Fails with `FAILED_PRECONDITION` if this replica has another ID, has a quorum or has no
    /// data.
    pub(crate) async fn export(&self, id: &str) -> Result<Export, Status> {
        let own = &self.topology.own.name;
        let refusal = if id != own {
            format!("this host runs {own}; run this command on the host of {id}")
        } else if self.volume.is_new()? {
            format!("{id} has no data; `trilby scheduler recover --dry-run` lists all replicas")
        } else if self.has_quorum().await {
            format!("{id} has a quorum; omit --from")
        } else {
            return Ok(self.volume.export());
        };
        Err(Status::failed_precondition(refusal))
    }

    /// Returns the state of this replica for another replica's plan. A replica that is recovering
    /// reports only that, so that no other replica does the same.
    pub(super) async fn inspect(&self) -> ReplicaReport {
        if self.lock().is_err() {
            return ReplicaReport {
                state: State::Recovering.into(),
                ..ReplicaReport::default()
            };
        }
        self.inspect_member().await
    }

    fn lock(&self) -> Result<OwnedMutexGuard<Arc<Rebuilds>>, Status> {
        let locked = self.rebuilds.clone().try_lock_owned();
        let running = || Refusal::Recovering(self.topology.own.name.clone()).to_string();
        locked.map_err(|_| Status::aborted(running()))
    }

    async fn has_quorum(&self) -> bool {
        let revision = timeout(QUORUM_TIMEOUT, self.etcd.revision()).await;
        matches!(revision, Ok(Ok(_)))
    }

    async fn inspect_member(&self) -> ReplicaReport {
        let own = &self.topology.own;
        let mut report = self.volume.inspect(own, self.has_quorum()).await;
        if report.state() == State::HasQuorum {
            let listed = self.members().list().await.unwrap_or_default();
            let voters = listed.into_iter().filter(|member| !member.is_learner);
            report.database = Some(DatabaseSummary {
                voters: voters.map(|member| member.name).collect(),
                ..DatabaseSummary::default()
            });
        }
        report
    }

    fn members(&self) -> Members {
        Members::new(self.etcd.clone(), self.topology.events.clone())
    }

    async fn make_plan(&self, request: &RecoverRequest) -> Result<RecoveryPlan, Status> {
        if let Some(origin) = self.volume.origin()? {
            // A rebuild would discard one cluster, and could not start before the conflict ends.
            self.topology.check_one_cluster(&origin).await?;
        }
        let reports = self.topology.peers().map(|peer| self.report_of(peer));
        let mut reports = join_all(reports).await;
        reports.sort_by(|left, right| left.id.cmp(&right.id));
        plan::decide(reports, request, &self.topology.own.name)
    }

    async fn report_of(&self, peer: &Peer) -> ReplicaReport {
        let timed_out = |_| Status::deadline_exceeded("timed out");
        let report = timeout(INSPECT_TIMEOUT, async {
            if peer.name == self.topology.own.name {
                return Ok(self.inspect_member().await);
            }
            let replica = timeout(CONNECT_TIMEOUT, self.topology.connect(&peer.host)).await;
            let mut replica = replica.map_err(timed_out)??;
            Ok(replica.inspect(InspectRequest {}).await?.into_inner())
        });
        let report = report.await.map_err(timed_out).flatten();
        ReplicaReport {
            id: peer.name.clone(),
            ..report.unwrap_or_else(|status| ReplicaReport {
                state: State::Unreachable.into(),
                error: status.message().to_owned(),
                ..ReplicaReport::default()
            })
        }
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
        let members = self.members();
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
                         keep trying, and their logs show the cause; replace the volume of a \
                         replica that does not join",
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
        if !plan.refusal.is_empty() {
            return Err(Status::failed_precondition(plan.refusal));
        }
        if !plan.is_survivor {
            return Err(Status::aborted("the state of the replicas has changed"));
        }
        let reports = self.rebuild(rebuilds);
        let reports = reports.chain(self.wait_for_members(plan.joining));
        Ok(Response::new(reports.boxed()))
    }
}
