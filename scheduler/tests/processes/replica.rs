//! Runs scheduler replicas as child processes, each with its own etcd unless it uses PostgreSQL.

use std::{
    fs, iter,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{Instant, sleep, timeout},
};
use tonic::transport::{Channel, Endpoint};
use trilby_proto::scheduler::v1::{Host, WatchHostsRequest, scheduler_client::SchedulerClient};
use trilby_test_process::{free_ports, output, until};
use trilby_test_tools::{Group, Progress, Tools};

/// Timeout for every wait in these tests. It is long enough for a heavily loaded host.
pub(crate) const DEADLINE: Duration = Duration::from_mins(1);

/// A scheduler process and the configuration needed to restart it.
pub(crate) struct Replica {
    folder: TempDir,
    flags: Vec<String>,
    environment: Vec<(String, String)>,
    port: u16,
    healthz: u16,
    metrics: u16,
    backlog: u16,
    child: Option<Child>,
}

impl Replica {
    /// Starts a cluster of `N` replicas, passing `extra_flags` to each.
    pub(crate) fn cluster<const N: usize>(extra_flags: &[&str]) -> [Self; N] {
        let peers: [u16; N] = free_ports().unwrap();
        let cluster = peers.iter().enumerate();
        let cluster =
            cluster.map(|(index, port)| format!("scheduler-{index}=http://127.0.0.1:{port}"));
        let cluster = cluster.collect::<Vec<_>>().join(",");
        std::array::from_fn(|index| {
            let mut flags = vec![format!("--id=scheduler-{index}")];
            flags.push(format!("--etcd-initial-cluster={cluster}"));
            flags.extend(extra_flags.iter().map(ToString::to_string));
            Self::with(flags, &[])
        })
    }

    /// Starts a replica with these flags and environment variables. The flags override the default
    /// ports.
    pub(crate) fn with(given: Vec<String>, environment: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let [port, healthz, metrics, backlog, client] = free_ports().unwrap();
        // The scheduler looks for the etcd binary in its own directory.
        let mut programs = vec![env!("CARGO_BIN_EXE_scheduler").into()];
        if !given.iter().any(|flag| flag.starts_with("--postgres")) {
            programs.push(etcd());
        }
        copy(&programs, folder.path());
        let mut flags = vec![
            format!("--port={port}"),
            "--listen-address=127.0.0.1".to_owned(),
            format!("--healthz-port={healthz}"),
            format!("--metrics-port={metrics}"),
            format!("--backlog-port={backlog}"),
            format!("--etcd-data-dir={}", folder.path().join("data").display()),
            format!("--etcd-client-port={client}"),
        ];
        flags.extend(given);
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let mut replica = Self {
            folder,
            flags,
            environment: environment.iter().map(owned).collect(),
            port,
            healthz,
            metrics,
            backlog,
            child: None,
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
        self.child = Some(command.spawn().unwrap());
    }

    /// Restarts the scheduler with an additional flag, which replaces any earlier flag of the same
    /// name.
    pub(crate) fn restart_with(&mut self, flag: &str) {
        let (name, _) = flag.split_once('=').unwrap();
        self.flags.retain(|existing| !existing.starts_with(name));
        self.flags.push(flag.to_owned());
        self.restart();
    }

    /// Restarts the scheduler without a flag.
    pub(crate) fn restart_without(&mut self, flag: &str) {
        self.flags.retain(|existing| existing != flag);
        self.restart();
    }

    pub(crate) fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    /// Returns true once the process has exited.
    pub(crate) fn has_exited(&mut self) -> bool {
        self.child.as_mut().unwrap().try_wait().unwrap().is_some()
    }

    /// Sends SIGTERM to the scheduler.
    pub(crate) fn terminate(&self) {
        let id = self.child.as_ref().unwrap().id().cast_signed();
        kill_process(Pid::from_raw(id).unwrap(), Signal::TERM).unwrap();
    }

    /// Suspends the scheduler and its etcd with SIGSTOP until the returned guard is dropped.
    pub(crate) fn freeze(&self) -> Frozen {
        let id = self.child.as_ref().unwrap().id();
        let threads = fs::read_dir(format!("/proc/{id}/task")).unwrap();
        let children = threads.map(|thread| thread.unwrap().path().join("children"));
        let children: String = children
            .map(|file| fs::read_to_string(file).unwrap())
            .collect();
        let children = children.split_whitespace().map(|id| id.parse().unwrap());
        let all = iter::once(id.cast_signed()).chain(children);
        let frozen = Frozen(all.filter_map(Pid::from_raw).collect());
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

    /// Connects to the replica as soon as it listens.
    pub(crate) async fn channel(&self) -> Channel {
        let endpoint = self.endpoint();
        let until = Instant::now() + DEADLINE;
        loop {
            match endpoint.connect().await {
                Ok(channel) => return channel,
                Err(error) => assert!(Instant::now() < until, "{error}"),
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until `/healthz` responds with this HTTP status.
    pub(crate) async fn wait_for_health(&self, status: u16) {
        let expected = format!("HTTP/1.1 {status} ");
        let poll = async {
            while !self
                .health()
                .await
                .is_ok_and(|response| response.starts_with(&expected))
            {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(DEADLINE, poll)
            .await
            .expect("/healthz should return the expected status in time");
    }

    async fn health(&self) -> std::io::Result<String> {
        http(self.healthz, "GET /healthz", "").await
    }

    /// Returns the HTTP response from the replica's metrics endpoint.
    pub(crate) async fn metrics(&self) -> String {
        http(self.metrics, "GET /metrics", "").await.unwrap()
    }

    /// Returns the backlog of an app in the namespace `default`, or `None` if the replica responds
    /// with status 503.
    pub(crate) async fn backlog(&self, app_id: &str) -> Option<u64> {
        let request = format!("GET /backlog/default/{app_id}");
        let response = http(self.backlog, &request, "").await.unwrap();
        if response.starts_with("HTTP/1.1 503 ") {
            return None;
        }
        let (_, body) = response.split_once("\r\n\r\n").unwrap();
        let body: serde_json::Value = serde_json::from_str(body).expect(&response);
        Some(body["backlog"].as_u64().expect(&response))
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
pub(crate) struct Frozen(Vec<Pid>);

impl Frozen {
    fn send(&self, signal: Signal) {
        for id in &self.0 {
            kill_process(*id, signal).unwrap();
        }
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        self.send(Signal::CONT);
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Sends an HTTP/1.1 request such as `GET /healthz` to a loopback port, and returns the response.
pub(crate) async fn http(port: u16, request: &str, body: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    let length = body.len();
    let request = format!(
        "{request} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Content-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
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
