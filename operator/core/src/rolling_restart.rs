//! Which replicas of an app may restart the runtime of their daprd now.
//!
//! A sidecar takes up a changed Configuration, `HTTPEndpoint` or Resiliency by starting its runtime anew,
//! and serves nobody meanwhile. So the replicas of an app are notified one after another, or a quarter of
//! them at once: the next ones when those before are back and their callers know it.
//!
//! ```text
//!        a change           notified               connected anew             settled
//! Ready ---------> Waiting ---------> Restarting ----------------> Settling ----------> Ready
//!                                         |  stays connected, or is away for too long     ^
//!                                         +-----------------------------------------------+
//! ```
//!
//! Each operator knows the sidecars that are connected to it. Where an app has others too, operators take
//! turns by the clock: see [`TimeSlot`].

use std::net::SocketAddr;
use std::time::Duration;

/// What is applied together, by one `kubectl apply`, costs a replica one restart.
pub const BATCH_DELAY: Duration = Duration::from_secs(1);

/// A sidecar that restarts leaves its streams at once. One that is still there after this did not, and
/// can be notified of the next change.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// The longest wait for one that was notified: as long as an app may delay the shutdown of its sidecar,
/// and the start of its components.
const RESTART_TIMEOUT: Duration = Duration::from_mins(1);

/// What was changed this long before a sidecar connects it may have missed: the operator that it was
/// connected to may have ended before it was notified. All replicas of an app were by then.
pub const LONGEST_ROLLOUT: Duration = Duration::from_mins(10);

/// Until callers reach one that is back: their connections are made again.
const SETTLE_TIME: Duration = Duration::from_secs(10);

/// One that is away for longer fails its readiness probe, and is out of DNS for a while.
const READY_FOR: Duration = Duration::from_secs(5);

/// Until DNS and those who remember its answers know it again.
const DNS_SETTLE_TIME: Duration = Duration::from_secs(30);

/// Of so many replicas one may be away.
const REPLICAS_FOR_ONE: usize = 4;

/// A restart, and the time to settle. Sidecars are notified only at its beginning.
const SLOT: Duration = Duration::from_secs(15);
const NOTIFY_WINDOW: Duration = Duration::from_secs(5);

/// Which part of the time is for one operator, of those that serve the same sidecars.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeSlot {
    /// Number of the operator, from 0.
    pub index: usize,
    /// How many operators there are.
    pub count: usize,
}

/// The replicas of one app that are connected here, and those that will be again.
#[derive(Debug, Default)]
pub struct Replicas(Vec<Replica>);

/// A sidecar, known by its connection.
#[derive(Debug)]
struct Replica {
    address: SocketAddr,
    streams: usize,
    connected: Duration,
    /// When it was notified of a change last, here.
    notified: Option<Duration>,
    /// When it asked last for a change that it can't know.
    news_asked: Option<Duration>,
    state: State,
}

/// Times are since any fixed moment.
#[derive(Clone, Copy, Debug)]
enum State {
    Ready,
    Waiting { since: Duration },
    Restarting { since: Duration, until: Duration },
    Settling { until: Duration },
}

// === impl Replicas ===

impl Replicas {
    /// Counts a stream. A new connection from where one was notified of a change is that replica.
    /// Returns when it was notified, if it is back: it has read what was there then.
    pub fn open(&mut self, address: SocketAddr, now: Duration) -> Option<Duration> {
        if let Some(replica) = self.find(address) {
            replica.streams += 1;
            return replica.notified;
        }
        let before = self.0.iter().position(|replica| {
            let is_restarting = matches!(replica.state, State::Restarting { .. });
            is_restarting && replica.address.ip() == address.ip()
        });
        let notified = before.and_then(|index| self.0.swap_remove(index).notified);
        self.0.push(Replica {
            address,
            streams: 1,
            connected: now,
            notified,
            news_asked: None,
            state: notified.map_or(State::Ready, |at| State::settling(at, now)),
        });
        notified
    }

    /// Counts the end of a stream. One that leaves after it was notified did not know the change.
    pub fn close(&mut self, address: SocketAddr) {
        if let Some(replica) = self.find(address) {
            replica.streams = replica.streams.saturating_sub(1);
            if let State::Restarting { since, until } = &mut replica.state {
                *until = *since + RESTART_TIMEOUT;
            }
        }
        self.remove_gone();
    }

    /// Whether a replica may be notified now of a change that makes it restart. If so, it is taken for
    /// notified. It has to be asked at least once in [`BATCH_DELAY`] for each change that waits.
    ///
    /// A change that `may_be_known` to it takes no turn from one that is new to any replica: there can be
    /// many, and turns are few where operators share the time.
    pub fn may_restart(&mut self, address: SocketAddr, now: Duration, may_be_known: bool) -> bool {
        self.advance(now);
        let most_away = (self.0.len() / REPLICAS_FOR_ONE).max(1);
        let is_one_more_allowed = self.0.iter().filter(|it| it.is_away()).count() < most_away;
        let has_to_yield = may_be_known && self.0.iter().any(|it| it.has_news(now));
        let Some(replica) = self.find(address) else {
            return true;
        };
        if !may_be_known {
            replica.news_asked = Some(now);
        }
        let may_restart = !has_to_yield && replica.ask(now, is_one_more_allowed);
        if may_restart {
            replica.notified = Some(now);
            replica.state = State::restarting(now, may_be_known);
        }
        may_restart
    }

    /// How many no other operator can have notified of late. One that is expected back may be with another
    /// by now, and one that has just connected may come from a restart there.
    pub fn count(&self, now: Duration) -> usize {
        let is_here = |it: &&Replica| it.streams > 0 && now >= it.connected + SETTLE_TIME;
        self.0.iter().filter(is_here).count()
    }

    /// Whether nobody is connected or expected.
    pub fn is_empty(&mut self, now: Duration) -> bool {
        self.advance(now);
        self.0.is_empty()
    }

    fn advance(&mut self, now: Duration) {
        for replica in &mut self.0 {
            if let State::Restarting { until, .. } | State::Settling { until } = replica.state
                && now >= until
            {
                replica.state = State::Ready;
            }
        }
        self.remove_gone();
    }

    /// One that restarts is expected back.
    fn remove_gone(&mut self) {
        let is_expected = |it: &Replica| matches!(it.state, State::Restarting { .. });
        self.0.retain(|it| it.streams > 0 || is_expected(it));
    }

    fn find(&mut self, address: SocketAddr) -> Option<&mut Replica> {
        self.0.iter_mut().find(|it| it.address == address)
    }
}

// === impl TimeSlot ===

impl TimeSlot {
    /// Whether its operator may notify sidecars now, at a time since 1970. No two may at once, though
    /// they don't talk to each other.
    pub fn may_notify(self, now: Duration) -> bool {
        let (number, since) = (
            now.as_secs() / SLOT.as_secs(),
            now.as_secs() % SLOT.as_secs(),
        );
        let index = usize::try_from(number).unwrap_or_default() % self.count.max(1);
        self.count < 2 || (index == self.index && since < NOTIFY_WINDOW.as_secs())
    }
}

// === impl Replica ===

impl Replica {
    /// Whether it is its turn. The first question begins its wait.
    fn ask(&mut self, now: Duration, is_one_more_allowed: bool) -> bool {
        match self.state {
            State::Ready => {
                self.state = State::Waiting { since: now };
                false
            }
            State::Waiting { since } => now >= since + BATCH_DELAY && is_one_more_allowed,
            State::Restarting { since, .. } => now >= since + LEAVE_TIMEOUT,
            State::Settling { .. } => false,
        }
    }

    /// Whether a change waits for it that it can't know.
    fn has_news(&self, now: Duration) -> bool {
        self.news_asked.is_some_and(|at| now < at + BATCH_DELAY)
    }

    /// Whether callers may miss it.
    const fn is_away(&self) -> bool {
        matches!(
            self.state,
            State::Restarting { .. } | State::Settling { .. }
        )
    }
}

// === impl State ===

impl State {
    /// One that may know the change is waited for only if it leaves.
    fn restarting(since: Duration, may_be_known: bool) -> Self {
        let wait = if may_be_known {
            LEAVE_TIMEOUT
        } else {
            RESTART_TIMEOUT
        };
        let until = since + wait;
        Self::Restarting { since, until }
    }

    fn settling(notified: Duration, now: Duration) -> Self {
        let is_in_dns = now.saturating_sub(notified) <= READY_FOR;
        let wait = if is_in_dns {
            SETTLE_TIME
        } else {
            DNS_SETTLE_TIME
        };
        Self::Settling { until: now + wait }
    }
}

#[cfg(test)]
mod tests;
