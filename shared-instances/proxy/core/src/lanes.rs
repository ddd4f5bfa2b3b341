//! Assigns events to lanes. A lane holds the events that share one of a Component's limits.
//!
//! A sidecar delivers only a limited number of events at a time. The daprd of a replica takes the
//! events for many pods, and other replicas deliver to the same pods. Each pod therefore has its own
//! limit for each lane.

use std::{collections::BTreeMap, fmt, num::NonZeroU32};

use http::HeaderMap;
use serde::{Deserialize, Serialize};

use crate::{
    api::message::nested,
    exclusive::{BindingName, is_grpc_event},
    rendezvous,
};

/// Annotation on a shared instance's Lease that holds its [`EventLimits`] as JSON.
pub const EVENT_LIMITS: &str = "trilby.dev/event-limits";
/// Header with which a replica passes the [`Lane`] of an event to a relay.
pub const HEADER: &str = "trilby-lane";

/// Header in which daprd names the Component of a message (`pkg/runtime/subscription/subscription.go`).
const PUBSUB_NAME: &str = "pubsubname";
pub(crate) const GRPC_PREFIX_BYTES: usize = 5;
/// The field `topic` of `TopicEventRequest` (`dapr/proto/runtime/v1/appcallback.proto`).
const TOPIC_FIELD: u32 = 6;
/// The field `topic` of `TopicEventBulkRequest`.
const BULK_TOPIC_FIELD: u32 = 4;

/// The limits of an app's Components, by the name of the Component.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct EventLimits(pub BTreeMap<String, EventLimit>);

/// The limit of one Component.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct EventLimit {
    /// The number of events that a sidecar delivers concurrently.
    pub events: NonZeroU32,
    /// True if each topic has its own limit.
    pub is_per_topic: bool,
    /// The HTTP route, if the Component is a binding.
    pub route: Option<String>,
}

/// The events that share a limit at each pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Lane {
    /// Identifies the lane on all replicas.
    pub id: u64,
    /// The number of events that a pod may handle concurrently.
    pub events: NonZeroU32,
}

/// The part of a `CloudEvent` or a bulk message that names its topic.
#[derive(Deserialize)]
struct JsonMessage {
    topic: String,
}

// === impl EventLimits ===

impl EventLimits {
    /// Returns true if [`Self::lane`] needs the body of this event.
    pub fn needs_body(&self, path: &str, headers: &HeaderMap) -> bool {
        if is_grpc_event(path) {
            return self.0.values().any(|limit| limit.route.is_some());
        }
        self.of_message(headers)
            .is_some_and(|(_, limit)| limit.is_per_topic)
    }

    /// Returns the lane of an event, or `None` if its Component has no limit. The messages whose topic
    /// cannot be read share one lane.
    pub fn lane(&self, path: &str, headers: &HeaderMap, body: &[u8]) -> Option<Lane> {
        let (name, limit) = self
            .of_message(headers)
            .or_else(|| self.of_binding(path, body))?;
        Some(limit.lane(name, || topic(path, body)))
    }

    /// Returns the lane of a streaming subscription, given its first message
    /// (`SubscribeTopicEventsRequestInitialAlpha1`).
    pub fn of_subscription(&self, request: &[u8]) -> Option<Lane> {
        let request = nested(request, 1).next()?.ok()?;
        let name = text(request, 1)?;
        Some(self.0.get(&name)?.lane(&name, || text(request, 2)))
    }

    fn of_message(&self, headers: &HeaderMap) -> Option<(&String, &EventLimit)> {
        let name = headers.get(PUBSUB_NAME)?.to_str().ok()?;
        self.0.get_key_value(name)
    }

    fn of_binding(&self, path: &str, body: &[u8]) -> Option<(&String, &EventLimit)> {
        if is_grpc_event(path) {
            let BindingName::Known(name) = BindingName::read(body) else {
                return None;
            };
            return self.0.get_key_value(name);
        }
        let is_route = |route: &str| route.trim_matches('/') == path.trim_matches('/');
        let mut limits = self.0.iter();
        limits.find(|(_, limit)| limit.route.as_deref().is_some_and(is_route))
    }
}

fn topic(path: &str, body: &[u8]) -> Option<String> {
    let field = match path.rsplit_once('/')?.1 {
        "OnTopicEvent" => TOPIC_FIELD,
        "OnBulkTopicEvent" | "OnBulkTopicEventAlpha1" => BULK_TOPIC_FIELD,
        _ => return Some(serde_json::from_slice::<JsonMessage>(body).ok()?.topic),
    };
    text(body.get(GRPC_PREFIX_BYTES..)?, field)
}

pub(crate) fn text(message: &[u8], field: u32) -> Option<String> {
    String::from_utf8(nested(message, field).next()?.ok()?.to_vec()).ok()
}

// === impl EventLimit ===

impl EventLimit {
    fn lane(&self, component: &str, topic: impl FnOnce() -> Option<String>) -> Lane {
        let has_topics = self.is_per_topic && self.route.is_none();
        let topic = has_topics.then(topic).flatten();
        Lane {
            id: rendezvous::hash(&[component, &topic.unwrap_or_default()]),
            events: self.events,
        }
    }
}

// === impl Lane ===

impl Lane {
    /// Parses a value of [`HEADER`]. Ignores further words, because a pod keeps its relay when its
    /// instance is upgraded.
    pub fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        Some(Self {
            id: words.next()?.parse().ok()?,
            events: words.next()?.parse().ok()?,
        })
    }
}

impl fmt::Display for Lane {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.id, self.events)
    }
}
