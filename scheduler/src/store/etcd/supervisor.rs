//! Runs this replica's etcd process and restarts it when it exits.

use std::{io, path::PathBuf, process::ExitStatus, slice, sync::Arc, time::Duration};

use tokio::{
    process::Child,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use trilby_k8s::PodEvents;
use trilby_proto::etcd::{StatusRequest, StatusResponse};
use trilby_runtime::{Backoff, Process, Target};

use super::{
    client::{Client, Credentials, wait_until_voter},
    flags::Settings,
    replicas::{Recovery, Scaler, Start, Topology},
    server::{
        ClusterError, Volume,
        arguments::{arguments, own_address},
        crash_loop::CrashLoop,
        data_dir, last_quorum, log, origin,
        program::{Missing, Program, stop},
        rebuild::Rebuilds,
    },
};
use crate::socket;
use crate::store::etcd::events;

/// Minimum and maximum backoff between restarts of etcd. The values match Dapr's.
const RESTART_INTERVALS: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(10)];
/// Interval between status checks while etcd is starting.
const START_INTERVAL: Duration = Duration::from_millis(50);
/// Interval between status checks once etcd has responded.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// How long etcd may be unresponsive before it is considered hung. etcd responds to status requests
/// even without a quorum. It does not respond while it defragments.
const LIVENESS_TIMEOUT: Duration = Duration::from_mins(1);
/// How long a shutdown waits to learn whether the local etcd member was removed from the cluster.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(2);

/// An error that prevents etcd from starting.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum ServerError {
    /// The etcd binary was not found.
    #[error(transparent)]
    Missing(#[from] Missing),
    /// `--etcd-initial-cluster` is invalid.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// etcd's client address is not a valid endpoint.
    #[error("invalid etcd client address")]
    Address(#[from] tonic::transport::Error),
}

/// The configuration and supervisor of this replica's etcd process.
#[derive(Debug)]
pub(crate) struct Server {
    program: Program,
    rebuilds: Arc<Rebuilds>,
    crash_loop: CrashLoop,
    /// The comma-separated entries of `--etcd-initial-cluster`.
    members: String,
    root: PathBuf,
    data: PathBuf,
    address: String,
    socket: Option<PathBuf>,
    client: Client,
    /// The configured set of replicas, or `None` if mTLS is disabled. Changing the etcd members
    /// requires mTLS, because any client could otherwise ask the replicas to remove a member.
    topology: Option<Topology>,
}

/// The two stages of a shutdown. During a scale-down, etcd keeps running between them.
struct Shutdown {
    /// Canceled when the replica starts to terminate.
    requested: CancellationToken,
    /// Canceled when etcd can stop without breaking the quorum.
    drained: CancellationToken,
}

// === impl Server ===

impl Server {
    /// Creates the supervisor from the flags, without starting etcd. If `topology` is set, the etcd
    /// members use mTLS.
    ///
    /// # Errors
    /// Returns an error if the etcd binary is not found, or if `--etcd-initial-cluster` or the
    /// client address is invalid.
    pub(crate) fn new(
        settings: &Settings,
        topology: Option<Topology>,
    ) -> Result<Self, ServerError> {
        let data = data_dir::path(settings);
        let address = own_address(&settings.flags);
        let identity = topology
            .as_ref()
            .map(|_| settings.flags.identity_directory());
        Ok(Self {
            program: Program::find(arguments(settings, &data, identity.as_deref())?)?,
            rebuilds: Arc::new(Rebuilds::new(settings)),
            crash_loop: CrashLoop::default(),
            members: settings.flags.etcd_initial_cluster.join(","),
            root: settings.flags.etcd_data_dir.clone(),
            data,
            client: Client::new(slice::from_ref(&address), Credentials::default(), None)?,
            address,
            socket: settings.flags.etcd_client_socket.clone(),
            topology,
        })
    }

    /// Returns a client for this etcd.
    pub(crate) fn client(&self) -> Client {
        self.client.clone()
    }

    /// Returns the service that reads the data of this etcd, and that asks this supervisor to
    /// rebuild the cluster.
    pub(crate) fn recovery(&self, process: &Process, topology: Topology) -> Recovery {
        let volume = Volume::new(self.data.clone(), self.crash_loop.clone());
        let rebuilds = self.rebuilds.clone();
        Recovery::new(process, topology, self.client(), volume, rebuilds)
    }

    /// Returns etcd's client address: host:port or the URL of a Unix socket.
    pub(crate) fn address(&self) -> String {
        self.address.clone()
    }

    /// Runs etcd until `stopping` is canceled, and restarts it if it exits earlier. After a
    /// scale-down, etcd keeps running beyond `stopping` until the surplus members are removed.
    ///
    /// Reports `ready` as healthy while etcd responds and has no alarm, even if etcd has no quorum.
    pub(crate) async fn run(
        self,
        ready: Target,
        pod_events: PodEvents,
        stopping: CancellationToken,
    ) {
        let shutdown = Shutdown {
            requested: stopping,
            drained: CancellationToken::new(),
        };
        let draining = async {
            match self.topology.clone() {
                Some(topology) => {
                    Scaler::new(self.client(), topology)
                        .run(&shutdown.requested)
                        .await;
                }
                None => shutdown.requested.cancelled().await,
            }
            shutdown.drained.cancel();
        };
        tokio::join!(self.supervise(ready, pod_events, &shutdown), draining);
    }

    async fn supervise(&self, ready: Target, pod_events: PodEvents, shutdown: &Shutdown) {
        let stopping = &shutdown.drained;
        let mut backoff = Backoff::new(RESTART_INTERVALS[0], RESTART_INTERVALS[1]);
        while !stopping.is_cancelled() {
            let started = Instant::now();
            let exit = self
                .run_once(&ready, &pod_events, &mut backoff, shutdown)
                .await;
            ready.unready();
            if stopping.is_cancelled() {
                return;
            }
            if let Some(rebuild) = self.rebuilds.take() {
                let rebuilding = rebuild.run(&self.program, &self.data, &pod_events);
                stopping.run_until_cancelled(rebuilding).await;
                continue;
            }
            self.crash_loop.exited(started.elapsed());
            let wait = backoff.next_wait();
            let exit = describe(exit);
            // Dapr's integration suite looks for this line.
            tracing::error!("Scheduler server failed, recreating in {wait:?}: {exit}");
            events::etcd_restarted(&pod_events, &exit);
            stopping.run_until_cancelled(sleep(wait)).await;
        }
    }

    async fn run_once(
        &self,
        ready: &Target,
        pod_events: &PodEvents,
        backoff: &mut Backoff,
        shutdown: &Shutdown,
    ) -> io::Result<ExitStatus> {
        let stopping = &shutdown.drained;
        data_dir::settle_recovery(&self.data)?;
        data_dir::check_log(&self.data)?;
        if data_dir::has_different_members(&self.data, &self.members)
            && !data_dir::is_empty(&self.data)?
        {
            tracing::warn!(
                "the etcd member list changed before the cluster had its first quorum; moving the \
                 data directory aside"
            );
            data_dir::set_aside(&self.data)?;
        }
        data_dir::prepare(&self.root, &self.data)?;
        self.socket.as_deref().map_or(Ok(()), socket::prepare)?;
        let Some(existing) = stopping.run_until_cancelled(self.find_cluster()).await else {
            return Ok(ExitStatus::default());
        };
        let mut child = self.start(existing?)?;
        self.set_runs_etcd(true);
        let log = child.stderr.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let monitoring = self.monitor(child, ready, backoff, shutdown);
        let (exit, is_removed) = tokio::join!(monitoring, log::forward(log, pod_events));
        if is_removed && !data_dir::is_empty(&self.data)? {
            self.set_removed_data_aside()?;
        }
        exit
    }

    /// Reports etcd's health until etcd exits, hangs, or is stopped by the shutdown or a recovery.
    async fn monitor(
        &self,
        mut child: Child,
        ready: &Target,
        backoff: &mut Backoff,
        shutdown: &Shutdown,
    ) -> io::Result<ExitStatus> {
        let reporting = async {
            wait_until_voter(&self.client).await;
            self.report(ready, backoff, &shutdown.requested).await
        };
        tokio::select! {
            status = child.wait() => return status,
            Err(error) = reporting => return Err(error),
            never = last_quorum::record(&self.client, &self.data), if self.topology.is_some() => {
                match never {}
            }
            () = self.find_other_cluster() => return stop(child).await,
            () = self.rebuilds.requested() => return stop(child).await,
            () = shutdown.drained.cancelled() => {}
        }
        self.shut_down(child).await
    }

    /// Stops etcd, which may still be running even if its member was removed from the cluster. If a
    /// scale-down has removed the member, also renames the data directory. This prevents a later
    /// scale-up from using the old data.
    async fn shut_down(&self, mut child: Child) -> io::Result<ExitStatus> {
        let Some(topology) = &self.topology else {
            return stop(child).await;
        };
        let is_removed = timeout(REMOVAL_TIMEOUT, async {
            match topology.is_scaled_away(self.client()).await {
                Ok(is_removed) => is_removed,
                Err(_) => child.wait().await.is_ok_and(|status| status.success()),
            }
        });
        let is_removed = is_removed.await.unwrap_or(false);
        let status = stop(child).await?;
        if is_removed {
            self.set_removed_data_aside()?;
        }
        Ok(status)
    }

    fn set_removed_data_aside(&self) -> io::Result<()> {
        tracing::warn!(
            "this etcd member was removed from the cluster; moving its data directory aside"
        );
        data_dir::set_aside(&self.data)
    }

    /// Waits until this replica may start its etcd. Returns the members of the cluster to join, if
    /// other replicas have data and this replica has none.
    async fn find_cluster(&self) -> io::Result<Option<Vec<String>>> {
        self.set_runs_etcd(false);
        if !data_dir::is_empty(&self.data)? {
            if let Some((topology, origin)) = self.topology.as_ref().zip(origin::read(&self.data)?)
            {
                topology.wait_until_etcd_may_run(&self.data, &origin).await;
            }
            return Ok(None);
        }
        let start = match &self.topology {
            Some(topology) => topology.join().await,
            None => Start::default(),
        };
        origin::write(&self.data, &start.origin)?;
        if start.members.is_none() {
            data_dir::mark_new(&self.data, &self.members)?;
        }
        Ok(start.members)
    }

    /// Returns only if etcd must stop in favor of another cluster.
    async fn find_other_cluster(&self) {
        match (&self.topology, origin::read(&self.data)) {
            (Some(topology), Ok(Some(origin))) => {
                topology
                    .wait_until_etcd_must_stop(&self.data, &origin)
                    .await;
            }
            _ => std::future::pending().await,
        }
    }

    fn set_runs_etcd(&self, runs_etcd: bool) {
        if let Some(topology) = &self.topology {
            topology.set_runs_etcd(runs_etcd);
        }
    }

    fn start(&self, existing: Option<Vec<String>>) -> io::Result<Child> {
        let joining = existing.map(|members| {
            let members = format!("--initial-cluster={}", members.join(","));
            [members, "--initial-cluster-state=existing".to_owned()]
        });
        self.program.start(joining.into_iter().flatten())
    }

    /// Reports `ready` as healthy while etcd responds and has no alarm. After the first response,
    /// records that the cluster has had a quorum. Each healthy response resets the restart backoff.
    ///
    /// Returns `Ok` once the replica is `terminating`. A scale-down may then remove this member, and
    /// etcd 3.5 panics if a removed member is asked for its status. Fails if the data directory
    /// cannot be written or etcd hangs.
    async fn report(
        &self,
        ready: &Target,
        backoff: &mut Backoff,
        terminating: &CancellationToken,
    ) -> io::Result<()> {
        let mut status = self.status(ready, START_INTERVAL).await;
        data_dir::unmark_new(&self.data)?;
        loop {
            if let Some(alarm) = status.errors.iter().find(|error| error.contains("alarm:")) {
                tracing::error!(alarm, "etcd has an active alarm and rejects new jobs");
                ready.unready();
            } else {
                ready.ready();
                backoff.reset();
            }
            sleep(CHECK_INTERVAL).await;
            if terminating.is_cancelled() {
                return Ok(());
            }
            status = self.status_unless_hung(ready).await?;
        }
    }

    /// Waits for etcd's status, and fails if etcd hangs. During a defragmentation, the wait is
    /// extended as long as the database copy keeps growing. Restarting etcd would only begin the
    /// same defragmentation again.
    async fn status_unless_hung(&self, ready: &Target) -> io::Result<StatusResponse> {
        let mut copied = 0;
        loop {
            if let Ok(status) = timeout(LIVENESS_TIMEOUT, self.status(ready, CHECK_INTERVAL)).await
            {
                return Ok(status);
            }
            let before = std::mem::replace(&mut copied, data_dir::defragmented_bytes(&self.data));
            if copied <= before {
                let hung = format!("killed after not responding for {LIVENESS_TIMEOUT:?}");
                return Err(io::Error::other(hung));
            }
        }
    }

    /// Polls etcd's status until etcd responds. Reports `ready` as unhealthy after each failure.
    async fn status(&self, ready: &Target, interval: Duration) -> StatusResponse {
        loop {
            match self.client.maintenance().status(StatusRequest {}).await {
                Ok(status) => return status.into_inner(),
                Err(status) => {
                    tracing::debug!(%status, "failed to read the status of etcd");
                    ready.unready();
                }
            }
            sleep(interval).await;
        }
    }
}

fn describe(exit: io::Result<ExitStatus>) -> String {
    match exit {
        Ok(status) => format!("etcd exited with {status}"),
        Err(error) => format!("etcd failed: {error}"),
    }
}
