//! Identifies the subscription or the input binding that an event comes from.

use std::collections::BTreeSet;

use http::Method;
use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::{
    api::message::nested,
    lanes::{GRPC_PREFIX_BYTES, text},
    rendezvous,
};

pub(crate) const SUBSCRIBE: &str = "/dapr/subscribe";
pub(crate) const CALLBACK: &str = "/dapr.proto.runtime.v1.AppCallback/";
/// The numbers of the fields `pubsub_name`, `topic` and `path` of `TopicEventRequest`
/// (`dapr/proto/runtime/v1/appcallback.proto`).
const EVENT_FIELDS: [u32; 3] = [8, 6, 9];
/// The same fields of `TopicEventBulkRequest`.
const BULK_FIELDS: [u32; 3] = [5, 4, 7];

/// A subscription or an input binding, as the app distinguishes them. An HTTP app selects the handler
/// by the route. A gRPC app selects it by the Component, the topic and the route.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source(u64);

/// The sources that an app declares in one response.
pub type Sources = BTreeSet<Source>;

/// Returns the method of the startup request with this path.
pub fn request_method(path: &str) -> Method {
    match path {
        SUBSCRIBE => Method::GET,
        _ if is_grpc(path) => Method::POST,
        _ => Method::OPTIONS,
    }
}

/// Returns true if a request from daprd asks whether an HTTP app accepts the events of an input
/// binding. daprd sends this request only once (`pkg/runtime/processor/binding/input.go`).
pub fn is_binding_query(method: &str) -> bool {
    method == "OPTIONS"
}

/// Returns true if this status of the response to a binding query accepts the binding (Dapr:
/// `pkg/runtime/processor/binding/send.go`).
pub(crate) const fn accepts_binding(status: u16) -> bool {
    matches!(status, 200..300 | 405)
}

/// Returns the sources that the app declares in its response to one of daprd's startup requests.
pub fn declared(method: &str, path: &str, status: u16, body: &[u8]) -> Sources {
    if is_binding_query(method) {
        let route = accepts_binding(status).then(|| Source::route(path));
        return route.into_iter().collect();
    }
    // Both gRPC responses have one repeated field.
    let items = || nested(body.get(GRPC_PREFIX_BYTES..).unwrap_or_default(), 1).flatten();
    match path.strip_prefix(CALLBACK) {
        Some("ListInputBindings") => {
            let names = items().filter_map(|name| str::from_utf8(name).ok());
            names.map(Source::binding).collect()
        }
        Some("ListTopicSubscriptions") => items().flat_map(topics).collect(),
        None if path == SUBSCRIBE => {
            let subscriptions: Vec<Value> = serde_json::from_slice(body).unwrap_or_default();
            let routes = subscriptions.iter().flat_map(routes);
            routes.map(Source::route).collect()
        }
        _ => Sources::new(),
    }
}

/// Returns a source for each route of a `TopicSubscription`. Without routes, its events have an empty
/// path (Dapr: `pkg/runtime/pubsub/subscriptions.go`).
fn topics(subscription: &[u8]) -> Vec<Source> {
    let routes = nested(subscription, 5).flatten().next().unwrap_or_default();
    let rules = nested(routes, 1).flatten();
    let rules = rules.map(|rule| text(rule, 2).unwrap_or_default());
    let mut paths: Vec<String> = rules.chain(text(routes, 2)).collect();
    if paths.is_empty() {
        paths.push(String::new());
    }
    let [component, topic] = [1, 2].map(|field| text(subscription, field).unwrap_or_default());
    let source = |path: &String| Source::topic([&component, &topic, path]);
    paths.iter().map(source).collect()
}

/// Returns the routes of an HTTP subscription.
fn routes(subscription: &Value) -> impl Iterator<Item = &str> {
    let routes = field(subscription, "routes");
    let rules = field(routes, "rules").as_array().into_iter().flatten();
    rules
        .map(|rule| field(rule, "path"))
        .chain([field(routes, "default"), field(subscription, "route")])
        .filter_map(Value::as_str)
        .filter(|route| !route.is_empty())
}

/// Go matches the names of JSON fields without regard to case.
fn field<'a>(object: &'a Value, name: &str) -> &'a Value {
    let mut fields = object.as_object().into_iter().flatten();
    let found = fields.find(|(key, _)| key.eq_ignore_ascii_case(name));
    found.map_or(&Value::Null, |(_, value)| value)
}

impl Source {
    /// Returns the source of an event. `body` is needed only if [`is_grpc`] is true for `path`.
    pub fn of_event(path: &str, body: &[u8]) -> Option<Self> {
        if !is_grpc(path) {
            return Some(Self::route(path));
        }
        let message = body.get(GRPC_PREFIX_BYTES..)?;
        let fields = match path.rsplit_once('/')?.1 {
            "OnBindingEvent" => return Some(Self::binding(&text(message, 1)?)),
            "OnTopicEvent" => EVENT_FIELDS,
            "OnBulkTopicEvent" | "OnBulkTopicEventAlpha1" => BULK_FIELDS,
            _ => return None,
        };
        let names = fields.map(|field| text(message, field).unwrap_or_default());
        Some(Self::topic(names.each_ref()))
    }

    fn route(route: &str) -> Self {
        let path = route.split('?').next().unwrap_or_default();
        let path = percent_decode_str(path).decode_utf8_lossy();
        Self(rendezvous::hash(&["route", path.trim_matches('/')]))
    }

    fn binding(name: &str) -> Self {
        Self(rendezvous::hash(&["binding", name]))
    }

    fn topic([component, topic, path]: [&String; 3]) -> Self {
        Self(rendezvous::hash(&["topic", component, topic, path]))
    }
}

/// Returns true for the methods of a gRPC app, including those of its alpha service.
pub fn is_grpc(path: &str) -> bool {
    path.starts_with(CALLBACK.trim_end_matches('/'))
}
