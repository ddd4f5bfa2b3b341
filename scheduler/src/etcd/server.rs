//! The etcd that this replica starts, and starts again when it ends.

use std::{
    convert::Infallible,
    env, io,
    path::PathBuf,
    process::{ExitStatus, Stdio},
    slice,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    process::{Child, Command},
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use trilby_k8s::PodEvents;
use trilby_proto::etcd::{StatusRequest, StatusResponse};
use trilby_runtime::{Backoff, Target};

use super::{
    Client, ClusterError, Credentials,
    arguments::{arguments, own_address},
    data_dir, launcher, members, socket,
};
use crate::{
    events,
    flags::Flags,
    replicas::{Scaler, Topology},
};

/// Beside this program first: the process may have no `PATH`. The first of these is of the package `trilby-etcd`.
const PATHS: [&str; 3] = [
    "/usr/lib/trilby/etcd",
    "/usr/local/bin/etcd",
    "/usr/bin/etcd",
];
/// Between two starts, as Dapr has it.
const RESTART_INTERVALS: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(10)];
/// Between two looks at whether it answers, after its start and later.
const START_INTERVAL: Duration = Duration::from_millis(50);
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// It answers without a quorum too, but not while it defragments.
const LIVENESS_TIMEOUT: Duration = Duration::from_mins(1);
/// How long a shutdown waits to learn whether the member was removed.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long it may take to end, before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Why etcd can't be started.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub(crate) enum ServerError {
    /// There is no program.
    #[error("etcd was not found beside {own}, nor as {PATHS:?}; the package trilby-etcd has it")]
    Missing {
        /// The directory of this program.
        own: String,
    },
    /// The flags make no cluster.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// Nobody can connect to its address.
    #[error("the address of etcd")]
    Address(#[from] tonic::transport::Error),
}

/// An etcd, and how to start it.
#[derive(Debug)]
pub(crate) struct Server {
    program: PathBuf,
    arguments: Vec<String>,
    /// As `--etcd-initial-cluster` has them.
    members: String,
    root: PathBuf,
    data: PathBuf,
    address: String,
    socket: Option<PathBuf>,
    client: Client,
    /// Without TLS anybody could ask the others to forget a member.
    topology: Option<Topology>,
}

// === impl Server ===

impl Server {
    /// The one that these flags mean; with a `topology`, replicas use mTLS.
    ///
    /// # Errors
    /// If there is no etcd on this machine, or the flags make no cluster.
    pub(crate) fn new(flags: &Flags, topology: Option<Topology>) -> Result<Self, ServerError> {
        let data = data_dir::path(flags);
        let address = own_address(&flags.etcd);
        let identity = topology.as_ref().map(|_| flags.identity_directory());
        Ok(Self {
            program: program()?,
            arguments: arguments(flags, &data, identity.as_deref())?,
            members: flags.etcd.etcd_initial_cluster.join(","),
            root: flags.etcd.etcd_data_dir.clone(),
            data,
            client: Client::new(slice::from_ref(&address), Credentials::default(), None)?,
            address,
            socket: flags.etcd.etcd_client_socket.clone(),
            topology,
        })
    }

    /// A client of it.
    pub(crate) fn client(&self) -> Client {
        self.client.clone()
    }

    /// Returns its address: host:port, or the URL of a Unix socket.
    pub(crate) fn address(&self) -> String {
        self.address.clone()
    }

    /// Runs it until `stopping`; if it ends before, it is started again. `ready` is met while it answers
    /// and has space, with or without a quorum.
    /// After a scale-down it keeps running beyond `stopping`, until the surplus members are removed.
    pub(crate) async fn run(
        self,
        ready: Target,
        pod_events: PodEvents,
        stopping: CancellationToken,
    ) {
        let Some(topology) = self.topology.clone() else {
            return self.supervise(ready, pod_events, stopping).await;
        };
        let (scaler, drained) = (
            Scaler::new(self.client(), topology),
            CancellationToken::new(),
        );
        let scaling = async {
            scaler.run(&stopping).await;
            drained.cancel();
        };
        tokio::join!(self.supervise(ready, pod_events, drained.clone()), scaling);
    }

    async fn supervise(&self, ready: Target, pod_events: PodEvents, stopping: CancellationToken) {
        let mut backoff = Backoff::new(RESTART_INTERVALS[0], RESTART_INTERVALS[1]);
        while !stopping.is_cancelled() {
            let ended = self.run_once(&ready, &mut backoff, &stopping).await;
            ready.unready();
            if stopping.is_cancelled() {
                return;
            }
            let (wait, ended) = (backoff.next_wait(), describe(ended));
            // Dapr's integration suite looks for this line.
            tracing::error!("Scheduler server failed, recreating in {wait:?}: {ended}");
            events::etcd_restarted(&pod_events, &ended);
            stopping.run_until_cancelled(sleep(wait)).await;
        }
    }

    async fn run_once(
        &self,
        ready: &Target,
        backoff: &mut Backoff,
        stopping: &CancellationToken,
    ) -> io::Result<ExitStatus> {
        if data_dir::is_of_other_members(&self.data, &self.members)
            && !data_dir::is_empty(&self.data)?
        {
            tracing::warn!(
                "the list of members has changed before any quorum; the data is put aside"
            );
            data_dir::set_aside(&self.data)?;
        }
        data_dir::prepare(&self.root, &self.data)?;
        self.socket.as_deref().map_or(Ok(()), socket::prepare)?;
        let is_empty = data_dir::is_empty(&self.data)?;
        let joining = self.existing_members(is_empty);
        let Some(existing) = stopping.run_until_cancelled(joining).await else {
            return Ok(ExitStatus::default());
        };
        if is_empty && existing.is_none() {
            data_dir::mark_new(&self.data, &self.members)?;
        }
        let mut child = self.start(existing)?;
        let reporting = async {
            members::wait_until_voter(&self.client).await;
            self.report(ready, backoff).await
        };
        tokio::select! {
            ended = child.wait() => return self.ended(ended?),
            Err(failed) = reporting => return Err(failed),
            () = stopping.cancelled() => {}
        }
        self.shut_down(child).await
    }

    /// Stops etcd. A member that was removed during the drain may not have exited yet, and its data
    /// must not be used by a later scale-up.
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

    /// etcd ends by itself without an error for one reason: the others have removed it.
    fn ended(&self, status: ExitStatus) -> io::Result<ExitStatus> {
        if status.success() {
            self.set_removed_data_aside()?;
        }
        Ok(status)
    }

    fn set_removed_data_aside(&self) -> io::Result<()> {
        tracing::warn!("the other members have removed this one; its data is put aside");
        data_dir::set_aside(&self.data)
    }

    /// Returns the members of the cluster to join, if the others have data and this replica has none.
    async fn existing_members(&self, is_empty: bool) -> Option<Vec<String>> {
        self.topology.as_ref().filter(|_| is_empty)?.join().await
    }

    fn start(&self, existing: Option<Vec<String>>) -> io::Result<Child> {
        // Of a repeated flag, etcd uses the last value.
        let joining = existing.map(|members| {
            let members = format!("--initial-cluster={}", members.join(","));
            [members, "--initial-cluster-state=existing".to_owned()]
        });
        let mut command = Command::from(launcher::command(&self.program));
        command
            .args(&self.arguments)
            .args(joining.into_iter().flatten())
            // Variables are flags to etcd.
            .env_clear()
            // By default the heap grows to twice the live data, which includes the Raft log.
            .env("GOGC", "30")
            .env("GOMAXPROCS", half_of_cores().to_string())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .kill_on_drop(true);
        command.spawn()
    }

    /// Says whether it answers and has no alarm. Once it answers, there has been a quorum, and the next start
    /// may come soon again. Ends if the disk can't be written, or it hangs.
    async fn report(&self, ready: &Target, backoff: &mut Backoff) -> io::Result<Infallible> {
        let mut status = self.status(ready, START_INTERVAL).await;
        data_dir::unmark_new(&self.data)?;
        loop {
            if let Some(alarm) = status.errors.iter().find(|it| it.contains("alarm:")) {
                tracing::error!(alarm, "etcd takes no new jobs");
                ready.unready();
            } else {
                ready.ready();
                backoff.reset();
            }
            sleep(CHECK_INTERVAL).await;
            status = self.status_unless_hung(ready).await?;
        }
    }

    /// Waits for a status. A member that is defragmenting gets more time while its copy grows,
    /// because a restart would only begin the same defragmentation again.
    async fn status_unless_hung(&self, ready: &Target) -> io::Result<StatusResponse> {
        let mut copied = 0;
        loop {
            if let Ok(status) = timeout(LIVENESS_TIMEOUT, self.status(ready, CHECK_INTERVAL)).await
            {
                return Ok(status);
            }
            let before = std::mem::replace(&mut copied, data_dir::defragmented_bytes(&self.data));
            if copied <= before {
                let hung = format!("it did not answer for {LIVENESS_TIMEOUT:?}, and was killed");
                return Err(io::Error::other(hung));
            }
        }
    }

    /// Asks until it answers.
    async fn status(&self, ready: &Target, interval: Duration) -> StatusResponse {
        loop {
            match self.client.maintenance().status(StatusRequest {}).await {
                Ok(status) => return status.into_inner(),
                Err(_) => ready.unready(),
            }
            sleep(interval).await;
        }
    }
}

/// Returns the number of cores for etcd, and for the scheduler that runs it.
///
/// The two processes share one container. If each used all cores, much of their CPU time would go
/// into waking idle threads (docs/adr/0018).
pub(crate) fn half_of_cores() -> usize {
    trilby_runtime::cores().div_ceil(2)
}

fn program() -> Result<PathBuf, ServerError> {
    let own = env::current_exe().unwrap_or_default();
    let beside = own.with_file_name("etcd");
    let mut known = [beside].into_iter().chain(PATHS.map(PathBuf::from));
    known
        .find(|path| path.is_file())
        .ok_or_else(|| ServerError::Missing {
            own: own.display().to_string(),
        })
}

/// Asks it to end, so that it leaves its cluster in order.
async fn stop(mut child: Child) -> io::Result<ExitStatus> {
    let id = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    if let Some(id) = id {
        kill_process(id, Signal::TERM)?;
    }
    if let Ok(ended) = timeout(STOP_TIMEOUT, child.wait()).await {
        return ended;
    }
    tracing::warn!("etcd did not end in time, and is killed");
    child.kill().await?;
    child.wait().await
}

fn describe(ended: io::Result<ExitStatus>) -> String {
    match ended {
        Ok(status) => format!("etcd ended with {status}"),
        Err(error) => format!("etcd failed: {error}"),
    }
}
