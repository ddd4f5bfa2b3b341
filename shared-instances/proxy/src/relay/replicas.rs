//! Finds the replica that the relay calls, and replaces it when it fails (`docs/adr/0028`).

use std::{
    future::{pending, ready},
    io,
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use futures::{
    StreamExt, TryStreamExt,
    stream::{BoxStream, FuturesUnordered},
};
use http::{Method, Response, Version};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::HttpInfo;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until, timeout, timeout_at},
};
use tokio_util::{
    codec::{FramedRead, LinesCodec},
    io::StreamReader,
};
use trilby_proxy_core::{
    failover::{Candidate, Health, Search},
    heartbeat::{self, Heartbeat},
};
use trilby_runtime::chain;

use super::{
    host::Host,
    replica::{Replica, Surroundings},
};
use crate::{
    body::ReplayBody,
    random,
    upstream::{Losses, Pool, SendError, own_request},
};

/// How long a call waits for a replica that takes it. The first pod of an app starts
/// before its instance does.
pub(super) const INSTANCE_WAIT: Duration = Duration::from_secs(30);
/// Timeout for a replica's first heartbeat.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum length of a heartbeat, in bytes.
const MAX_LINE_BYTES: usize = 1 << 10;

/// The replicas of the relay's instance.
#[derive(Debug)]
pub(super) struct Replicas {
    service: Host,
    port: u16,
    pool: Pool,
    /// The current replica, while it takes calls.
    usable: watch::Sender<Option<Arc<Replica>>>,
    surroundings: Surroundings,
}

impl Replicas {
    pub(super) fn new(service: &str, port: u16, pool: Pool, losses: Losses) -> Self {
        Self {
            service: Host::new(service),
            port,
            pool,
            usable: watch::Sender::default(),
            surroundings: Surroundings {
                losses,
                ..Surroundings::default()
            },
        }
    }

    /// Returns `host:port` of the instance's Service.
    pub(super) fn service(&self) -> String {
        self.service.authority(self.port)
    }

    /// Returns the replica for new calls, or `None` if there is none until `deadline`.
    pub(super) async fn current(&self, deadline: Instant) -> Option<Arc<Replica>> {
        let mut usable = self.usable.subscribe();
        // A replica's streams end before this value changes, and must not reopen on that replica.
        let found = usable.wait_for(|usable| usable.as_ref().is_some_and(|one| !one.is_left()));
        timeout_at(deadline, found).await.ok()?.ok()?.clone()
    }

    /// Keeps a replica current. Never returns.
    pub(super) async fn follow(&self) {
        let mut current = None;
        loop {
            current = self.search(current).await;
        }
    }

    /// Returns the next current replica. That is `current` if its health changes first.
    async fn search(&self, current: Option<Arc<Replica>>) -> Option<Arc<Replica>> {
        let health = current.as_deref().map_or(Health::Gone, Replica::health);
        let address = current.as_ref().map(|replica| replica.address);
        self.publish(current.clone(), health);
        let changed = async || match &current {
            Some(replica) => replica.changes_from(health).await,
            None => pending().await,
        };
        let mut search = Search::new(health);
        let mut attempts = FuturesUnordered::new();
        let mut next_attempt = Instant::now() + search.delay(random::number());
        loop {
            tokio::select! {
                () = changed() => return current,
                () = sleep_until(next_attempt) => {
                    let candidate = search.attempt(&self.surroundings.peers.lock());
                    attempts.push(timeout(ATTEMPT_TIMEOUT, self.attempt(candidate)));
                    next_attempt = Instant::now() + search.delay(random::number());
                }
                Some(attempt) = attempts.next() => {
                    if let Ok(Some(found)) = attempt
                        && found.health().replaces(health, Some(found.address) == address)
                    {
                        return Some(found);
                    }
                }
            }
        }
    }

    fn publish(&self, current: Option<Arc<Replica>>, health: Health) {
        let address = current.as_ref().map(|replica| replica.address);
        match address {
            Some(replica) if health == Health::Up => tracing::debug!(%replica, "using a replica"),
            Some(replica) => tracing::info!(%replica, ?health, "looking for another replica"),
            None => {}
        }
        self.usable
            .send_replace(current.filter(|_| health.takes_calls()));
        let up = address.filter(|_| health == Health::Up);
        self.surroundings.up.send_replace(up);
    }

    /// Requests the heartbeats of a candidate on a new connection, and waits for the first.
    async fn attempt(&self, candidate: Candidate) -> Option<Arc<Replica>> {
        let pool = self.pool.with_own_http2();
        let mut request = own_request(Method::GET, heartbeat::PATH);
        request.version = Version::HTTP_2;
        let body = ReplayBody::empty();
        let sent = match candidate {
            Candidate::Service => self.service.send(&pool, self.port, &request, &body).await,
            Candidate::Peer(ip) => pool.send((ip, self.port).into(), request, body).await,
        };
        let log =
            |error: &SendError| tracing::debug!(error = chain(error), "failed to reach a replica");
        let response = sent.inspect_err(log).ok()?;
        let reached = response.extensions().get::<HttpInfo>()?.remote_addr();
        let pod = pod_address(&response, self.port).filter(|pod| *pod != reached);
        let mut heartbeats = self.heartbeats(response.into_body());
        let health = Health::from(heartbeats.next().await?.status);
        let address = match pod {
            _ if !health.takes_calls() => return None,
            // A service mesh can allow only the address of the Service.
            Some(pod) if pool.listens(pod).await => pod,
            _ => reached,
        };
        let surroundings = self.surroundings.clone();
        Some(Replica::follow(address, health, heartbeats, surroundings))
    }

    /// Reads heartbeats until the first error, and remembers the replicas that they name.
    fn heartbeats(&self, body: Incoming) -> BoxStream<'static, Heartbeat> {
        let bytes = StreamReader::new(body.into_data_stream().map_err(io::Error::other));
        let codec = LinesCodec::new_with_max_length(MAX_LINE_BYTES);
        let lines = FramedRead::with_capacity(bytes, codec, MAX_LINE_BYTES);
        let peers = self.surroundings.peers.clone();
        let heartbeats = lines.scan((), |(), line| {
            ready(line.ok().and_then(|line| line.parse::<Heartbeat>().ok()))
        });
        let remember = move |heartbeat: &Heartbeat| peers.lock().clone_from(&heartbeat.peers);
        heartbeats.inspect(remember).boxed()
    }
}

fn pod_address(response: &Response<Incoming>, port: u16) -> Option<SocketAddr> {
    let ip = response.headers().get(heartbeat::ADDRESS)?.to_str().ok()?;
    Some(SocketAddr::new(ip.parse().ok()?, port))
}
