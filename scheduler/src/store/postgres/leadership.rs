//! Takes, renews and releases the lease, and tells the dispatcher and the sidecars who the leader is.

use std::time::Duration;

use tokio::{
    sync::mpsc::UnboundedReceiver,
    time::{Instant, sleep},
};
use tokio_postgres::types::Type;
use trilby_runtime::now;
use trilby_scheduler_core::{
    Event,
    election::{Candidate, Decision, Lease, RENEW_INTERVAL, TERM},
    horizon::Read,
};

use super::{
    connection::Connection,
    fault::{Cause, Fault},
    lookout::Lookout,
    role::{Role, Roles},
};
use crate::{
    events,
    store::{Member, Subscribers},
};

/// Interval at which a standby reads the lease. It bounds the pause of a graceful handover.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a leader that has released the lease waits for a successor.
const HANDOVER_TIMEOUT: Duration = Duration::from_millis(750);
/// Interval at which that leader reads the lease.
const HANDOVER_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Proves to the database that a write comes from the current leader.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fence {
    /// The epoch in which this process took the lease, or `None` on a standby.
    pub(super) epoch: Option<i64>,
    /// Identifies this process, because a restore of the database can repeat an epoch.
    pub(super) token: i64,
}

/// This replica's part in the election.
pub(super) struct Leadership<'l> {
    member: Member,
    subscribers: Subscribers,
    roles: Roles,
    lookout: &'l Lookout,
    candidate: Candidate,
    token: i64,
    started: Instant,
    term: Option<Term>,
}

/// The state of a leader.
struct Term {
    epoch: i64,
    reads: UnboundedReceiver<Read>,
    /// The number of changes to the unfinished restore at the last renewal.
    restore_changes: Option<i64>,
}

// === impl Leadership ===

impl<'l> Leadership<'l> {
    pub(super) fn new(
        member: Member,
        subscribers: Subscribers,
        roles: Roles,
        lookout: &'l Lookout,
    ) -> Self {
        let token = rand::random();
        Self {
            candidate: Candidate::new(token, member.address.clone()),
            member,
            subscribers,
            roles,
            lookout,
            token,
            started: Instant::now(),
            term: None,
        }
    }

    pub(super) fn fence(&self) -> Fence {
        Fence {
            epoch: self.term.as_ref().map(|term| term.epoch),
            token: self.token,
        }
    }

    /// Waits for the next read that the dispatcher requests. Returns `None` on a standby. This
    /// method is cancel safe.
    pub(super) async fn next_read(&mut self) -> Option<Read> {
        self.term.as_mut()?.reads.recv().await
    }

    /// Renews, takes or follows the lease. Returns the time until the next call.
    pub(super) async fn check(&mut self, connection: &Connection) -> Result<Duration, Fault> {
        if !self.member.health.is_live() {
            // A stalled replica lets its lease expire, because it would not fire the jobs.
            self.resign();
            self.roles.set(Role::Standby);
            return Ok(POLL_INTERVAL);
        }
        if self.term.is_none() {
            self.campaign(connection).await?;
        }
        if self.renew(connection).await? {
            return Ok(RENEW_INTERVAL);
        }
        self.resign();
        Ok(POLL_INTERVAL)
    }

    /// Stops firing jobs. The next term has a new epoch, so that no late write of this one applies.
    pub(super) fn resign(&mut self) {
        if self.term.take().is_some() {
            let dispatcher = &self.subscribers.dispatcher;
            dispatcher.leased(now());
            dispatcher.send_now(Event::QuorumLost);
        }
    }

    /// Records a fault that has ended the connection.
    pub(super) fn disconnect(&mut self, fault: &Fault) {
        self.resign();
        self.candidate.reconnected();
        self.fail(fault);
    }

    /// Releases the lease, and directs the sidecars to the next leader if there is one.
    pub(super) async fn hand_over(&mut self, connection: &Connection) -> Result<(), Fault> {
        let Some(epoch) = self.fence().epoch else {
            return Ok(());
        };
        self.resign();
        self.roles.set(Role::Standby);
        let release = "UPDATE trilby.lease SET address = NULL WHERE epoch = $1 AND token = $2";
        connection
            .query(release, &[(&epoch, Type::INT8), (&self.token, Type::INT8)])
            .await?;
        let deadline = Instant::now() + HANDOVER_TIMEOUT;
        while Instant::now() < deadline {
            if let Some(address) = read_lease(connection).await?.address {
                self.advertise(&address);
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

    async fn campaign(&mut self, connection: &Connection) -> Result<(), Fault> {
        let lease = read_lease(connection).await?;
        let lost = self.lookout.take_lost();
        if lost.is_some() && lost == lease.address {
            self.candidate.suspect(&lease);
        }
        match self.candidate.decide(self.started.elapsed(), &lease) {
            Decision::Acquire => return self.acquire(connection, &lease).await,
            Decision::Follow(address) => self.stand_by(address),
            Decision::StandIn => self.stand_by(&self.member.address),
            Decision::Conflict => {
                self.fail(&Fault::new(Cause::SharedDatabase, &self.member.address));
            }
        }
        Ok(())
    }

    /// Waits as a standby, and directs sidecars to `address`.
    fn stand_by(&self, address: &str) {
        self.advertise(address);
        self.roles.set(Role::Standby);
    }

    async fn acquire(&mut self, connection: &Connection, seen: &Lease) -> Result<(), Fault> {
        let row = connection
            .query_one(
                "SELECT trilby.acquire($1, $2, $3, $4)",
                &[
                    (&seen.epoch, Type::INT8),
                    (&seen.renewals, Type::INT8),
                    (&self.token, Type::INT8),
                    (&self.member.address, Type::TEXT),
                ],
            )
            .await?;
        if let Some(epoch) = row.try_get(0)? {
            self.candidate.elected();
            self.term = Some(Term {
                epoch,
                reads: self.subscribers.dispatcher.elected(),
                restore_changes: None,
            });
            self.advertise(&self.member.address);
            self.roles.set(Role::Leader);
            events::leader_elected(&self.member.pod_events, epoch);
        }
        Ok(())
    }

    /// Returns true if this replica is still the leader.
    async fn renew(&mut self, connection: &Connection) -> Result<bool, Fault> {
        let Some(term) = &mut self.term else {
            return Ok(false);
        };
        let sent = now();
        let row = connection
            .query_one(
                "SELECT trilby.renew($1, $2)",
                &[(&term.epoch, Type::INT8), (&self.token, Type::INT8)],
            )
            .await?;
        let Some(changes) = row.try_get(0)? else {
            tracing::warn!("another replica has taken the lease");
            self.roles.set(Role::Standby);
            return Ok(false);
        };
        let dispatcher = &self.subscribers.dispatcher;
        dispatcher.leased(sent + TERM);
        if term
            .restore_changes
            .replace(changes)
            .is_some_and(|seen| seen != changes)
        {
            // The database hides the jobs of an unfinished restore, so the engine holds none back.
            dispatcher.send_now(Event::Restore(None));
        }
        Ok(true)
    }

    /// Reports a fault. Without a known leader, the replica advertises itself. Sidecars then start,
    /// and their calls fail with the cause instead of waiting.
    fn fail(&self, fault: &Fault) {
        self.roles.fail(fault);
        if self.subscribers.hosts.borrow().is_none() {
            self.advertise(&self.member.address);
        }
    }

    fn advertise(&self, address: &str) {
        let leader = Some(vec![address.to_owned()]);
        let hosts = &self.subscribers.hosts;
        hosts.send_if_modified(|hosts| std::mem::replace(hosts, leader.clone()) != leader);
    }
}

async fn read_lease(connection: &Connection) -> Result<Lease, Fault> {
    let row = connection
        .query_one("SELECT * FROM trilby.lease", &[])
        .await?;
    Ok(Lease {
        epoch: row.try_get("epoch")?,
        renewals: row.try_get("renewals")?,
        token: row.try_get("token")?,
        address: row.try_get("address")?,
    })
}
