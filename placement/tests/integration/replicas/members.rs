//! Runs three placement replicas, using Trilby's or Dapr's binary. Each replica is restarted when
//! it exits, as a kubelet would do.

use std::{
    net::Ipv4Addr,
    path::PathBuf,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tempfile::NamedTempFile;
use tokio::{io::AsyncWriteExt, net::TcpStream, time::sleep};
use trilby_test_process::{CommandLine, Process, Signal, Wait, free_ports};
use trilby_test_tools::Group;

use crate::replicas::{FAILOVER_TIMEOUT, get, tool};

/// A placement implementation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Implementation {
    Trilby,
    Dapr,
}

/// The address and ports of a replica. As in a cluster, all replicas use the same API port, so each
/// replica needs its own IP address.
#[derive(Clone, Copy)]
struct Ports {
    host: Ipv4Addr,
    api: u16,
    peer: u16,
    health: u16,
    metrics: u16,
}

/// Identifies one process of a replica by the replica's index and restart count.
pub(crate) type Incarnation = (usize, usize);

pub(crate) struct Replica {
    ports: Ports,
    running: Mutex<Running>,
    restarts: AtomicUsize,
    /// The output of all processes of this replica.
    log: NamedTempFile,
}

struct Running {
    /// The implementation (Trilby or Dapr) to start when the process exits. `None` while the
    /// replica is being replaced.
    implementation: Option<Implementation>,
    process: Process,
}

pub(crate) struct Replicas {
    replicas: Arc<Vec<Replica>>,
    stopped: Arc<AtomicBool>,
}

/// Timeout for a replica's response. Only a dead or frozen replica takes longer.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(300);
const RESTART: Duration = Duration::from_millis(300);
/// Interval at which the replicas are polled to find the leader.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Replicas {
    pub(crate) fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts the replicas with additional flags.
    pub(crate) fn start_with(flags: &'static [&'static str]) -> Self {
        Self::launch(flags, 3)
    }

    /// Starts the replicas. The first process of replica 0 knows only the first `known` replicas.
    pub(crate) fn launch(flags: &'static [&'static str], known: usize) -> Self {
        let [api] = free_ports().unwrap();
        let ports: Vec<_> = (1..=3).map(|index| Ports::free(index, api)).collect();
        let replicas = (0..3).map(|index| {
            let log = NamedTempFile::new().unwrap();
            let peers = if index == 0 { &ports[..known] } else { &ports };
            let running = Running::start(Implementation::Trilby, index, peers, flags, &log);
            Replica {
                ports: ports[index],
                running: Mutex::new(running),
                restarts: AtomicUsize::new(0),
                log,
            }
        });
        let all = Self {
            replicas: Arc::new(replicas.collect()),
            stopped: Arc::default(),
        };
        all.watch(ports, flags);
        all
    }

    fn watch(&self, ports: Vec<Ports>, flags: &'static [&'static str]) {
        let replicas = Arc::clone(&self.replicas);
        let stopped = Arc::clone(&self.stopped);
        std::thread::spawn(move || {
            while !stopped.load(Ordering::Acquire) {
                std::thread::sleep(RESTART);
                for (index, replica) in replicas.iter().enumerate() {
                    let mut running = replica.running.lock();
                    let has_exited = running.process.exit_status().unwrap().is_some();
                    if let Some(implementation) = running.implementation
                        && has_exited
                        && !stopped.load(Ordering::Acquire)
                    {
                        replica.restarts.fetch_add(1, Ordering::Relaxed);
                        *running =
                            Running::start(implementation, index, &ports, flags, &replica.log);
                    }
                }
            }
        });
    }

    pub(crate) fn restarts(&self) -> usize {
        self.replicas.iter().map(Replica::restarts).sum()
    }

    pub(crate) fn replicas(&self) -> Arc<Vec<Replica>> {
        Arc::clone(&self.replicas)
    }

    /// Returns what each replica has logged.
    pub(crate) fn logs(&self) -> Vec<String> {
        let read = |replica: &Replica| std::fs::read_to_string(&replica.log).unwrap();
        self.replicas.iter().map(read).collect()
    }

    pub(crate) fn peer_addresses(&self) -> Vec<String> {
        self.replicas
            .iter()
            .map(|replica| replica.ports.peer_address())
            .collect()
    }

    /// Stops a replica and does not restart it.
    pub(crate) async fn remove(&self, replica: usize) {
        let running = &self.replicas[replica].running;
        running.lock().implementation = None;
        self.signal(replica, Signal::TERM);
        let wait = Wait::new("the replica exits", FAILOVER_TIMEOUT).every(POLL_INTERVAL);
        wait.poll(async || running.lock().process.exit_status())
            .await
            .unwrap();
    }

    /// Starts a replica in place of a removed one, and waits until it is ready.
    pub(crate) async fn add(&self, replica: usize, implementation: Implementation) {
        // The first use builds Dapr's program, which must not count toward the timeout.
        implementation.program();
        self.replicas[replica].running.lock().implementation = Some(implementation);
        self.wait_until_ready(replica).await;
    }

    /// Waits until a replica leads or follows a leader.
    pub(crate) async fn wait_until_ready(&self, replica: usize) {
        let port = self.replicas[replica].ports.health;
        let condition = format!("replica {replica} is ready");
        let time = FAILOVER_TIMEOUT * 3;
        let is_ready = async || get(port, "/healthz", time).await.is_ok();
        Wait::new(&condition, time)
            .every(RESPONSE_TIMEOUT)
            .holds(is_ready)
            .await
            .unwrap();
    }

    /// Returns each replica's address for sidecar connections.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.replicas.iter().map(Replica::address).collect()
    }

    pub(crate) async fn kill(&self, replica: usize) -> Duration {
        self.end(replica, Signal::KILL).await
    }

    pub(crate) async fn stop(&self, replica: usize) -> Duration {
        self.end(replica, Signal::TERM).await
    }

    async fn end(&self, replica: usize, signal: Signal) -> Duration {
        let gone = self.incarnation(replica);
        self.signal(replica, signal);
        self.wait_for_new_leader(FAILOVER_TIMEOUT, gone).await
    }

    /// Freezes a replica for `time` and then resumes it. Returns how long the test had to wait for
    /// another replica to be the leader.
    pub(crate) async fn freeze(&self, replica: usize, time: Duration) -> Duration {
        let since = Instant::now();
        let failover_time = self.suspend(replica).await;
        sleep(time.saturating_sub(since.elapsed())).await;
        self.signal(replica, Signal::CONT);
        failover_time
    }

    /// Freezes a replica without resuming it. Returns how long the test had to wait for another
    /// replica to be the leader.
    pub(crate) async fn suspend(&self, replica: usize) -> Duration {
        let frozen = self.incarnation(replica);
        self.signal(replica, Signal::STOP);
        self.wait_for_new_leader(FAILOVER_TIMEOUT, frozen).await
    }

    fn signal(&self, replica: usize, signal: Signal) {
        let running = self.replicas[replica].running.lock();
        running.process.signal(signal).unwrap();
    }

    /// Returns the index of the leader. This method queries each replica's state endpoint, which
    /// returns data only on the leader.
    async fn leader(&self) -> Option<usize> {
        for (index, replica) in self.replicas.iter().enumerate() {
            let shown = get(replica.ports.health, "/placement/state", RESPONSE_TIMEOUT).await;
            if shown.is_ok_and(|state| state.trim() != "null") {
                return Some(index);
            }
        }
        None
    }

    /// Polls until there is a leader, and returns the leader's index. A single poll is not enough,
    /// because it can miss the leader on a busy host.
    pub(crate) async fn wait_for_leader(&self, time: Duration) -> usize {
        self.leader_within(time, None).await
    }

    /// Waits for a leader, and returns the elapsed time. The replica process `gone` does not count
    /// as a leader.
    async fn wait_for_new_leader(&self, time: Duration, gone: Incarnation) -> Duration {
        let since = Instant::now();
        self.leader_within(time, Some(gone)).await;
        since.elapsed()
    }

    async fn leader_within(&self, time: Duration, gone: Option<Incarnation>) -> usize {
        let elected = async || {
            let leader = self.leader().await?;
            (Some(self.incarnation(leader)) != gone).then_some(leader)
        };
        let wait = Wait::new("a leader is elected", time).every(POLL_INTERVAL);
        wait.find(elected).await.unwrap()
    }

    pub(crate) fn incarnation(&self, replica: usize) -> Incarnation {
        (replica, self.replicas[replica].restarts())
    }
}

impl Replica {
    /// Returns the address that sidecars connect to.
    pub(crate) fn address(&self) -> String {
        format!("{}:{}", self.ports.host, self.ports.api)
    }

    pub(crate) fn restarts(&self) -> usize {
        self.restarts.load(Ordering::Relaxed)
    }
}

impl Drop for Replicas {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Release);
        for replica in self.replicas.iter() {
            replica.running.lock().process.kill().unwrap();
        }
        if std::thread::panicking() {
            for (index, log) in self.logs().iter().enumerate() {
                println!("log of replica {index}:\n{log}");
            }
        }
    }
}

impl Ports {
    fn free(index: u8, api: u16) -> Self {
        let [peer, health, metrics] = free_ports().unwrap();
        Self {
            host: Ipv4Addr::new(127, 0, 0, index),
            api,
            peer,
            health,
            metrics,
        }
    }

    fn peer_address(&self) -> String {
        format!("{}:{}", self.host, self.peer)
    }
}

impl Running {
    fn start(
        implementation: Implementation,
        index: usize,
        ports: &[Ports],
        flags: &[&str],
        log: &NamedTempFile,
    ) -> Self {
        let peers = ports.iter().map(Ports::peer_address).enumerate();
        let peers = peers.map(|(id, address)| (format!("p{id}"), address));
        let own = ports[index];
        let line = CommandLine::placement(&format!("p{index}"), peers)
            .listen(own.host, own.api)
            .monitoring_ports(own.health, own.metrics)
            .flag("healthz-listen-address", "127.0.0.1")
            .flag("metadata-enabled", true)
            .with(flags);
        let log = log.as_file().try_clone().unwrap();
        let mut command = Command::new(implementation.program());
        Self {
            implementation: Some(implementation),
            process: Process::spawn(command.args(line).stdout(log)).unwrap(),
        }
    }
}

impl Implementation {
    fn program(self) -> PathBuf {
        match self {
            Self::Trilby => trilby_test_process::program("placement"),
            Self::Dapr => tool(Group::DaprServices, "unoptimized/placement"),
        }
    }
}

/// Connects to `address`, sends the bytes and closes the connection.
pub(crate) async fn send_and_close(address: &str, bytes: &[u8]) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let _ = stream.write_all(bytes).await;
}
