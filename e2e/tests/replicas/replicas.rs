//! Three replicas, each started again when it ends, as a kubelet would; ours, or Dapr's own.

use std::{
    net::Ipv4Addr,
    path::PathBuf,
    process::{Child, Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    io::AsyncWriteExt,
    net::TcpStream,
    time::{sleep, timeout},
};
use trilby_cluster::{Group, free_ports};

use crate::{
    FAIL_OVER, http,
    programs::{program, tool},
};

/// Whose placement.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Maker {
    Ours,
    Dapr,
}

/// Each has an address of its own, since all answer sidecars on one port, as in a cluster.
#[derive(Clone, Copy)]
struct Ports {
    host: Ipv4Addr,
    api: u16,
    peer: u16,
    health: u16,
    metrics: u16,
}

/// A replica, and how often it had been started again. A leader serves in one life only.
pub(crate) type Life = (usize, usize);

pub(crate) struct Replica {
    ports: Ports,
    running: Mutex<Running>,
    restarts: AtomicUsize,
}

struct Running {
    /// What is started when it ends; nothing while it is being replaced.
    maker: Option<Maker>,
    child: Child,
}

pub(crate) struct Replicas {
    replicas: Arc<Vec<Replica>>,
    over: Arc<AtomicBool>,
}

/// Within what a replica answers, unless it is dead or frozen.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(300);
const RESTART: Duration = Duration::from_millis(300);
/// Between two looks for a leader.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Replicas {
    pub(crate) fn start() -> Self {
        let [api] = free_ports().unwrap();
        let ports: Vec<_> = (1..=3).map(|index| Ports::free(index, api)).collect();
        let replicas = (0..3).map(|index| Replica {
            ports: ports[index],
            running: Mutex::new(Running::start(Maker::Ours, index, &ports)),
            restarts: AtomicUsize::new(0),
        });
        let all = Self {
            replicas: Arc::new(replicas.collect()),
            over: Arc::default(),
        };
        all.watch(ports);
        all
    }

    fn watch(&self, ports: Vec<Ports>) {
        let (replicas, over) = (Arc::clone(&self.replicas), Arc::clone(&self.over));
        std::thread::spawn(move || {
            while !over.load(Ordering::Acquire) {
                std::thread::sleep(RESTART);
                for (index, replica) in replicas.iter().enumerate() {
                    let mut running = replica.running.lock();
                    let ended = running.child.try_wait().unwrap().is_some();
                    if let Some(maker) = running.maker
                        && ended
                        && !over.load(Ordering::Acquire)
                    {
                        replica.restarts.fetch_add(1, Ordering::Relaxed);
                        *running = Running::start(maker, index, &ports);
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

    pub(crate) fn peer_addresses(&self) -> Vec<String> {
        self.replicas
            .iter()
            .map(|replica| replica.ports.peer_address())
            .collect()
    }

    /// Stops a replica, and starts none in its place.
    pub(crate) async fn remove(&self, replica: usize) {
        let running = &self.replicas[replica].running;
        running.lock().maker = None;
        self.signal(replica, Signal::TERM);
        let ended = async {
            while running.lock().child.try_wait().unwrap().is_none() {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(FAIL_OVER, ended).await.expect("it ends in time");
    }

    /// Starts a replica in the place of one that was removed, and waits until it is ready.
    pub(crate) async fn add(&self, replica: usize, maker: Maker) {
        self.replicas[replica].running.lock().maker = Some(maker);
        let port = self.replicas[replica].ports.health;
        let ready = async {
            while http::get(port, "/healthz").await.is_err() {
                sleep(ANSWER_TIMEOUT).await;
            }
        };
        let ready = timeout(FAIL_OVER * 3, ready).await;
        ready.unwrap_or_else(|_| panic!("replica {replica} of {maker:?} is not ready"));
    }

    /// Where sidecars go, replica by replica.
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
        let gone = self.life(replica);
        self.signal(replica, signal);
        self.led_by_another_within(FAIL_OVER, gone).await
    }

    /// Freezes a replica; returns when it goes on. Another one must lead meanwhile.
    pub(crate) async fn freeze(&self, replica: usize, time: Duration) -> Duration {
        let since = Instant::now();
        let led = self.suspend(replica).await;
        sleep(time.saturating_sub(since.elapsed())).await;
        self.signal(replica, Signal::CONT);
        led
    }

    /// Freezes a replica for good. Returns how long it took until another replica led.
    pub(crate) async fn suspend(&self, replica: usize) -> Duration {
        let frozen = self.life(replica);
        self.signal(replica, Signal::STOP);
        self.led_by_another_within(FAIL_OVER, frozen).await
    }

    fn signal(&self, replica: usize, signal: Signal) {
        let pid = Pid::from_child(&self.replicas[replica].running.lock().child);
        kill_process(pid, signal).unwrap();
    }

    /// The replica whose state endpoint shows a state.
    async fn leader(&self) -> Option<usize> {
        for (index, replica) in self.replicas.iter().enumerate() {
            let shown = http::get(replica.ports.health, "/placement/state");
            let shown = timeout(ANSWER_TIMEOUT, shown).await;
            if matches!(shown, Ok(Ok(state)) if state.trim() != "null") {
                return Some(index);
            }
        }
        None
    }

    /// Waits for a leader: one look may miss it on a busy machine.
    pub(crate) async fn led_within(&self, time: Duration) -> usize {
        self.leader_within(time, None).await
    }

    /// Waits for a leader other than the one in this life; says how long.
    async fn led_by_another_within(&self, time: Duration, gone: Life) -> Duration {
        let since = Instant::now();
        self.leader_within(time, Some(gone)).await;
        since.elapsed()
    }

    async fn leader_within(&self, time: Duration, gone: Option<Life>) -> usize {
        let led = async {
            loop {
                match self.leader().await {
                    Some(leader) if Some(self.life(leader)) != gone => return leader,
                    _ => sleep(POLL_INTERVAL).await,
                }
            }
        };
        timeout(time, led).await.expect("a leader in time")
    }

    pub(crate) fn life(&self, replica: usize) -> Life {
        (replica, self.replicas[replica].restarts())
    }
}

impl Replica {
    /// Where sidecars go.
    pub(crate) fn address(&self) -> String {
        format!("{}:{}", self.ports.host, self.ports.api)
    }

    pub(crate) fn restarts(&self) -> usize {
        self.restarts.load(Ordering::Relaxed)
    }
}

impl Drop for Replicas {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Release);
        for replica in self.replicas.iter() {
            let child = &mut replica.running.lock().child;
            let _ = child.kill();
            let _ = child.wait();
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
    fn start(maker: Maker, index: usize, ports: &[Ports]) -> Self {
        let peers = ports.iter().map(Ports::peer_address).enumerate();
        let peers: Vec<_> = peers
            .map(|(id, address)| format!("p{id}={address}"))
            .collect();
        let own = ports[index];
        let mut command = Command::new(maker.program());
        command
            .arg(format!("--id=p{index}"))
            .arg(format!("--initial-cluster={}", peers.join(",")))
            .arg(format!("--port={}", own.api))
            .arg(format!("--listen-address={}", own.host))
            .arg(format!("--healthz-port={}", own.health))
            .arg(format!("--metrics-port={}", own.metrics))
            .arg("--healthz-listen-address=127.0.0.1")
            .args(["--metadata-enabled=true", "--log-level=warn"])
            .stdout(Stdio::null());
        let (maker, child) = (Some(maker), command.spawn().unwrap());
        Self { maker, child }
    }
}

impl Maker {
    fn program(self) -> PathBuf {
        match self {
            Self::Ours => program("placement"),
            Self::Dapr => tool(Group::DaprPlacement, "dapr-placement"),
        }
    }
}

/// Sends bytes and hangs up.
pub(crate) async fn throw(address: &str, bytes: &[u8]) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let _ = stream.write_all(bytes).await;
}
