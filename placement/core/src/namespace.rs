//! The state of one namespace: its streams, its hosts, and the rounds that disseminate its table.
//!
//! A dissemination round sends LOCK, UPDATE and UNLOCK to every registered stream. Each step starts
//! when all streams have acknowledged the previous one
//! (`pkg/placement/internal/loops/disseminator`). The following differences from Dapr are
//! intentional:
//!
//! - An acknowledgment counts only if it matches the current version and step. Missing
//!   acknowledgments are recounted after every event, so a closed stream cannot stall a round.
//! - A stream's timeout starts at the first placement order that the stream has not acknowledged.
//!   When a report restarts the round, an unresponsive stream does not get more time.
//! - A report restarts a round only during LOCK, and only in the first half of the timeout. Later
//!   reports wait for the next round, so constant changes cannot keep a round from completing.
//! - The caller queries the next deadline instead of setting timers, so no timer can fire for a
//!   round that has finished.
//! - A sidecar that reconnects with the same name and actor types receives the table directly. No
//!   round runs, because the other sidecars already have that table.
//! - If sidecars join or leave during a round, the next round is delayed to batch further joins and
//!   leaves. The delay is half the duration of the finished round, up to 250 ms. Slower rounds
//!   therefore run less often. Joins and leaves that arrive between rounds are never delayed.
//! - An interrupted round can leave actor types blocked in a sidecar. When the sidecar reconnects,
//!   the first placement orders on the new stream unblock these types.
//! - A host whose pod is being deleted is removed from the table before its stream closes. Its
//!   actors therefore move while the host can still respond to calls.
//! - Each change increments the version, even if several changes share a round. The version
//!   therefore equals the number of changes, regardless of timing.
//! - A host is *held* if it may be unaware that its stream has closed. No host joins the rings of its
//!   actor types. The hold ends when the host is known to have stopped its actors. A host without a
//!   *lease* can only be given up after a timeout.
//! - With several replicas, a table is replicated before its UNLOCK is sent. The next leader
//!   therefore knows the table, and can hold the hosts that do not reconnect.

mod holds;
mod leases;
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

use self::{holds::Holds, leases::Leases, members::Members, round::Round, warm_up::WarmUp};
use crate::{
    host::{Host, Operation},
    hosts::Hosts,
    order::Order,
    rings::Rings,
    stream::StreamId,
};

/// Monotonic time, measured from an arbitrary fixed point.
pub type Now = Duration;

/// The timeouts and options of dissemination rounds.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// How long a stream may take to acknowledge a LOCK, UPDATE or UNLOCK
    /// (`--disseminate-timeout`).
    pub timeout: Duration,
    /// How long joins and leaves are batched after a dissemination round
    /// (`--disseminate-coalesce-window`). If zero, this time depends on the duration of the round.
    pub window: Duration,
    /// The time that an unreachable host keeps its actors (`--unreachable-host-timeout`), unless its
    /// lease lasts longer. If zero, the actors of every host move immediately.
    pub unreachable_host_timeout: Duration,
    /// True if placement has several replicas, so that tables must be replicated.
    pub replicated: bool,
}

/// An input to the state machine of a [`Namespace`].
#[derive(Clone, Debug)]
pub enum Event {
    /// A stream was opened, and its first message was authorized.
    Opened {
        /// The new stream.
        stream: StreamId,
        /// The first message on the stream.
        host: Host,
    },
    /// An open stream delivered another message, which was authorized.
    Received {
        /// The stream that delivered the message.
        stream: StreamId,
        /// The received message.
        host: Host,
    },
    /// A stream was closed, and its sidecar knows that the stream is closed.
    Closed {
        /// The closed stream.
        stream: StreamId,
    },
    /// A stream was closed while its sidecar was unreachable. The sidecar may still run actors.
    Lost {
        /// The lost stream.
        stream: StreamId,
    },
    /// The process of a held (unreachable) host no longer exists.
    Gone {
        /// The name of the host.
        name: String,
    },
    /// The pod that has an IP address has become known.
    Identified {
        /// The IP address of the pod.
        address: IpAddr,
        /// The duration of the lease that the pod's sidecar can hold, if any.
        lease: Option<Duration>,
    },
    /// A [`Command::Replicate`] has completed.
    Replicated {
        /// The version from the [`Command::Replicate`].
        version: u64,
    },
    /// The set of pods that are being deleted has changed.
    Terminating {
        /// The IP addresses of all pods that are being deleted. Replaces the previous set.
        addresses: Arc<BTreeSet<IpAddr>>,
    },
}

/// An action that the caller (the I/O layer) must perform for a [`Namespace`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Add a placement order (such as LOCK) to a stream's outbox.
    Send {
        /// The stream that receives the placement order.
        stream: StreamId,
        /// The placement order to send.
        order: Order,
    },
    /// Close a stream that timed out. The namespace has already removed the stream.
    Close {
        /// The stream to close.
        stream: StreamId,
        /// The error to return to the client.
        timeout: RoundTimeout,
    },
    /// Watch an unreachable host that keeps its actors. Report [`Event::Gone`] if the host's
    /// process no longer exists.
    Hold {
        /// The name of the host.
        name: String,
        /// True if the host connected from the IP address in its name.
        is_verified: bool,
        /// False if the host has closed its stream, which usually means that it exits.
        is_lost: bool,
    },
    /// Stop watching an unreachable host. On a new leader, this command can be issued for a host
    /// that is not watched yet.
    Release {
        /// The name of the host.
        name: String,
        /// The reason why the host no longer keeps its actors.
        cause: Release,
    },
    /// Replicate the table that [`Namespace::settled`] returns, and then report
    /// [`Event::Replicated`].
    Replicate {
        /// The version to pass back in [`Event::Replicated`].
        version: u64,
    },
}

/// The reason why placement stops reserving actors for an unreachable host. The actors may then
/// move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// The host opened a new stream. daprd deactivates all its actors before it reconnects.
    Reconnected,
    /// The process of the host no longer exists.
    Gone,
    /// The lease of the host has expired, and daprd has had the time to stop its actors.
    Stopped,
    /// The host has no lease, and was unreachable for longer than the timeout. If the host is still
    /// running, its actors can be active on two hosts at once.
    Expired,
}

/// The error for a stream that did not acknowledge a LOCK, UPDATE or UNLOCK in time. Clients depend
/// on the exact error text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("dissemination timeout after {timeout} for version {version}")]
pub struct RoundTimeout {
    timeout: GoDuration,
    version: u64,
}

/// The stream counts of a namespace, which are exported as two gauges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of registered streams.
    pub runtimes: usize,
    /// The number of registered streams whose first message listed actor types. `None` if no such
    /// stream has registered yet.
    pub actor_runtimes: Option<usize>,
}

/// The state machine of one namespace. See the [module documentation](self) for its rules.
#[derive(Debug)]
pub struct Namespace {
    settings: Settings,
    version: u64,
    round: Option<Round>,
    members: Members,
    /// The first message of each stream that is waiting to be registered, in order of arrival.
    /// These streams opened during a dissemination round or a coalescing window.
    waiting: BTreeMap<StreamId, Host>,
    hosts: Hosts,
    /// Closed streams whose hosts stay in the table until the next round.
    closed_streams: Vec<StreamId>,
    /// The number of table changes that no round has disseminated yet.
    changes: u64,
    window_ends: Option<Now>,
    warm_up: Option<WarmUp>,
    /// The last table that all registered streams acknowledged. No sidecar activates actors based
    /// on a newer table.
    settled: Arc<Rings>,
    holds: Holds,
    leases: Leases,
    commands: Vec<Command>,
}

// === impl Namespace ===

impl Namespace {
    /// Creates a namespace without streams, at version 0.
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
            leases: Leases::default(),
            commands: Vec::new(),
        }
    }

    /// Creates a namespace for a new leader that knows the table of the previous leader.
    ///
    /// From `now` on, all hosts in the table are held (they keep their actors) until they
    /// reconnect. The first dissemination round waits for these hosts until `ends`. While hosts
    /// keep reconnecting, the wait is extended by up to 8 s. `lease_of` returns the duration of a
    /// host's lease, given its name.
    pub fn with_table(
        settings: Settings,
        table: Rings,
        lease_of: impl Fn(&str) -> Option<Duration>,
        now: Now,
        ends: Now,
    ) -> Self {
        let is_updating = table.is_updating();
        let hosts = table.hosts().keys();
        let names: BTreeSet<_> = hosts.map(|address| address.name.clone()).collect();
        let mut namespace = Self::new(settings);
        namespace.settled = Arc::new(table);
        for name in &names {
            let time_to_stop = lease_of(name).map(|lease| leases::time_to_stop(lease, is_updating));
            namespace.hold(name, time_to_stop, now);
        }
        namespace.warm_up = (!names.is_empty()).then(|| WarmUp::new(Some(names), ends));
        namespace
    }

    /// Creates a namespace for a new leader that does not know the hosts of the previous leader.
    ///
    /// The first dissemination round is delayed until `ends`. While hosts keep reconnecting, the
    /// delay is extended by up to 8 s. Without this delay, the first host to reconnect would be
    /// assigned all actors.
    pub fn with_unknown_hosts(settings: Settings, ends: Now) -> Self {
        Self {
            warm_up: Some(WarmUp::new(None, ends)),
            ..Self::new(settings)
        }
    }

    /// Handles one event. The caller must execute the returned commands before the next call. An
    /// UPDATE command refers to the current table, and the next call may change that table.
    pub fn handle(&mut self, now: Now, event: Event) -> Vec<Command> {
        match event {
            Event::Opened { stream, host } => self.open(stream, host, now),
            Event::Received { stream, host } => self.receive(stream, host),
            Event::Closed { stream } if self.leases.may_have_expired(stream, now) => {
                self.lose(stream, true, now);
            }
            Event::Closed { stream } if self.awaits_exit(stream) => self.lose(stream, false, now),
            Event::Closed { stream } => self.close(stream),
            Event::Identified { address, lease } => self.identify(address, lease, now),
            Event::Lost { stream } => self.lose(stream, true, now),
            Event::Gone { name } => self.release(&name, Release::Gone),
            Event::Replicated { version } => self.end_replication(version),
            Event::Terminating { addresses } => {
                self.changes += u64::from(self.hosts.set_terminating(addresses));
            }
        }
        self.advance(now);
        std::mem::take(&mut self.commands)
    }

    /// Finishes a batch of events, so that all actor type reports in the batch share one LOCK. Call
    /// this when no more events are pending, and after each [`Namespace::tick`].
    pub fn flush(&mut self, now: Now) -> Vec<Command> {
        if self.restarts_round(now) {
            self.start(now);
        } else {
            self.advance(now);
        }
        std::mem::take(&mut self.commands)
    }

    /// Handles expired timeouts. Call this when [`Namespace::deadline`] is reached. Calling it at
    /// any other time is harmless.
    pub fn tick(&mut self, now: Now) -> Vec<Command> {
        if self.window_ends.is_some_and(|ends| ends <= now) {
            self.window_ends = None;
        }
        self.end_warm_up_if_due(now);
        self.release_expired(now);
        self.close_timed_out(now);
        self.advance(now);
        self.renew_leases(now);
        std::mem::take(&mut self.commands)
    }

    /// Returns the time at which [`Namespace::tick`] must be called. Any event can change this
    /// deadline.
    pub fn deadline(&self) -> Option<Now> {
        let round = self.round.as_ref().map(Round::deadline);
        let warm_up = self.warm_up.as_ref().map(|warm_up| warm_up.ends);
        let deadlines = [
            round,
            self.window_ends,
            warm_up,
            self.holds.deadline(),
            self.leases.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Returns the hosts and their table.
    pub fn hosts(&self) -> &Hosts {
        &self.hosts
    }

    /// Returns the last table that all registered streams acknowledged.
    pub fn settled(&self) -> &Arc<Rings> {
        &self.settled
    }

    /// Returns true if the namespace is waiting for hosts to reconnect. Such a namespace must be
    /// kept even if it has no streams.
    pub fn awaits_hosts(&self) -> bool {
        !self.holds.is_empty() || self.warm_up.is_some()
    }

    /// Returns the version of the most recently started round, or 0 before the first round.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns true if the stream takes part in dissemination rounds. Returns false while the
    /// stream is still waiting to be registered.
    pub fn is_registered(&self, stream: StreamId) -> bool {
        self.members.contains(stream)
    }

    /// Returns the values of the stream gauges.
    pub fn counts(&self) -> Counts {
        self.members.counts()
    }

    fn open(&mut self, stream: StreamId, host: Host, now: Now) {
        self.warm_up.take_if(|warm_up| warm_up.arrive(&host, now));
        self.waiting.insert(stream, host);
    }

    fn receive(&mut self, stream: StreamId, host: Host) {
        if host.operation == Operation::Lock {
            self.leases.confirm(stream);
        }
        let outdated = host.version.is_some_and(|version| version < self.version);
        if outdated || !self.members.contains(stream) {
            return;
        }
        match (host.operation, self.round.as_ref().map(Round::step)) {
            (Operation::Report, _) | (Operation::Unknown, None) => self.report(stream, host),
            (Operation::Unknown, Some(_)) => self.acknowledge(stream),
            (operation, Some(step)) if step.is_acknowledged_by(operation) => {
                self.acknowledge_if_current(stream, &host);
            }
            _ => {}
        }
    }

    fn report(&mut self, stream: StreamId, host: Host) {
        let requests_table = host.operation == Operation::Report;
        if self.hosts.report(stream, host) {
            self.changes += 1;
        } else if requests_table && self.round.is_none() && !self.hosts.contains(stream) {
            self.push(stream);
        }
    }

    fn acknowledge_if_current(&mut self, stream: StreamId, host: &Host) {
        if host.version.is_none_or(|version| version == self.version) {
            self.acknowledge(stream);
        }
    }

    fn lose(&mut self, stream: StreamId, is_lost: bool, now: Now) {
        let is_held = self.hold_stream(stream, is_lost, now);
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
        self.leases.remove(stream);
        if self.hosts.contains(stream) {
            self.closed_streams.push(stream);
        }
    }
}
