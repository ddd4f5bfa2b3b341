use std::time::Duration;

use http::HeaderMap;
use serde_json::json;
use trilby_proxy_core::{
    endpoint::{Destination, Endpoint},
    hold_queue::Bounds,
    lanes::{EventLimits, Lane},
    pool::{Locality, Pool},
    route::Route,
    routing::{Next, Reservation, Routing},
};

const CALLBACK: &str = "/dapr.proto.runtime.v1.AppCallback";

fn lane(pubsub: &str, path: &str, body: &[u8]) -> Option<Lane> {
    let limits = json!({
        "redis": {"events": 10, "isPerTopic": false},
        "rabbit": {"events": 1, "isPerTopic": true},
        "queue": {"events": 1, "isPerTopic": true, "route": "/jobs"},
    });
    let limits: EventLimits = serde_json::from_value(limits).unwrap();
    let mut headers = HeaderMap::new();
    if !pubsub.is_empty() {
        headers.insert("pubsubname", pubsub.parse().unwrap());
    }
    let needs_body = limits.needs_body(path, &headers);
    limits.lane(path, &headers, if needs_body { body } else { b"" })
}

#[test]
fn topics_share_a_lane_only_if_they_share_a_limit() {
    let of_topics = |pubsub| {
        [br#"{"topic":"a"}"#, br#"{"topic":"b"}"#].map(|body| lane(pubsub, "/in", body).unwrap())
    };
    let [first, second] = of_topics("redis");
    assert_eq!(first, second);
    assert_eq!(Lane::parse(&first.to_string()), Some(first));
    let [first, second] = of_topics("rabbit");
    assert_ne!(first, second);
    let path = format!("{CALLBACK}/OnTopicEvent");
    assert_eq!(lane("rabbit", &path, b"\0\0\0\0\x03\x32\x01a"), Some(first));
    assert_eq!(lane("kafka", "/in", b"{}"), None);
}

#[test]
fn binding_has_one_lane_over_both_protocols() {
    let over_http = lane("", "/jobs", br#"{"topic":"a"}"#).unwrap();
    let path = format!("{CALLBACK}/OnBindingEvent");
    assert_eq!(
        lane("", &path, b"\0\0\0\0\x07\x0a\x05queue"),
        Some(over_http)
    );
    assert_eq!(lane("", "/other", b""), None);
}

#[test]
fn event_goes_to_the_pod_with_room_in_its_lane() {
    let locality = Locality {
        node: Some("here".into()),
        zone: None,
        spill: 100,
    };
    let bounds = Bounds {
        calls: 0,
        call: Duration::ZERO,
        once: Duration::ZERO,
    };
    let mut routing = Routing::new(Pool::new(locality, false), bounds);
    let [near, far] = [1, 2].map(|host| Destination::Relay(([10, 0, 0, host], 1).into()));
    let on_this_node = Endpoint {
        node: Some("here".into()),
        ..Endpoint::bare(near)
    };
    routing.set_pods(vec![on_this_node, Endpoint::bare(far)]);
    let route = Route::Event {
        source: None,
        lane: lane("redis", "/in", b""),
    };
    let begin = |routing: &mut Routing| match routing.begin(&route, crate::pool::now()) {
        Ok(Next::Send(event)) => event,
        other => panic!("{other:?}"),
    };
    let events = [begin(&mut routing), begin(&mut routing)];
    assert_eq!(events.each_ref().map(Reservation::destination), [near, far]);
    routing.end(&events[1]);
    assert_eq!(begin(&mut routing).destination(), far);
}
