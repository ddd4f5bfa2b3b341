//! The traffic of apps, independent of its source.

use std::ops::AddAssign;

use jiff::Timestamp;
use smol_str::SmolStr;
use trilby_model::NamespacedName;

/// The traffic of some apps during a period.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Traffic {
    /// The totals over time, oldest first.
    pub points: Vec<(Timestamp, Point)>,
    /// The average rates between each app and each of its peers.
    pub edges: Vec<Edge>,
}

/// The calls between an app and one peer, as the app's own sidecars report them.
#[derive(Clone, Debug, PartialEq)]
pub struct Edge {
    /// The app that reported the calls.
    pub app: NamespacedName,
    /// The other end of the calls.
    pub peer: Peer,
    /// The rates of the calls.
    pub rates: Rates,
}

/// The other end of an app's calls.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    /// The kind of the calls, which also determines their direction.
    pub kind: CallKind,
    /// The name of the peer. Empty if the metrics do not name it.
    pub name: SmolStr,
}

/// A kind of call, from the point of view of the app that reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CallKind {
    /// The app invokes another app. The peer's name is an app ID without a namespace.
    Invoke,
    /// The app handles invocations. The peer has no name.
    Serve,
    /// The app publishes messages. The peer's name is `<component>/<topic>`.
    Publish,
    /// The app receives messages. The peer's name is `<component>/<topic>`.
    Deliver,
    /// The app calls actors. The peer's name is an actor type.
    CallActor,
    /// The app handles calls of its actors. The peer's name is an actor type.
    HostActor,
    /// The app handles reminders and timers of its actors. The peer's name is an actor type.
    RemindActor,
    /// The app finishes instances of a workflow. The totals omit them, because they are not calls.
    RunWorkflow,
    /// The app uses a Component, such as a state store.
    UseComponent,
    /// The app receives events from an input binding.
    ReceiveBinding,
}

/// The rates of a set of calls. All fields are per second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Rates {
    /// Number of completed calls, including failed calls.
    pub calls: f64,
    /// Number of failed calls.
    pub failures: f64,
    /// Number of failed invocations that received no response from their target.
    pub unanswered: f64,
    /// Number of calls whose duration is known.
    pub(crate) timed: f64,
    /// Total duration of the timed calls, in milliseconds.
    pub(crate) millis: f64,
}

/// The totals of some sidecars at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Point {
    /// The calls that start at these sidecars. The sum over all apps counts each call once.
    pub started: Rates,
    /// The invocations and actor calls that these sidecars handle for other sidecars.
    pub handled: Rates,
    /// The highest CPU usage of one sidecar, in cores.
    pub cpu: f64,
    /// The highest resident memory of one sidecar, in bytes.
    pub memory: f64,
    /// True if at least one sidecar contributes to the totals.
    pub has_data: bool,
    /// Number of sidecars that the totals omit, because their metrics were not usable.
    pub missing: u32,
}

// === impl Peer ===

impl Peer {
    /// Name of the peer for invocations of URLs. A URL can contain credentials.
    pub(crate) const URL: &str = "external URL";

    /// Returns true if the peer stands for all URLs that the app invokes.
    pub fn is_url(&self) -> bool {
        self.name == Self::URL
    }
}

// === impl CallKind ===

impl CallKind {
    /// Returns true if the sidecar of the caller reports the same calls.
    pub const fn is_handled(self) -> bool {
        matches!(self, Self::Serve | Self::HostActor)
    }
}

// === impl Rates ===

impl Rates {
    /// Returns the share of the calls that failed, from 0 to 1, or `None` if there are no calls.
    pub fn failure_share(self) -> Option<f64> {
        (self.calls > 0.0).then(|| self.failures / self.calls)
    }

    /// Returns the average duration of a call in milliseconds, or `None` if no call was timed.
    pub fn latency(self) -> Option<f64> {
        (self.timed > 0.0).then(|| self.millis / self.timed)
    }

    pub(crate) fn divided_by(self, divisor: f64) -> Self {
        Self {
            calls: self.calls / divisor,
            failures: self.failures / divisor,
            unanswered: self.unanswered / divisor,
            timed: self.timed / divisor,
            millis: self.millis / divisor,
        }
    }
}

impl AddAssign for Rates {
    fn add_assign(&mut self, other: Self) {
        self.calls += other.calls;
        self.failures += other.failures;
        self.unanswered += other.unanswered;
        self.timed += other.timed;
        self.millis += other.millis;
    }
}

// === impl Point ===

impl AddAssign for Point {
    fn add_assign(&mut self, other: Self) {
        self.started += other.started;
        self.handled += other.handled;
        self.cpu = self.cpu.max(other.cpu);
        self.memory = self.memory.max(other.memory);
        self.has_data |= other.has_data;
        self.missing = self.missing.saturating_add(other.missing);
    }
}
