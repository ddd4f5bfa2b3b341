//! The PostgreSQL servers in which the schedulers can store their jobs.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use rustix::mount::{UnmountFlags, unmount};
use tokio::{sync::Mutex, task::spawn_blocking, time::timeout};
use trilby_test_postgres::{self as postgres, Options, Postgres};
use trilby_test_process::output;

use crate::{directories::Directories, network, node::Node, transaction::Transaction};

/// The file in the schedulers' working directory that holds the connection URL.
pub(crate) const URL_FILE: &str = "postgres-url";
/// The size of a volume that is stored in memory.
const MEMORY_VOLUME_SIZE: &str = "size=2g";
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

/// The settings of [`Databases`].
#[derive(Clone, Debug, Default)]
pub struct DatabaseSetup {
    /// The root of the repository. An empty path is the working directory.
    pub workspace: PathBuf,
    /// If true, the primary has a synchronous standby.
    pub has_standby: bool,
    /// If true, each server has a small volume in memory, which a test can fill.
    pub is_in_memory: bool,
    /// Additional lines of `postgresql.conf`.
    pub settings: Vec<String>,
}

/// A primary and an optional standby, each on its own node. The schedulers' URL lists both.
///
/// Clones refer to the same servers, which stop when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Databases {
    hosts: Arc<BTreeMap<Node, Host>>,
    primary: Arc<parking_lot::Mutex<Node>>,
    ca_file: PathBuf,
}

#[derive(Debug)]
struct Host {
    server: Arc<Mutex<Postgres>>,
    log: PathBuf,
    /// The path to which the log is copied before the server's files are removed.
    saved_log: PathBuf,
    // Fields are dropped in order, so the server stops before its volume is unmounted.
    _machine: Machine,
}

/// The network namespace and the mounted volume of a node.
#[derive(Debug)]
struct Machine(Node);

// === impl Databases ===

impl Databases {
    pub(crate) fn start(setup: &DatabaseSetup, directories: Directories<'_>) -> Result<Self> {
        let [first, second] = Node::DATABASES;
        let machine = Machine::create(first, setup, directories)?;
        let primary = Postgres::start_with(&setup.workspace, machine.options(setup))?;
        let ca_file = primary.ca_file();
        let mut addresses = vec![primary.host()];
        let mut hosts = BTreeMap::new();
        if setup.has_standby {
            let machine = Machine::create(second, setup, directories)?;
            let standby = primary.start_standby(machine.options(setup))?;
            addresses.push(standby.host());
            hosts.insert(second, Host::new(standby, machine, directories));
        }
        hosts.insert(first, Host::new(primary, machine, directories));
        let url = postgres::url(&addresses.join(","));
        fs::write(directories.work.join(URL_FILE), url)?;
        Ok(Self {
            hosts: Arc::new(hosts),
            primary: Arc::new(first.into()),
            ca_file,
        })
    }

    pub(crate) fn ca_file(&self) -> &Path {
        &self.ca_file
    }

    /// Returns the node of the current primary.
    pub fn primary(&self) -> Node {
        *self.primary.lock()
    }

    /// Returns the node that is not the current primary.
    pub fn standby(&self) -> Node {
        let [first, second] = Node::DATABASES;
        if self.primary() == first {
            second
        } else {
            first
        }
    }

    /// Returns the mount point of a node's volume. The server's own account can enter it, even if
    /// that account cannot enter the testbed's directory.
    pub fn mount_point(node: Node) -> PathBuf {
        Path::new("/run").join(node.to_string())
    }

    /// Runs a blocking operation on a node's server, without blocking the apps of the test.
    pub async fn with<T: Send + 'static>(
        &self,
        node: Node,
        operation: impl FnOnce(&mut Postgres) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let mut server = self.server(node)?.lock_owned().await;
        spawn_blocking(move || operation(&mut server)).await?
    }

    /// Runs SQL on the primary as [`Postgres::sql`] does, but fails after a few seconds. The server
    /// is not locked meanwhile, so a query on a frozen server does not delay its thaw.
    pub async fn query(&self, statements: &str) -> Result<String> {
        let server = self.server(self.primary())?;
        let psql = server.lock().await.psql(postgres::DATABASE, statements);
        let mut psql = tokio::process::Command::from(psql);
        let output = timeout(QUERY_TIMEOUT, psql.kill_on_drop(true).output()).await;
        let output = output.context("the query timed out")??;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "the query failed: {errors}");
        Ok(String::from_utf8(output.stdout)?.trim_end().to_owned())
    }

    /// Runs SQL that can take minutes on the primary.
    pub async fn run(&self, statements: &str) -> Result<String> {
        let statements = statements.to_owned();
        let run = move |server: &mut Postgres| server.sql(&statements);
        self.with(self.primary(), run).await
    }

    /// Begins a transaction on the primary, and runs a query in it that must return one row.
    pub async fn begin(&self, isolation: &str, query: &str) -> Result<Transaction> {
        let server = self.server(self.primary())?;
        let psql = server.lock().await.session(postgres::DATABASE);
        Transaction::begin(psql.into(), isolation, query).await
    }

    /// Makes the standby the primary. The old primary is not stopped.
    pub async fn promote_standby(&self) -> Result<()> {
        let standby = self.standby();
        self.with(standby, |server| server.promote()).await?;
        *self.primary.lock() = standby;
        Ok(())
    }

    /// Discards the data of the old primary, and makes it the synchronous standby of the new one.
    pub async fn rebuild_standby(&self) -> Result<()> {
        let primary = self.server(self.primary())?.lock_owned().await;
        let follow = move |standby: &mut Postgres| standby.follow(&primary);
        self.with(self.standby(), follow).await
    }

    fn server(&self, node: Node) -> Result<Arc<Mutex<Postgres>>> {
        let host = self.hosts.get(&node);
        let host = host.with_context(|| format!("{node} is not running"))?;
        Ok(Arc::clone(&host.server))
    }
}

// === impl Host ===

impl Host {
    fn new(server: Postgres, machine: Machine, directories: Directories<'_>) -> Self {
        Self {
            log: server.log_file(),
            saved_log: directories.log(&machine.0.to_string()),
            server: Arc::new(server.into()),
            _machine: machine,
        }
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        // The log only helps to explain a failure.
        let _ = fs::copy(&self.log, &self.saved_log);
    }
}

// === impl Machine ===

impl Machine {
    fn create(node: Node, setup: &DatabaseSetup, directories: Directories<'_>) -> Result<Self> {
        network::attach(node)?;
        let machine = Self(node);
        let mut mount = Command::new("mount");
        if setup.is_in_memory {
            mount.args(["-t", "tmpfs", "-o", MEMORY_VOLUME_SIZE, "tmpfs"]);
        } else {
            fs::create_dir(directories.volume(node))?;
            mount.arg("--bind").arg(directories.volume(node));
        }
        fs::create_dir_all(Databases::mount_point(node))?;
        output(mount.arg(Databases::mount_point(node)))?;
        Ok(machine)
    }

    fn options(&self, setup: &DatabaseSetup) -> Options {
        Options {
            address: self.0.ip(),
            namespace: Some(self.0.to_string()),
            parent: Databases::mount_point(self.0),
            settings: setup.settings.clone(),
        }
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // If these fail, the next testbed reports that the node exists.
        let _ = unmount(Databases::mount_point(self.0), UnmountFlags::DETACH);
        let _ = network::detach(self.0);
    }
}
