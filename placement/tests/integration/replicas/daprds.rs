//! Real daprd processes, each with an app. One app only makes calls, and the other two apps run
//! actors.

use std::{
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{ChildStdout, Command, Stdio},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::task::JoinSet;
use trilby_test_process::{CommandLine, Process, free_ports};
use trilby_test_tools::Group;

use crate::replicas::{
    app,
    elections::Elections,
    members::{Incarnation, Replica, Replicas},
    orders::{Order, Orders},
    tool, wait,
};

pub(crate) struct Daprds {
    daprd: PathBuf,
    ports: Vec<u16>,
    orders: Arc<Mutex<Orders>>,
    sidecars: Vec<Process>,
    apps: JoinSet<()>,
    resources: TempDir,
}

/// The app IDs. Each ID is paired with a flag that is true if the app hosts actors.
pub(crate) const APPS: [(&str, bool); 3] = [("front", false), ("one", true), ("two", true)];
/// The duration of a lease, as the injector sets it.
pub(crate) const LEASE: Duration = Duration::from_secs(15);
const STORE: &str = "\
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: statestore}
spec:
  type: state.in-memory
  version: v1
  metadata: [{name: actorStateStore, value: 'true'}]
";

// === impl Daprds ===

impl Daprds {
    /// Starts the first `count` apps of [`APPS`] and their sidecars. The sidecars get a static list
    /// of replica addresses, as in a self-hosted deployment.
    pub(crate) fn start(count: usize, replicas: &Replicas) -> Self {
        let resources = tempfile::tempdir().unwrap();
        std::fs::write(resources.path().join("store.yaml"), STORE).unwrap();
        let mut all = Self {
            daprd: tool(Group::Daprd, "daprd"),
            ports: Vec::new(),
            orders: Arc::new(Mutex::new(Orders::of(APPS.len()))),
            sidecars: Vec::new(),
            apps: JoinSet::new(),
            resources,
        };
        (0..count).for_each(|_| all.start_next(replicas));
        all
    }

    pub(crate) fn start_next(&mut self, replicas: &Replicas) {
        let index = self.ports.len();
        let (app, hosts) = APPS[index];
        let [http] = free_ports().unwrap();
        let port = app::start(app, hosts, &mut self.apps);
        let mut sidecar = Command::new(&self.daprd);
        sidecar.args(flags(app, port, http, self.resources.path(), replicas));
        let mut sidecar = Process::spawn(sidecar.stdout(Stdio::piped())).unwrap();
        let log = sidecar.take_stdout().unwrap();
        let orders = Arc::clone(&self.orders);
        let replicas = replicas.replicas();
        std::thread::spawn(move || follow(log, index, &orders, &replicas));
        self.sidecars.push(sidecar);
        self.ports.push(http);
    }

    /// Returns the HTTP ports of the sidecars.
    pub(crate) fn ports(&self) -> &[u16] {
        &self.ports
    }

    /// Waits until all sidecars have received an UNLOCK message from the same placement replica.
    /// `gone` identifies a former leader process, whose messages are ignored.
    pub(crate) async fn wait_until_settled(&self, time: Duration, gone: Option<Incarnation>) {
        let other = |source: Incarnation| Some(source) != gone;
        let settled = |orders: &Orders| orders.unlocked_by().is_some_and(other);
        self.wait_within(time, settled).await;
    }

    /// Waits until every sidecar is in the middle of a table dissemination. At that point, each
    /// sidecar has received UPDATE from placement, but not yet UNLOCK.
    pub(crate) async fn wait_until_updated(&self, time: Duration) {
        self.wait_within(time, Orders::are_updated).await;
    }

    async fn wait_within(&self, time: Duration, done: impl Fn(&Orders) -> bool) {
        let is_done = async || done(&self.orders.lock());
        let waited = wait("the sidecars' orders", time).holds(is_done).await;
        assert!(
            waited.is_ok(),
            "timed out waiting for the sidecars: {:?}",
            self.orders.lock()
        );
    }

    /// Checks the placement orders (LOCK, UPDATE, UNLOCK) that the sidecars have received since the
    /// last check.
    pub(crate) fn check_orders(&self, replicas: &Replicas) {
        self.orders
            .lock()
            .check(&Elections::parse(&replicas.logs()));
    }
}

fn flags(app: &str, port: u16, http: u16, resources: &Path, replicas: &Replicas) -> CommandLine {
    let [grpc, internal, metrics, public] = free_ports().unwrap();
    CommandLine::daprd(app)
        .app_port(port)
        .sidecar_ports(http, grpc, internal)
        .flag("metrics-port", metrics)
        .flag("dapr-public-port", public)
        .resources(resources)
        .placement_addresses(&replicas.addresses())
        .flag("dapr-listen-addresses", "127.0.0.1")
        .flag("dapr-internal-grpc-listen-address", "127.0.0.1")
        .flag("dapr-public-listen-address", "127.0.0.1")
        .flag("metrics-listen-address", "127.0.0.1")
        .flag(
            "actors-disseminate-timeout",
            format!("{}s", LEASE.as_secs()),
        )
        .flag("mode", "standalone")
        .flag("enable-mtls", false)
        // daprd logs placement orders only at debug level.
        .flag("log-level", "debug")
}

/// Reads a sidecar's log until the log is closed. Records each connection to placement and each
/// placement order (LOCK, UPDATE, UNLOCK).
fn follow(log: ChildStdout, index: usize, orders: &Mutex<Orders>, replicas: &[Replica]) {
    for line in BufReader::new(log).lines().map_while(Result::ok) {
        if let Some(address) = text_after(&line, "Connected to placement service: ") {
            let source = replicas
                .iter()
                .position(|replica| replica.address() == address);
            let source = source.unwrap();
            let incarnation = (source, replicas[source].restarts());
            orders.lock().connected(index, &line, incarnation);
        } else if let Some(order) = text_after(&line, "Handling placement order=") {
            orders.lock().handled(index, &line, Order::parse(order));
        }
    }
}

/// Returns the rest of a log line's message after `prefix`.
fn text_after<'l>(line: &'l str, prefix: &str) -> Option<&'l str> {
    let (_, rest) = line.split_once(prefix)?;
    rest.split('"').next()
}
