//! The processes under test, each in its own network namespace.

mod command_lines;
mod member;
pub(crate) mod network;

use std::{
    collections::BTreeMap,
    convert::Infallible,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::time::{Instant, sleep};
use trilby_cluster::usage;

use crate::{
    flags::Flags,
    history::{Event, History},
    http::Http,
    node::Node,
};

pub(crate) use self::{
    command_lines::{ACTOR_TYPE, CONTROL_PLANE_NAMESPACE, JOB_PREFIX, TRUST_DOMAIN},
    member::Member,
};

/// Interval at which exited processes are restarted.
const RESTART_INTERVAL: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for a startup or a recovery. The timeout is longer than any retry backoff in daprd or
/// the control plane services.
pub(crate) const DEADLINE: Duration = Duration::from_mins(2);

/// The running processes and their files. Dropping this value stops the processes and removes all
/// files except the logs.
#[derive(Debug)]
pub(crate) struct Testbed<'f> {
    flags: &'f Flags,
    /// The directory that holds the copies of the programs, the credentials and the data.
    work: PathBuf,
    logs: PathBuf,
    members: Mutex<BTreeMap<Node, Member>>,
    pub(crate) http: Http,
}

impl<'f> Testbed<'f> {
    /// Prepares the files and the router, without starting any node.
    pub(crate) fn create(flags: &'f Flags) -> Result<Self> {
        let testbed = Self {
            flags,
            work: empty_directory(&flags.output.join("work"))?,
            logs: empty_directory(&flags.output.join("logs"))?,
            members: Mutex::default(),
            http: Http::new(),
        };
        network::create_router()?;
        command_lines::write_configuration(&testbed.work)?;
        testbed.copy_programs()?;
        Ok(testbed)
    }

    /// Copies the programs under test. Without the copies, a concurrent build could replace a
    /// binary between two restarts. etcd is copied into the scheduler's directory, because the
    /// scheduler looks for etcd there.
    fn copy_programs(&self) -> Result<()> {
        let services = ["sentry", "scheduler", "placement"];
        let services = services.map(|name| self.flags.programs.join(name));
        let tools = ["daprd", "scheduler/etcd"].map(|name| self.flags.tools.join(name));
        for program in services.iter().chain(&tools) {
            let copy = self.work.join(program.file_name().unwrap_or_default());
            fs::copy(program, copy)
                .with_context(|| format!("failed to copy {}", program.display()))?;
        }
        Ok(())
    }

    /// Starts the nodes and waits until they are ready.
    pub(crate) async fn start(&self, nodes: &[Node]) -> Result<()> {
        for &node in nodes {
            network::attach(node)?;
            let command = command_lines::command(node, self)?;
            let log = self.logs.join(format!("{node}.log"));
            let member = Member::start(command, &log)?;
            self.members.lock().insert(node, member);
        }
        eventually(async || self.check_ready().await).await
    }

    /// Fails unless every node passes its readiness probe.
    pub(crate) async fn check_ready(&self) -> Result<()> {
        let nodes: Vec<Node> = self.members.lock().keys().copied().collect();
        for node in nodes {
            let ready = self.http.get(&node.readiness_url()).await;
            ready.with_context(|| format!("{node} is not ready"))?;
        }
        Ok(())
    }

    /// Restarts processes that exit, as a kubelet does.
    pub(crate) async fn supervise(&self, history: &History) -> Result<Infallible> {
        loop {
            sleep(RESTART_INTERVAL).await;
            for (&node, member) in self.members.lock().iter_mut() {
                if member.restart_if_exited()? {
                    history.announce(Event::Exited { node });
                }
            }
        }
    }

    /// Returns exclusive access to a node's process, as a mutex guard. Fails if the node was not
    /// started.
    pub(crate) fn member(&self, node: Node) -> Result<MappedMutexGuard<'_, Member>> {
        let member = MutexGuard::try_map(self.members.lock(), |members| members.get_mut(&node));
        member
            .ok()
            .with_context(|| format!("{node} is not running"))
    }

    /// Returns the process ID of the etcd that this scheduler node started.
    pub(crate) fn etcd_pid(&self, node: Node) -> Result<u32> {
        let family = usage::family(self.member(node)?.pid()?)?;
        let is_etcd = |pid: &u32| {
            fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.trim() == "etcd")
        };
        let etcd = family.into_iter().find(is_etcd);
        etcd.with_context(|| format!("{node} has no etcd process"))
    }

    /// Returns the directory in which a node stores its data.
    pub(crate) fn volume(&self, node: Node) -> PathBuf {
        self.work.join(format!("{node}-data"))
    }

    /// Returns the path of the trust anchors file, which sentry writes when it starts.
    pub(crate) fn trust_anchors(&self) -> PathBuf {
        self.volume(Node::Sentry).join("ca.crt")
    }
}

impl Drop for Testbed<'_> {
    fn drop(&mut self) {
        self.members.lock().clear();
        for node in Node::SCHEDULERS {
            // Fails if the volume is a plain directory.
            let _ = rustix::mount::unmount(self.volume(node), rustix::mount::UnmountFlags::DETACH);
        }
        // The next run removes whatever remains.
        let _ = fs::remove_dir_all(&self.work);
    }
}

/// Repeats `check` until it succeeds. If [`DEADLINE`] passes first, returns the last error of
/// `check`.
pub(crate) async fn eventually<T>(mut check: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + DEADLINE;
    loop {
        match check().await {
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            result => return result.with_context(|| format!("timed out after {DEADLINE:?}")),
        }
    }
}

fn empty_directory(path: &Path) -> Result<PathBuf> {
    let recreate = || {
        if path.exists() {
            fs::remove_dir_all(path)?;
        }
        fs::create_dir_all(path)?;
        path.canonicalize()
    };
    recreate().with_context(|| format!("failed to create {}", path.display()))
}
