//! Takes, renews and releases the lease, and tells the dispatcher and the sidecars who the leader is.

use std::time::Duration;

use jiff::Timestamp;
use tokio::time::{Instant, sleep};
use trilby_runtime::now;
use trilby_scheduler_core::{
    LeaderEvent,
    clock::{Comparison, agrees},
    election::{Candidate, Decision, EXPIRY, Lease, RENEW_INTERVAL, Standing, TERM},
};

use super::{
    connection::{Connection, only},
    database::Database,
    events,
    fault::{Cause, Fault},
    lease::{self, Fence, Record},
    lookout::Lookout,
    peers::Peers,
    pool::Pool,
    reads::{Reads, Step},
    role::{Role, Roles},
};
use crate::store::{environment::Member, interface::Subscribers};

/// Interval at which a standby reads the lease. It bounds the pause of a graceful handover.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a leader that has released the lease waits for a successor.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval at which that leader reads the lease.
const HANDOVER_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum number of connections for slow reads of the horizon.
const SCAN_CONNECTIONS: usize = 4;

/// This replica's part in the election.
pub(super) struct Leadership<'l> {
    member: &'l Member,
    subscribers: &'l Subscribers,
    roles: &'l Roles,
    database: &'l Database,
    peers: &'l Peers,
    lookout: &'l Lookout,
    candidate: Candidate,
    term: Option<Term>,
    /// True if this replica has changed a job since its last renewal.
    has_written: bool,
    /// The time since which the server has rejected every statement about the lease.
    rejected_since: Option<Instant>,
}

/// The state of a leader.
struct Term {
    started: Instant,
    /// The result of the last renewal.
    record: Record,
    reads: Reads,
}

// === impl Leadership ===

impl<'l> Leadership<'l> {
    pub(super) fn new(
        member: &'l Member,
        subscribers: &'l Subscribers,
        roles: &'l Roles,
        database: &'l Database,
        peers: &'l Peers,
        lookout: &'l Lookout,
    ) -> Self {
        Self {
            candidate: Candidate::new(peers.token(), member.address.clone()),
            member,
            subscribers,
            roles,
            database,
            peers,
            lookout,
            term: None,
            has_written: false,
            rejected_since: None,
        }
    }

    pub(super) fn is_leader(&self) -> bool {
        self.term.is_some()
    }

    pub(super) fn fence(&self) -> Fence {
        Fence {
            renewals: self.term.as_ref().map(|term| term.record.lease.renewals),
            token: self.peers.token(),
        }
    }

    /// Makes the next renewal raise the watermark.
    pub(super) fn record_write(&mut self) {
        self.has_written = true;
    }

    /// Returns true if the lease does not show that jobs are being written. A copy from any time
    /// since the last recorded write would then pass for complete until the next renewal.
    pub(super) fn must_renew(&self) -> bool {
        let lease = self.term.as_ref().map(|term| &term.record.lease);
        self.has_written && lease.is_some_and(|lease| lease.last_write < lease.renewals)
    }

    /// Waits for the next step of a read that the dispatcher has requested. Returns `None` on a
    /// standby. This method is cancel safe.
    pub(super) async fn next_read(&mut self) -> Option<Step> {
        self.term.as_mut()?.reads.next().await
    }

    pub(super) async fn read(&mut self, connection: &Connection, step: Step) -> Result<(), Fault> {
        match &mut self.term {
            Some(term) => term.reads.take(connection, step).await,
            None => Ok(()),
        }
    }

    /// Renews, takes or follows the lease. Returns the time until the next call.
    pub(super) async fn check(&mut self, connection: &Connection) -> Result<Duration, Fault> {
        if !self.member.health.is_live() {
            // A stalled replica lets its lease expire, because it would not fire the jobs.
            self.step_down();
            return Ok(POLL_INTERVAL);
        }
        let result = if self.is_leader() {
            self.lead(connection).await
        } else {
            self.campaign(connection).await
        };
        match result {
            Ok(()) => self.rejected_since = None,
            Err(fault) => {
                return self
                    .tolerate(connection, fault)
                    .await
                    .map(|()| POLL_INTERVAL);
            }
        }
        Ok(if self.is_leader() {
            RENEW_INTERVAL
        } else {
            // Two candidates that have made each other wait must not meet again.
            POLL_INTERVAL.mul_f64(rand::random_range(0.75..1.25))
        })
    }

    /// Records a fault that has ended the connection.
    pub(super) fn disconnect(&mut self, fault: &Fault) {
        self.resign();
        // The lease in another copy than the leader's stays expired.
        if fault.cause != Cause::OtherCopy {
            self.candidate.reconnected();
        }
        self.fail(fault);
    }

    /// Releases the lease, and directs the sidecars to the next leader if there is one.
    pub(super) async fn hand_over(&mut self, connection: &Connection) -> Result<(), Fault> {
        if !self.is_leader() {
            return Ok(());
        }
        self.release(connection).await?;
        let deadline = Instant::now() + HANDOVER_TIMEOUT;
        while self.peers.has_responsive() && Instant::now() < deadline {
            if let Some(address) = lease::read(connection).await?.lease.address {
                self.subscribers.advertise(&address);
                break;
            }
            sleep(HANDOVER_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Stops advertising this replica, which is about to exit.
    pub(super) fn withdraw(&self) {
        let is_own = |hosts: &mut Vec<String>| hosts.contains(&self.member.address);
        let hosts = &self.subscribers.hosts;
        hosts.send_if_modified(|hosts| hosts.take_if(is_own).is_some());
    }

    /// Lets a rejected statement be repeated, until the lease has been unusable for a whole term.
    async fn tolerate(&mut self, connection: &Connection, fault: Fault) -> Result<(), Fault> {
        if !fault.is_rejection() {
            return Err(fault);
        }
        self.roles.reject(&fault);
        if fault.cause == Cause::Locked {
            lease::terminate_abandoned(connection).await?;
        }
        if self
            .rejected_since
            .get_or_insert_with(Instant::now)
            .elapsed()
            >= TERM
        {
            return Err(fault);
        }
        Ok(())
    }

    async fn campaign(&mut self, connection: &Connection) -> Result<(), Fault> {
        let lease = self.database.read_lease(connection).await?;
        if let Some(holder) = &lease.address {
            self.peers.learn(holder);
        }
        let lost = self.lookout.take_lost();
        if lost.is_some() && lost == lease.address {
            self.candidate.suspect(&lease);
        }
        match self.candidate.decide(self.peers.now(), &lease) {
            Decision::Acquire => return self.acquire(connection, &lease).await,
            Decision::Follow(leader) => {
                self.stand_by(leader);
                if self.peers.can_replace(leader) {
                    lease::dispute(connection, &lease).await?;
                }
            }
            Decision::StandIn => self.stand_by(&self.member.address),
            Decision::Wait => {}
            Decision::Conflict => {
                self.fail(&Fault::new(Cause::SharedDatabase, &self.member.address));
            }
        }
        Ok(())
    }

    /// Takes a lease that is free in this database, unless a replica leads in another one.
    ///
    /// Each candidate announces itself before it looks for others, so that two cannot miss each
    /// other. The stored watermark introduces replicas that have never shared a database.
    async fn acquire(&mut self, connection: &Connection, seen: &Lease) -> Result<(), Fault> {
        self.check_clock(connection).await?;
        let _candidacy = self.peers.stand();
        if !self.peers.synchronize(true).await {
            return Ok(());
        }
        let rival = self.peers.find_rival().await;
        // The other replicas may have raised the watermark, or have taken the lease.
        let is_unchanged = self.database.read_lease(connection).await? == *seen;
        match rival {
            Some(Standing::Leader) if is_unchanged => Err(self.other_copy()),
            None if is_unchanged => self.begin_term(connection, seen).await,
            _ => Ok(()),
        }
    }

    /// Fails unless the database, another replica or the API server has this replica's time.
    async fn check_clock(&self, connection: &Connection) -> Result<(), Fault> {
        let statement = "SELECT extract(epoch FROM clock_timestamp())::int8";
        let seconds = only(connection.query(statement, &[]).await?)?.try_get(0)?;
        let offset = now().duration_since(Timestamp::from_second(seconds).unwrap_or_default());
        let others = self.peers.addresses().into_iter().collect();
        if agrees(offset) || self.member.witnesses.compare(&others).await == Comparison::Confirmed {
            return Ok(());
        }
        let detail = format!("by {} s", offset.as_secs());
        Err(Fault::new(Cause::Clock, detail))
    }

    async fn begin_term(&mut self, connection: &Connection, seen: &Lease) -> Result<(), Fault> {
        let lost_writes = self.database.lost_writes(seen);
        let known = self.database.watermark();
        let fence = Fence {
            renewals: Some(seen.renewals),
            ..self.fence()
        };
        let address = &self.member.address;
        let sent = Instant::now();
        let acquired = lease::acquire(connection, fence, address, self.database.floor());
        let Some(record) = acquired.await? else {
            return Ok(());
        };
        self.database.observe(&known, &record.lease)?;
        if let Some(explanation) = lost_writes {
            events::database_lost_writes(&self.member.pod_events, &explanation);
        }
        let epoch = record.lease.epoch;
        let scans = Pool::new(self.database, self.roles, SCAN_CONNECTIONS);
        self.term = Some(Term {
            started: sent,
            record,
            reads: Reads::start(self.subscribers.dispatcher.source(), epoch, scans),
        });
        self.candidate.elected();
        self.extend(sent);
        self.subscribers.advertise(address);
        self.roles.elected(epoch);
        Ok(())
    }

    async fn lead(&mut self, connection: &Connection) -> Result<(), Fault> {
        let sent = Instant::now();
        let renewed = self
            .renew(connection, self.fence(), Some(&self.member.address))
            .await?;
        let (Some(record), Some(term)) = (renewed, &mut self.term) else {
            tracing::warn!("the lease has changed; this replica is no longer the leader");
            self.step_down();
            return Ok(());
        };
        let previous = std::mem::replace(&mut term.record, record);
        // Sidecars need some time to find a new leader.
        let is_disputed = term.record.is_disputed && term.started.elapsed() >= EXPIRY;
        let dispatcher = &self.subscribers.dispatcher;
        if previous.restore_changes != term.record.restore_changes {
            self.has_written = true;
            dispatcher.send_now(LeaderEvent::RestoreChanged);
        }
        if self.peers.leader().is_some() {
            return Err(self.other_copy());
        }
        self.extend(sent);
        if is_disputed && dispatcher.consumers().await.is_empty() {
            events::leader_unreachable(&self.member.pod_events);
            self.candidate.yielded(self.peers.now());
            self.release(connection).await?;
        }
        Ok(())
    }

    async fn release(&mut self, connection: &Connection) -> Result<(), Fault> {
        let fence = self.fence();
        self.step_down();
        self.renew(connection, fence, None).await.map(drop)
    }

    async fn renew(
        &mut self,
        connection: &Connection,
        fence: Fence,
        address: Option<&str>,
    ) -> Result<Option<Record>, Fault> {
        let known = self.database.watermark();
        let renewed = lease::renew(connection, fence, address, self.has_written).await?;
        if let Some(record) = &renewed {
            self.has_written = false;
            self.database.observe(&known, &record.lease)?;
        }
        Ok(renewed)
    }

    /// Lets jobs fire for one term after the statement that was `sent` at this time.
    fn extend(&self, sent: Instant) {
        let end = sent + TERM;
        self.peers.lead_until(Some(end));
        let remaining = end.saturating_duration_since(Instant::now());
        self.subscribers.dispatcher.leased(now() + remaining);
    }

    /// Stops firing jobs. The next term has a new fence, so that no late write of this one applies.
    fn resign(&mut self) {
        if self.term.take().is_some() {
            let dispatcher = &self.subscribers.dispatcher;
            dispatcher.leased(now());
            dispatcher.send_now(LeaderEvent::Resigned);
            self.peers.lead_until(None);
        }
    }

    /// Waits as a standby, and directs sidecars to `address`.
    fn stand_by(&self, address: &str) {
        self.subscribers.advertise(address);
        self.roles.set(Role::Standby);
    }

    fn step_down(&mut self) {
        self.resign();
        self.roles.set(Role::Standby);
    }

    fn other_copy(&self) -> Fault {
        let leader = self.peers.leader().unwrap_or_default();
        Fault::new(Cause::OtherCopy, format!("{leader} leads"))
    }

    /// Reports a fault. Without a known leader, the replica advertises itself. Sidecars then start,
    /// and their calls fail with the cause instead of waiting.
    fn fail(&self, fault: &Fault) {
        self.roles.fail(fault);
        if self.subscribers.hosts.borrow().is_none() {
            self.subscribers.advertise(&self.member.address);
        }
    }
}
