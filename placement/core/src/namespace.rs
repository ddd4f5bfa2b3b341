//! One tenant: its streams, its hosts, and the rounds that spread the table.
//!
//! A round is LOCK, UPDATE, UNLOCK to every registered stream, each step begun when no answer is
//! missing in the one before (`pkg/placement/internal/loops/disseminator`). Where this differs
//! from Dapr, it does so on purpose:
//!
//! - An answer counts only for the version and step that is being waited for, and missing
//!   answers are counted again after every event, so a closed stream can never stall a round.
//! - The timeout runs for each stream from the first order it left unanswered. A round begun
//!   anew by somebody's report does not give a silent stream more time.
//! - Reports begin a round anew in LOCK only, and only in the first half of a timeout; later ones
//!   wait for the next round. Constant change cannot keep a round from completing.
//! - A deadline is asked for, not armed: there is no timer that could fire for a finished round.
//! - A sidecar that is back on a new stream, with the same name and types, gets the table alone: no
//!   round spreads what everybody has.
//! - Joins and leaves that came during a round wait for others for half as long as it took, but
//!   not for longer than a quarter of a second: the longer rounds are, the fewer there are. What
//!   comes between rounds is never delayed.
//! - The first orders on a stream release what an interrupted round of an earlier stream left
//!   blocked in the sidecar.
//! - A host whose pod is being deleted loses its actors while it can still answer for them: it is
//!   left out of the table before its stream closes.
//! - Each change raises the version by one, even if several share a round, so that the version
//!   tells how many changes were made, whatever the timing.
//! - A host that may not know that its stream has ended is *held*: the rings of its types do not
//!   change until it is known to have stopped its actors, or until a timeout.
//! - With several replicas, a table is replicated before its UNLOCK, so the next leader can hold
//!   the hosts that do not reconnect.

mod holds;
mod members;
mod round;
mod warm_up;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use trilby_config::GoDuration;

use self::{holds::Holds, members::Members, round::Round, warm_up::WarmUp};
use crate::{
    host::{Host, Operation},
    hosts::Hosts,
    order::Order,
    rings::Rings,
    stream::StreamId,
};

/// Monotonic time since any fixed moment.
pub type Now = Duration;

/// How long rounds may take.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// How long a stream may leave a round unanswered (`--disseminate-timeout`).
    pub timeout: Duration,
    /// The pause after a round, for joins and leaves to gather (`--disseminate-coalesce-window`);
    /// zero for one that depends on how long rounds take.
    pub window: Duration,
    /// How long an unreachable host is held at most (`--unreachable-host-timeout`). Zero disables
    /// holds.
    pub unreachable_host_timeout: Duration,
    /// Whether there are other replicas to which tables are replicated.
    pub replicated: bool,
}

/// What happened.
#[derive(Clone, Debug)]
pub enum Event {
    /// A stream was opened; `host` is its first message, which was authorised.
    Opened {
        /// The new stream.
        stream: StreamId,
        /// Its first message.
        host: Host,
    },
    /// A later message, which was authorised.
    Received {
        /// The stream it came on.
        stream: StreamId,
        /// The message.
        host: Host,
    },
    /// A stream was closed, and its sidecar knows that.
    Closed {
        /// The closed stream.
        stream: StreamId,
    },
    /// A stream ended while its sidecar was unreachable. The sidecar may still run actors.
    Lost {
        /// The lost stream.
        stream: StreamId,
    },
    /// The process of a held host no longer exists.
    Gone {
        /// The name of the host.
        name: String,
    },
    /// A [`Command::Replicate`] has completed.
    Replicated {
        /// The version in that command.
        version: u64,
    },
    /// The pods at these addresses, and no others, are being deleted.
    Terminating {
        /// Where their sidecars are called.
        addresses: Arc<BTreeSet<IpAddr>>,
    },
}

/// What the shell must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Put an order into the stream's outbox.
    Send {
        /// Where to.
        stream: StreamId,
        /// What.
        order: Order,
    },
    /// End a stream, which is forgotten already.
    Close {
        /// Which.
        stream: StreamId,
        /// Why.
        timeout: RoundTimeout,
    },
    /// Watch a held host, and report [`Event::Gone`] if its process no longer exists.
    Hold {
        /// The name of the host.
        name: String,
        /// Whether the host connected from the IP address in its name.
        is_verified: bool,
    },
    /// Stop watching a host. A host that a new leader expected may not have been watched yet.
    Release {
        /// The name of the host.
        name: String,
        /// Why the hold ended.
        cause: Release,
    },
    /// Replicate [`Namespace::settled`], and then report [`Event::Replicated`].
    Replicate {
        /// The version to report.
        version: u64,
    },
}

/// Why the hold of a host ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// The host opened a new stream. daprd deactivates all actors before it does so.
    Reconnected,
    /// The process of the host no longer exists.
    Gone,
    /// The timeout passed. If the host is still running, its actors can run twice.
    Expired,
}

/// A stream left a round unanswered. The text is part of the contract with clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("dissemination timeout after {timeout} for version {version}")]
pub struct RoundTimeout {
    timeout: GoDuration,
    version: u64,
}

/// The figures of the two gauges of a namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Registered streams.
    pub runtimes: usize,
    /// Registered streams whose first message named types; `None` before there was any.
    pub actor_runtimes: Option<usize>,
}

/// The state of one namespace. See the module's text.
#[derive(Debug)]
pub struct Namespace {
    settings: Settings,
    version: u64,
    round: Option<Round>,
    members: Members,
    /// First messages of streams that opened during a round or a window, in order of arrival.
    waiting: BTreeMap<StreamId, Host>,
    hosts: Hosts,
    /// Their hosts stay in the table until the next round.
    closed_streams: Vec<StreamId>,
    /// Changes of the table that no round has spread yet.
    changes: u64,
    window_ends: Option<Now>,
    warm_up: Option<WarmUp>,
    /// The last table that all members acknowledged. Sidecars activate actors by no later one.
    settled: Arc<Rings>,
    holds: Holds,
    commands: Vec<Command>,
}

// === impl Namespace ===

impl Namespace {
    /// A namespace without streams, at version 0.
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            version: 0,
            round: None,
            members: Members::default(),
            waiting: BTreeMap::new(),
            hosts: Hosts::default(),
            closed_streams: Vec::new(),
            changes: 0,
            window_ends: None,
            warm_up: None,
            settled: Arc::default(),
            holds: Holds::default(),
            commands: Vec::new(),
        }
    }

    /// Returns the namespace of a new leader that knows the table of the previous leader.
    ///
    /// All hosts of the table are held from `now` until they reconnect. The first round waits for
    /// them until `ends`, and up to 8 s longer while they keep arriving.
    pub fn with_table(settings: Settings, table: Rings, now: Now, ends: Now) -> Self {
        let hosts = table.hosts().keys();
        let names: BTreeSet<_> = hosts.map(|address| address.name.clone()).collect();
        let mut namespace = Self::new(settings);
        namespace.settled = Arc::new(table);
        for name in &names {
            namespace.hold(name, now);
        }
        namespace.warm_up = (!names.is_empty()).then(|| WarmUp::new(Some(names), ends));
        namespace
    }

    /// Returns the namespace of a new leader that does not know the hosts of the previous leader.
    ///
    /// The first round waits until `ends`, and up to 8 s longer while hosts keep arriving.
    /// Otherwise the first host to reconnect would be assigned all actors.
    pub fn with_unknown_hosts(settings: Settings, ends: Now) -> Self {
        Self {
            warm_up: Some(WarmUp::new(None, ends)),
            ..Self::new(settings)
        }
    }

    /// Handles one event. The commands must be executed before the next call, because an
    /// UPDATE means the table as it is now.
    pub fn handle(&mut self, now: Now, event: Event) -> Vec<Command> {
        match event {
            Event::Opened { stream, host } => self.open(stream, host, now),
            Event::Received { stream, host } => self.receive(stream, host),
            Event::Closed { stream } => self.close(stream),
            Event::Lost { stream } => self.lose(stream, now),
            Event::Gone { name } => self.release(&name, Release::Gone),
            Event::Replicated { version } => self.end_replication(version),
            Event::Terminating { addresses } => {
                self.changes += u64::from(self.hosts.set_terminating(addresses));
            }
        }
        self.advance(now);
        std::mem::take(&mut self.commands)
    }

    /// To be called when no event is at hand, after [`Namespace::tick`] as well: one LOCK then
    /// stands for all reports since the last call.
    pub fn flush(&mut self, now: Now) -> Vec<Command> {
        if self.restarts_round(now) {
            self.start(now);
        } else {
            self.advance(now);
        }
        std::mem::take(&mut self.commands)
    }

    /// To be called when [`Namespace::deadline`] is reached; harmless at any other time.
    pub fn tick(&mut self, now: Now) -> Vec<Command> {
        if self.window_ends.is_some_and(|ends| ends <= now) {
            self.window_ends = None;
        }
        self.end_warm_up_if_due(now);
        self.release_expired(now);
        self.close_timed_out(now);
        self.advance(now);
        std::mem::take(&mut self.commands)
    }

    /// When [`Namespace::tick`] must be called, if nothing else happens before.
    pub fn deadline(&self) -> Option<Now> {
        let round = self.round.as_ref().map(Round::deadline);
        let warm_up = self.warm_up.as_ref().map(|warm_up| warm_up.ends);
        let deadlines = [round, self.window_ends, warm_up, self.holds.deadline()];
        deadlines.into_iter().flatten().min()
    }

    /// The hosts and their table.
    pub fn hosts(&self) -> &Hosts {
        &self.hosts
    }

    /// Returns the last table that all registered streams acknowledged.
    pub fn settled(&self) -> &Arc<Rings> {
        &self.settled
    }

    /// Returns true if the namespace must be kept even without streams.
    pub fn awaits_hosts(&self) -> bool {
        !self.holds.is_empty() || self.warm_up.is_some()
    }

    /// The version of the last round begun; 0 before the first.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Whether a stream takes part in rounds; one that waits does not yet.
    pub fn is_registered(&self, stream: StreamId) -> bool {
        self.members.contains(stream)
    }

    /// The figures of the gauges.
    pub fn counts(&self) -> Counts {
        self.members.counts()
    }

    fn open(&mut self, stream: StreamId, host: Host, now: Now) {
        self.warm_up.take_if(|warm_up| warm_up.arrive(&host, now));
        self.waiting.insert(stream, host);
    }

    fn receive(&mut self, stream: StreamId, host: Host) {
        let outdated = host.version.is_some_and(|version| version < self.version);
        if outdated || !self.members.contains(stream) {
            return;
        }
        match (host.operation, self.round.as_ref().map(Round::step)) {
            (Operation::Report, _) | (Operation::Unknown, None) => self.report(stream, host),
            (Operation::Unknown, Some(_)) => self.acknowledge(stream),
            (answer, Some(step)) if step.is_answered_by(answer) => self.answer(stream, &host),
            _ => {}
        }
    }

    fn report(&mut self, stream: StreamId, host: Host) {
        let asks = host.operation == Operation::Report;
        if self.hosts.report(stream, host) {
            self.changes += 1;
        } else if asks && self.round.is_none() && !self.hosts.contains(stream) {
            self.push(stream);
        }
    }

    fn answer(&mut self, stream: StreamId, host: &Host) {
        if host.version.is_none_or(|version| version == self.version) {
            self.acknowledge(stream);
        }
    }

    fn lose(&mut self, stream: StreamId, now: Now) {
        let is_held = self.hold_stream(stream, now);
        self.close(stream);
        // The table that this round has sent may move actors away from the held host.
        if is_held && self.round.as_ref().is_some_and(Round::is_unsettled) {
            self.abort_round(now);
        }
    }

    fn close(&mut self, stream: StreamId) {
        if let Some(host) = self.waiting.remove(&stream) {
            // The sidecar deactivated its actors before it opened this stream, and got no table.
            self.release(&host.name, Release::Reconnected);
        }
        self.members.remove(stream);
        if self.hosts.contains(stream) {
            self.closed_streams.push(stream);
        }
    }
}
