//! Probes the other replicas, and answers their probes. See [`election::Peers`] for the reasons.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use prost::Message;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, timeout},
};
use tonic::{Request, Response, Status};
use trilby_proto::replicas::v1::{
    ProbeRequest, ProbeResponse, election_client::ElectionClient, election_server::Election,
};
use trilby_scheduler_core::election::{self, Standing, Watermark};

use super::{database::Database, role::Roles};
use crate::security::{Security, connect_to_replica};

/// Interval at which each known replica is probed. Each probe opens a connection, as a sidecar would.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// Timeout for a probe. An unreachable replica delays a takeover by this time.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Minimum interval between two writes of the watermark while the database is available.
const SAVE_INTERVAL: Duration = Duration::from_secs(30);
/// Minimum time for which an isolated replica serves a sidecar, so that the sidecar can start.
const MIN_STREAM_TIME: Duration = Duration::from_secs(3);

/// This replica's view of the other replicas. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Peers(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    address: String,
    /// A random number that identifies this process.
    token: i64,
    /// Not set if mTLS is disabled. Every client can then change the jobs of every app anyway.
    security: Option<Security>,
    database: Database,
    roles: Roles,
    started: Instant,
    known: Mutex<election::Peers>,
    learned: Notify,
    is_candidate: AtomicBool,
    /// The end of this replica's term.
    leads_until: Mutex<Option<Instant>>,
    /// True if this replica cannot tell who the leader is. Each sidecar that follows the hosts holds
    /// one receiver.
    is_isolated: watch::Sender<bool>,
}

/// Makes a replica report that it is about to take the lease, until this value is dropped.
pub(super) struct Candidacy<'p>(&'p Peers);

// === impl Peers ===

impl Peers {
    pub(super) fn new(
        address: String,
        security: Option<Security>,
        database: Database,
        roles: Roles,
    ) -> Self {
        Self(Arc::new(Shared {
            address,
            token: rand::random(),
            security,
            database,
            roles,
            started: Instant::now(),
            known: Mutex::default(),
            learned: Notify::new(),
            is_candidate: AtomicBool::default(),
            leads_until: Mutex::default(),
            is_isolated: watch::Sender::default(),
        }))
    }

    /// Returns the addresses of the other replicas that this replica knows.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.0.known.lock().addresses()
    }

    pub(super) fn token(&self) -> i64 {
        self.0.token
    }

    /// Returns the time on the clock of the election.
    pub(super) fn now(&self) -> Duration {
        self.0.started.elapsed()
    }

    pub(super) fn learn(&self, address: &str) {
        if address != self.0.address && self.0.known.lock().learn(self.now(), address) {
            tracing::debug!(address, "found another replica");
            self.0.learned.notify_one();
        }
    }

    /// Returns the address of another replica that has reported that it is the leader.
    pub(super) fn leader(&self) -> Option<String> {
        self.0.known.lock().leader().map(str::to_owned)
    }

    /// Returns true if another replica has responded to its last probe.
    pub(super) fn has_responsive(&self) -> bool {
        !self.0.known.lock().responsive().is_empty()
    }

    /// Returns true if sidecars reach this replica, but this replica cannot reach `leader`.
    pub(super) fn can_replace(&self, leader: &str) -> bool {
        self.0.is_isolated.receiver_count() > 0 && self.0.known.lock().is_silent(self.now(), leader)
    }

    pub(super) fn stand(&self) -> Candidacy<'_> {
        self.0.is_candidate.store(true, Ordering::SeqCst);
        Candidacy(self)
    }

    pub(super) fn lead_until(&self, end: Option<Instant>) {
        *self.0.leads_until.lock() = end;
    }

    pub(super) fn is_leading(&self) -> bool {
        self.0
            .leads_until
            .lock()
            .is_some_and(|end| Instant::now() < end)
    }

    /// Probes all known replicas. Returns as soon as one holds the lease or is about to take it.
    pub(super) async fn find_rival(&self) -> Option<Standing> {
        let mut probes = self.probe_all();
        while let Some(standing) = probes.next().await {
            if standing.is_some_and(|standing| standing != Standing::Follower) {
                return standing;
            }
        }
        None
    }

    /// Waits until this replica has no database and cannot ask all other replicas who leads.
    pub(super) async fn isolation(&self) {
        let mut is_isolated = self.0.is_isolated.subscribe();
        sleep(MIN_STREAM_TIME).await;
        // The channel cannot close, because `self` has the sender.
        let _ = is_isolated.wait_for(|is_isolated| *is_isolated).await;
    }

    /// Merges the watermark with the stored one, and gets to know the stored leader. If `leads` is
    /// true, stores this replica as the leader. Returns false if another replica has interfered.
    pub(super) async fn synchronize(&self, leads: bool) -> bool {
        let leader = leads.then_some(&*self.0.address);
        let Some(synchronized) = self.0.database.synchronize(leader).await else {
            return true;
        };
        if let Some(address) = &synchronized.previous_leader {
            self.learn(address);
        }
        !synchronized.has_conflicted
    }

    /// Keeps the stored watermark up to date. An idle replica sends no requests to the storage.
    pub(super) async fn save_watermarks(&self) -> ! {
        let mut next_save = Instant::now();
        let mut was_available = true;
        loop {
            sleep(PROBE_INTERVAL).await;
            // An operator may react to a fault by restarting all replicas.
            let is_available = self.0.roles.current().cause().is_none();
            let has_failed = std::mem::replace(&mut was_available, is_available) && !is_available;
            if has_failed || (next_save <= Instant::now() && self.0.database.is_unsaved().await) {
                self.synchronize(self.is_leading()).await;
                next_save = Instant::now() + SAVE_INTERVAL;
            }
        }
    }

    /// Keeps probing. While this replica has no database, passes the leader to `advertise`.
    pub(super) async fn run(&self, advertise: impl Fn(&str)) -> ! {
        loop {
            self.probe_all().count().await;
            self.decide(&advertise);
            let _ = timeout(PROBE_INTERVAL, self.0.learned.notified()).await;
        }
    }

    fn decide(&self, advertise: impl Fn(&str)) {
        let mut known = self.0.known.lock();
        let mut is_isolated = false;
        if self.0.roles.current().cause().is_none() {
            known.forget_silent(self.now());
        } else if let Some(leader) = known.leader() {
            advertise(leader);
        } else {
            // A replica that has never read the lease may not know the other replicas.
            is_isolated = !self.0.database.was_used() || known.may_hide_a_leader(self.now());
        }
        let update = |value: &mut bool| std::mem::replace(value, is_isolated) != is_isolated;
        self.0.is_isolated.send_if_modified(update);
    }

    fn probe_all(&self) -> FuturesUnordered<impl Future<Output = Option<Standing>>> {
        let addresses = self.addresses();
        addresses
            .into_iter()
            .map(|address| self.probe_one(address))
            .collect()
    }

    async fn probe_one(&self, address: String) -> Option<Standing> {
        let sent = self.now();
        let response = timeout(PROBE_TIMEOUT, self.call(&address)).await;
        let response = response.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response")));
        let response = response.inspect_err(|status| {
            tracing::debug!(address, %status, "failed to probe a replica");
        });
        let standing = response.ok().and_then(|response| self.accept(&response));
        self.0.known.lock().record(sent, &address, standing);
        standing
    }

    async fn call(&self, address: &str) -> Result<ProbeResponse, Status> {
        let channel = connect_to_replica(address, self.0.security.as_ref()).await?;
        let address = self.0.address.clone();
        let response = ElectionClient::new(channel)
            .probe(ProbeRequest { address })
            .await?;
        Ok(response.into_inner())
    }

    /// Takes over what a replica knows. Returns `None` if an outdated address has led to this
    /// process or to another installation.
    fn accept(&self, response: &ProbeResponse) -> Option<Standing> {
        let watermark = Watermark::decode(&*response.watermark)
            .inspect_err(
                |error| tracing::debug!(%error, "failed to decode the watermark of a replica"),
            )
            .ok()?;
        if response.token == self.0.token || watermark.is_unrelated_to(&self.0.database.watermark())
        {
            return None;
        }
        self.0.database.raise(watermark);
        for address in &response.peers {
            self.learn(address);
        }
        Some(if response.is_leader {
            Standing::Leader
        } else if response.is_candidate {
            Standing::Candidate
        } else {
            Standing::Follower
        })
    }
}

#[tonic::async_trait]
impl Election for Peers {
    async fn probe(
        &self,
        request: Request<ProbeRequest>,
    ) -> Result<Response<ProbeResponse>, Status> {
        if let Some(security) = &self.0.security {
            security.authorize_replica(&request)?;
        }
        self.learn(&request.get_ref().address);
        // A candidate begins its term before it stops being a candidate.
        let is_candidate = self.0.is_candidate.load(Ordering::SeqCst);
        Ok(Response::new(ProbeResponse {
            token: self.0.token,
            is_leader: self.is_leading(),
            is_candidate,
            watermark: self.0.database.watermark().encode_to_vec(),
            peers: self.0.known.lock().responsive(),
        }))
    }
}

impl Drop for Candidacy<'_> {
    fn drop(&mut self) {
        self.0.0.is_candidate.store(false, Ordering::SeqCst);
    }
}
