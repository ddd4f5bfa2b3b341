//! Runs scheduler replicas as child processes, each with its own etcd unless it uses PostgreSQL.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use tempfile::TempDir;
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint};
use trilby_proto::{
    etcd::kv_client::KvClient,
    scheduler::v1::{Host, WatchHostsRequest, scheduler_client::SchedulerClient},
};
use trilby_test_http::{Http, Response, local_url};
use trilby_test_process::{
    CommandLine, Process, Signal, Wait, free_ports, output, signal, until, usage,
};
use trilby_test_tools::{Group, Progress, Tools};

/// Timeout for every wait in these tests. It is long enough for a heavily loaded host.
pub(crate) const DEADLINE: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A scheduler process and the configuration needed to restart it.
pub(crate) struct Replica {
    // Fields are dropped in order, so the process is killed before its folder is removed.
    process: Option<Process>,
    folder: TempDir,
    flags: Vec<String>,
    environment: Vec<(String, String)>,
    port: u16,
    healthz: u16,
    metrics: u16,
    backlog: u16,
    etcd: u16,
}

impl Replica {
    /// Starts a cluster of `N` replicas, passing `extra_flags` to each.
    pub(crate) fn cluster<const N: usize>(extra_flags: &[&str]) -> [Self; N] {
        let peers: [u16; N] = free_ports().unwrap();
        let id = |index| format!("scheduler-{index}");
        let peers = (0..N).map(|index| (id(index), local_url(peers[index], "")));
        let flags = CommandLine::default().etcd_peers(peers).with(extra_flags);
        std::array::from_fn(|index| Self::with(flags.clone().id(&id(index)), &[]))
    }

    /// Starts a replica with these flags and environment variables. The flags override the default
    /// ports.
    pub(crate) fn with(given: CommandLine, environment: &[(&str, &str)]) -> Self {
        let given: Vec<_> = given.into_iter().collect();
        let folder = tempfile::tempdir().unwrap();
        let [port, healthz, metrics, backlog, client] = free_ports().unwrap();
        // The scheduler looks for the etcd binary in its own directory.
        let mut programs = vec![trilby_test_process::program("scheduler")];
        if !given.iter().any(|flag| flag.starts_with("--postgres")) {
            programs.push(etcd());
        }
        copy(&programs, folder.path());
        let flags = CommandLine::default()
            .listen("127.0.0.1", port)
            .monitoring_ports(healthz, metrics)
            .flag("backlog-port", backlog)
            .etcd_data(&folder.path().join("data"))
            .etcd_client_port(client)
            .with(given);
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let mut replica = Self {
            process: None,
            folder,
            flags: flags.into_iter().collect(),
            environment: environment.iter().map(owned).collect(),
            port,
            healthz,
            metrics,
            backlog,
            etcd: client,
        };
        replica.restart();
        replica
    }

    /// Starts the scheduler. If it is already running, kills it first, without a graceful shutdown
    /// of its etcd.
    pub(crate) fn restart(&mut self) {
        self.kill();
        let mut command = Command::new(self.folder.path().join("scheduler"));
        command
            .args(&self.flags)
            .env_clear()
            .envs(self.environment.clone())
            .stdin(Stdio::null())
            .stdout(Stdio::null());
        self.process = Some(Process::spawn(&mut command).unwrap());
    }

    /// Restarts the scheduler with an additional flag, which replaces any earlier flag of the same
    /// name.
    pub(crate) fn restart_with(&mut self, flag: &str) {
        let (name, _) = flag.split_once('=').unwrap();
        self.flags.retain(|existing| !existing.starts_with(name));
        self.flags.push(flag.to_owned());
        self.restart();
    }

    /// Restarts the scheduler with additional environment variables.
    pub(crate) fn restart_with_environment(
        &mut self,
        variables: impl IntoIterator<Item = (String, String)>,
    ) {
        self.environment.extend(variables);
        self.restart();
    }

    /// Restarts the scheduler without a flag.
    pub(crate) fn restart_without(&mut self, flag: &str) {
        self.flags.retain(|existing| existing != flag);
        self.restart();
    }

    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    /// Returns true once the process has exited.
    pub(crate) fn has_exited(&mut self) -> bool {
        let process = self.process.as_mut().unwrap();
        process.exit_status().unwrap().is_some()
    }

    /// Sends SIGTERM to the scheduler.
    pub(crate) fn terminate(&self) {
        self.process.as_ref().unwrap().signal(Signal::TERM).unwrap();
    }

    /// Suspends the scheduler and its etcd with SIGSTOP until the returned guard is dropped.
    pub(crate) fn freeze(&self) -> Frozen {
        let id = self.process.as_ref().unwrap().pid();
        let frozen = Frozen(usage::family(id).unwrap());
        frozen.send(Signal::STOP);
        // The other threads keep serving requests until one thread has handled the signal.
        let is_stopped = |thread: fs::DirEntry| {
            let status = fs::read_to_string(thread.path().join("status"));
            status.map_or(true, |status| status.contains("State:\tT"))
        };
        until("all threads have stopped", DEADLINE, || {
            let threads = fs::read_dir(format!("/proc/{id}/task"))?;
            Ok(threads.flatten().all(is_stopped).then_some(()))
        })
        .unwrap();
        frozen
    }

    /// Returns the replica's `--etcd-data-dir`.
    pub(crate) fn data_dir(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    /// Returns the address that the replica advertises.
    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the endpoint of the replica's gRPC server.
    pub(crate) fn endpoint(&self) -> Endpoint {
        trilby_net::http2::endpoint(format!("http://{}", self.address())).unwrap()
    }

    /// Waits until the replica accepts connections, and returns a client for it.
    pub(crate) async fn client(&self) -> SchedulerClient<Channel> {
        SchedulerClient::new(self.channel().await)
    }

    /// Returns a client for the replica's etcd.
    pub(crate) fn etcd_client(&self) -> KvClient<Channel> {
        let endpoint = trilby_net::http2::endpoint(local_url(self.etcd, "")).unwrap();
        KvClient::new(endpoint.connect_lazy())
    }

    /// Connects to the replica as soon as it listens.
    pub(crate) async fn channel(&self) -> Channel {
        let endpoint = self.endpoint();
        let wait = Wait::new("the replica listens", DEADLINE).every(POLL_INTERVAL);
        wait.retry(async || endpoint.connect().await).await.unwrap()
    }

    /// Waits until `/healthz` responds with this HTTP status.
    pub(crate) async fn wait_for_health(&self, status: u16) {
        let url = local_url(self.healthz, "/healthz");
        let has_status = async || {
            let response = Http::with_timeout(DEADLINE).send("GET", &url, "").await;
            response.is_ok_and(|response| response.status == status)
        };
        let condition = format!("/healthz returns {status}");
        let wait = Wait::new(&condition, DEADLINE).every(POLL_INTERVAL);
        wait.holds(has_status).await.unwrap();
    }

    /// Returns the text of the replica's metrics endpoint.
    pub(crate) async fn metrics(&self) -> String {
        get(self.metrics, "/metrics").await.body
    }

    /// Returns the backlog of an app in the namespace `default`, or `None` if the replica responds
    /// with status 503.
    pub(crate) async fn backlog(&self, app_id: &str) -> Option<u64> {
        let response = get(self.backlog, &format!("/backlog/default/{app_id}")).await;
        if response.status == 503 {
            return None;
        }
        let body: serde_json::Value = serde_json::from_str(&response.body).expect(&response.body);
        Some(body["backlog"].as_u64().expect(&response.body))
    }

    /// Waits until the replica advertises exactly `count` replicas through `WatchHosts`.
    pub(crate) async fn wait_for_hosts(&self, count: usize) {
        self.wait_for_host_list(|hosts| hosts.len() == count).await;
    }

    /// Waits until the replica advertises a list that satisfies `is_expected`.
    pub(crate) async fn wait_for_host_list(&self, is_expected: impl Fn(&[Host]) -> bool) {
        let mut client = self.client().await;
        let listed = async {
            loop {
                // The replica closes the stream if it has no quorum for too long.
                let lists = client.watch_hosts(WatchHostsRequest {}).await;
                let mut lists = lists.unwrap().into_inner();
                while let Some(list) = lists.message().await.unwrap() {
                    if is_expected(&list.hosts) {
                        return;
                    }
                }
            }
        };
        timeout(DEADLINE, listed)
            .await
            .expect("the replica should advertise the expected hosts in time");
    }
}

/// Holds suspended processes, and resumes them when it is dropped.
pub(crate) struct Frozen(Vec<u32>);

impl Frozen {
    fn send(&self, kind: Signal) {
        for id in &self.0 {
            signal(*id, kind).unwrap();
        }
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        self.send(Signal::CONT);
    }
}

/// Sends a GET request to a loopback port on a new connection.
pub(crate) async fn get(port: u16, path: &str) -> Response {
    let http = Http::with_timeout(DEADLINE);
    http.send("GET", &local_url(port, path), "").await.unwrap()
}

/// Returns the path of the etcd binary, and builds the binary if it is missing.
fn etcd() -> PathBuf {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let tools = Tools::ensure(&workspace, &[Group::Etcd], Progress).unwrap();
    tools.path("scheduler/etcd")
}

/// Copies binaries by running `cp`.
///
/// A hard link is not used, because creating one would break a concurrent `tar` of the source file.
/// This process does not write the copies itself, because a child forked by another thread could
/// inherit the open file. A file cannot be executed while it is open for writing.
fn copy(programs: &[PathBuf], folder: &Path) {
    output(Command::new("cp").args(programs).arg(folder)).unwrap();
}
