//! The processes under test, each in its own network namespace.

pub(crate) mod command_lines;

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use trilby_test_http::Http;
use trilby_test_process::{Wait, usage};

use crate::{
    databases::{DatabaseSetup, Databases, URL_FILE},
    directories::Directories,
    member::Member,
    network,
    node::{Node, port},
};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Time between SIGTERM and SIGKILL. This is the default of Kubernetes.
const GRACE_PERIOD: Duration = Duration::from_secs(30);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Timeout for a startup or a recovery. The timeout is longer than any retry backoff in daprd or
/// the control plane services.
pub const DEADLINE: Duration = Duration::from_mins(2);
/// The scheduler's shutdown delay in the chart. The chart's other flags for etcd equal the defaults.
pub const SHUTDOWN_DELAY_FLAG: &str = "--shutdown-delay-duration=3s";

/// The programs and settings of a [`Testbed`].
#[derive(Clone, Debug, Default)]
pub struct Setup {
    /// The directory of the `sentry`, `scheduler` and `placement` binaries.
    pub programs: PathBuf,
    /// The directory of the `daprd` and `scheduler/etcd` binaries.
    pub tools: PathBuf,
    /// The directory for logs and data. The files of the previous run are replaced.
    pub output: PathBuf,
    /// If true, the scheduler has one replica instead of three, or of two with PostgreSQL.
    pub has_single_scheduler: bool,
    /// Where the schedulers store their jobs.
    pub job_store: JobStore,
    /// If true, each scheduler serves the API of `trilby scheduler`. See [`Testbed::admin_directory`].
    pub has_admin_sockets: bool,
    /// Additional flags for each scheduler.
    pub scheduler_flags: Vec<String>,
    /// Additional flags for each placement replica.
    pub placement_flags: Vec<String>,
    /// The placement replicas. If there are none, the sidecars run without actors.
    pub placements: Vec<Node>,
    /// The manifest of the sidecars' actor state store.
    pub state_store: String,
}

/// The job store of the schedulers.
#[derive(Clone, Debug, Default)]
pub enum JobStore {
    /// Each scheduler runs a member of etcd.
    #[default]
    Etcd,
    /// PostgreSQL servers that the testbed starts.
    Postgres(DatabaseSetup),
    /// PostgreSQL servers that the test runs itself.
    ExternalPostgres {
        /// The connection URL.
        url: String,
        /// The certificate of the servers' CA.
        ca_file: PathBuf,
    },
}

/// The running processes and their files. Dropping this value stops the processes and removes all
/// files except the logs.
#[derive(Debug)]
pub struct Testbed {
    pub(crate) setup: Setup,
    /// The directory that holds the copies of the programs, the credentials and the data.
    pub(crate) work: PathBuf,
    logs: PathBuf,
    members: Mutex<BTreeMap<Node, Member>>,
    pub(crate) databases: Option<Databases>,
    /// A client for the nodes' HTTP endpoints.
    pub http: Http,
}

impl Testbed {
    /// Prepares the files, without starting any node except the PostgreSQL servers.
    pub fn create(setup: Setup) -> Result<Self> {
        let mut testbed = Self {
            work: empty_directory(&setup.output.join("work"))?,
            logs: empty_directory(&setup.output.join("logs"))?,
            setup,
            members: Mutex::default(),
            databases: None,
            http: Http::default(),
        };
        command_lines::write_configuration(&testbed)?;
        let Setup {
            programs, tools, ..
        } = &testbed.setup;
        for name in ["sentry", "scheduler", "placement"] {
            testbed.install(&programs.join(name))?;
        }
        // The scheduler looks for etcd in its own directory.
        for name in ["daprd", "scheduler/etcd"] {
            testbed.install(&tools.join(name))?;
        }
        match &testbed.setup.job_store {
            JobStore::Etcd => {}
            JobStore::Postgres(setup) => {
                testbed.databases = Some(Databases::start(setup, testbed.directories())?);
            }
            JobStore::ExternalPostgres { url, .. } => fs::write(testbed.work.join(URL_FILE), url)?,
        }
        Ok(testbed)
    }

    /// Copies a program into the testbed, where it is used from the next start of a node on. Without
    /// the copy, a concurrent build could replace a binary between two restarts.
    pub fn install(&self, program: &Path) -> Result<()> {
        let temporary = self.work.join("program");
        fs::copy(program, &temporary)
            .with_context(|| format!("failed to copy {}", program.display()))?;
        let installed = self.work.join(program.file_name().unwrap_or_default());
        Ok(fs::rename(temporary, installed)?)
    }

    /// Returns the path of the log file with this name.
    pub fn log(&self, name: &str) -> PathBuf {
        self.directories().log(name)
    }

    fn directories(&self) -> Directories<'_> {
        Directories {
            work: &self.work,
            logs: &self.logs,
        }
    }

    /// Starts the nodes and waits until they are ready.
    pub async fn start(&self, nodes: &[Node]) -> Result<()> {
        self.launch(nodes)?;
        eventually(async || self.check_ready(nodes).await).await
    }

    /// Starts the nodes without waiting for them.
    pub fn launch(&self, nodes: &[Node]) -> Result<()> {
        for &node in nodes {
            network::attach(node)?;
            let command = command_lines::command(node, self)?;
            let member = Member::start(command, self.log(&node.to_string()))?;
            self.members.lock().insert(node, member);
        }
        Ok(())
    }

    /// Sends SIGTERM to a node's process and waits until it exits. Sends SIGKILL after 30 seconds.
    /// The process stays down until [`Member::restart`].
    pub async fn terminate(&self, node: Node) -> Result<()> {
        self.member(node)?.terminate()?;
        let wait = Wait::new("the process exits", GRACE_PERIOD).every(EXIT_POLL_INTERVAL);
        let exit_status = async || self.member(node)?.process.exit_status();
        if wait.poll(exit_status).await.is_err() {
            self.member(node)?.kill()?;
        }
        Ok(())
    }

    /// Returns the configured scheduler replicas.
    pub fn schedulers(&self) -> &'static [Node] {
        if self.setup.has_single_scheduler {
            &[Node::Scheduler(0)]
        } else if self.postgres_ca_file().is_some() {
            &[Node::Scheduler(0), Node::Scheduler(1)]
        } else {
            &Node::SCHEDULERS
        }
    }

    /// Returns the CA certificate of the PostgreSQL servers, or `None` if the schedulers use etcd.
    fn postgres_ca_file(&self) -> Option<&Path> {
        match &self.setup.job_store {
            JobStore::ExternalPostgres { ca_file, .. } => Some(ca_file),
            _ => self.databases().map(Databases::ca_file),
        }
    }

    /// Returns the PostgreSQL servers that the testbed has started, if any.
    pub fn databases(&self) -> Option<&Databases> {
        self.databases.as_ref()
    }

    /// Returns the nodes that were started, except the PostgreSQL servers.
    pub fn nodes(&self) -> Vec<Node> {
        self.members.lock().keys().copied().collect()
    }

    /// Fails unless each of the nodes passes its readiness probe.
    pub async fn check_ready(&self, nodes: &[Node]) -> Result<()> {
        for node in nodes {
            let ready = self.http.get(&node.readiness_url()).await;
            ready.with_context(|| format!("{node} is not ready"))?;
        }
        Ok(())
    }

    /// Scrapes the integer gauge `name` from a node. Returns the value of the first series, or 0 if
    /// the gauge has no series.
    pub(crate) async fn gauge(&self, node: Node, name: &str) -> Result<usize> {
        let metrics = self.http.get(&node.url(port::METRICS, "/metrics")).await?;
        let series = metrics.lines().find(|line| line.starts_with(name));
        let value = series.and_then(|series| series.rsplit(' ').next());
        let value = value.unwrap_or("0").parse();
        value.with_context(|| format!("failed to parse {name} of {node}"))
    }

    /// Restarts the processes that have exited, as a kubelet does. Returns their nodes.
    pub fn restart_exited(&self) -> Result<Vec<Node>> {
        let mut restarted = Vec::new();
        for (&node, member) in self.members.lock().iter_mut() {
            if member.restart_if_exited()? {
                restarted.push(node);
            }
        }
        Ok(restarted)
    }

    /// Returns exclusive access to a node's process, as a mutex guard. Fails if the node was not
    /// started.
    pub fn member(&self, node: Node) -> Result<MappedMutexGuard<'_, Member>> {
        let member = MutexGuard::try_map(self.members.lock(), |members| members.get_mut(&node));
        member
            .ok()
            .with_context(|| format!("{node} is not running"))
    }

    /// Returns the process ID of the etcd that this scheduler node started.
    pub fn etcd_pid(&self, node: Node) -> Result<u32> {
        let family = usage::family(self.member(node)?.pid()?)?;
        let is_etcd = |pid: &u32| {
            fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.trim() == "etcd")
        };
        let etcd = family.into_iter().find(is_etcd);
        etcd.with_context(|| format!("{node} has no etcd process"))
    }

    /// Returns the directory in which a node stores its data.
    pub fn volume(&self, node: Node) -> PathBuf {
        self.directories().volume(node)
    }

    /// Returns the `--data-dir` with which `trilby scheduler` reaches a scheduler replica.
    pub fn admin_directory(&self, node: Node) -> PathBuf {
        self.work.join(node.to_string())
    }

    /// Returns the Unix socket on which a scheduler replica serves the API of `trilby scheduler`.
    pub fn admin_socket(&self, node: Node) -> PathBuf {
        self.admin_directory(node).join("run/admin.sock")
    }

    /// Returns the path of the trust anchors file, which sentry writes when it starts.
    pub fn trust_anchors(&self) -> PathBuf {
        self.volume(Node::Sentry).join("ca.crt")
    }
}

impl Drop for Testbed {
    fn drop(&mut self) {
        for (node, member) in std::mem::take(self.members.get_mut()) {
            drop(member);
            // If this fails, the next testbed reports that the node exists.
            let _ = network::detach(node);
        }
        self.databases = None;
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
pub async fn eventually<T>(check: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let wait = Wait::new("the check passes", DEADLINE).every(POLL_INTERVAL);
    wait.finish_last_probe().retry(check).await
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
