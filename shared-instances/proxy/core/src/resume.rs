//! Decides how the relay continues an app's streams on another replica.
//!
//! SDKs assume that daprd lives as long as the app, and several never reconnect. The relay therefore
//! keeps the app's stream open, and opens an *upstream* to one replica after another.
//!
//! - [`Kind`] names the streams, and [`Attempts`] decides what follows the end of an upstream.
//! - [`framing`] splits a body into whole messages.
//! - [`work`] identifies each piece of work, and [`ledger`] finds the upstream that awaits its result.
//! - [`configuration`] finds the updates that a subscriber has missed between two upstreams.

pub mod configuration;
pub mod framing;
pub mod ledger;
pub mod work;

use std::time::{Duration, Instant};

use http::HeaderMap;

use crate::{
    api::table::DAPR,
    route::{self, WorkerCall, decoded},
};

/// Header of a stream or a subscription that the relay continues itself. For an existing
/// subscription over HTTP, the value is the ID that the app knows, and otherwise it is empty. The
/// response to such a subscription has the header too.
pub const RESUMED: &str = "trilby-resumed";

/// How long other replicas may refuse a stream that daprd has accepted before. A daprd that is
/// starting or stopping refuses valid requests.
const REFUSAL_TIMEOUT: Duration = Duration::from_mins(1);
const MIN_DELAY: Duration = Duration::from_millis(50);
const MAX_DELAY: Duration = Duration::from_secs(1);

/// A gRPC stream that lasts as long as the app.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The work items of a workflow worker.
    Worker,
    /// The messages of a topic.
    Topic,
    /// The calls to actors.
    Actors,
    /// The updates of a configuration store.
    Configuration,
}

/// The reason why an upstream has closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The connection has broken, or daprd is stopping.
    Interrupted,
    /// daprd has rejected the request or one of the app's messages.
    Refused,
}

/// The history of a stream's upstreams.
#[derive(Debug, Default)]
pub struct Attempts {
    /// True once the app's request is no longer in doubt.
    has_resumed: bool,
    first_refusal: Option<Instant>,
    delay: Duration,
}

// === impl Kind ===

impl Kind {
    /// Classifies a gRPC call. The relay cannot read a compressed stream, so it has no kind.
    pub fn of(path: &str, headers: &HeaderMap) -> Option<Self> {
        let encoding = headers.get("grpc-encoding");
        if encoding.is_some_and(|encoding| encoding != "identity") {
            return None;
        }
        if route::worker_call(path) == Some(WorkerCall::Stream) {
            return Some(Self::Worker);
        }
        match path.strip_prefix(DAPR)? {
            "SubscribeTopicEventsAlpha1" => Some(Self::Topic),
            "SubscribeActorEventsAlpha1" => Some(Self::Actors),
            "SubscribeConfiguration" | "SubscribeConfigurationAlpha1" => Some(Self::Configuration),
            _ => None,
        }
    }

    /// Returns true if daprd's first message only confirms the request.
    pub fn has_confirmation(self) -> bool {
        self != Self::Worker
    }

    /// Returns true if the app sends its results on the stream itself.
    pub fn is_bidirectional(self) -> bool {
        matches!(self, Self::Topic | Self::Actors)
    }

    /// Returns how long an upstream stays open after another one has replaced it. It then closes as
    /// soon as the app has finished its work.
    ///
    /// A message that is on its way when a subscriber disconnects counts as failed, and can go to the
    /// dead letter topic. A stopping daprd avoids that, so it gets the time to close the stream itself.
    pub fn overlap(self) -> Duration {
        match self {
            Self::Topic | Self::Actors => Duration::from_mins(1),
            // The new daprd must have registered with placement.
            Self::Worker => Duration::from_secs(1),
            Self::Configuration => Duration::ZERO,
        }
    }

    /// Classifies the gRPC status in the trailers of an upstream (Dapr: `pkg/api/grpc`,
    /// `pkg/runtime/pubsub/streamer`; workflow engine: `backend/executor.go`). `was_served` is true if
    /// the upstream has carried a message.
    pub fn ending(self, trailers: &HeaderMap, was_served: bool) -> Ending {
        let text = |name| trailers.get(name).and_then(|value| value.to_str().ok());
        let message = decoded(text("grpc-message").unwrap_or_default());
        match text("grpc-status") {
            // daprd has accepted the only request. Its status at a shutdown depends on the Component.
            _ if was_served && !self.is_bidirectional() => Ending::Interrupted,
            Some("14") if message.starts_with("unable to establish work item") => Ending::Refused,
            Some("2") if message == "stream closed" => Ending::Interrupted,
            Some(_) if message.contains("subscriber is closed") => Ending::Interrupted,
            None | Some("0" | "1" | "14") => Ending::Interrupted,
            Some(_) => Ending::Refused,
        }
    }
}

// === impl Attempts ===

impl Attempts {
    /// Records that the relay has left the replica of an upstream.
    pub fn left(&mut self) {
        *self = Self {
            has_resumed: true,
            ..Self::default()
        };
    }

    /// Returns the delay before the next upstream, or `None` if the app must get daprd's status.
    /// `was_served` is true if the upstream has carried a message.
    pub fn ended(&mut self, ending: Ending, was_served: bool, now: Instant) -> Option<Duration> {
        if ending == Ending::Interrupted {
            if was_served {
                self.left();
            }
            self.has_resumed = true;
            self.first_refusal = None;
        } else if was_served
            || !self.has_resumed
            || now >= *self.first_refusal.get_or_insert(now) + REFUSAL_TIMEOUT
        {
            return None;
        }
        self.delay = (self.delay * 2).clamp(MIN_DELAY, MAX_DELAY);
        Some(self.delay)
    }
}
