use std::time::Duration;

use prost::encoding::bytes;
use rstest::rstest;
use trilby_proxy_core::{
    endpoint::{Destination, Endpoint},
    hold_queue::{Bounds, CallKind, HoldTimer},
    pool::{Locality, Pool},
    route::Route,
    routing::{Next, Routing},
    sources::{Source, Sources, declared},
};

use crate::pool::now;

const CALLBACK: &str = "/dapr.proto.runtime.v1.AppCallback";

fn message(fields: &[(u32, &[u8])]) -> Vec<u8> {
    let mut encoded = Vec::new();
    for (number, content) in fields {
        bytes::encode(*number, &content.to_vec(), &mut encoded);
    }
    encoded
}

/// The length in the prefix is not read.
fn framed(fields: &[(u32, &[u8])]) -> Vec<u8> {
    [vec![0; 5], message(fields)].concat()
}

#[rstest]
#[case::rule(b"large", true)]
#[case::default(b"other", true)]
#[case::renamed(b"small", false)]
fn grpc_source_includes_the_route(#[case] path: &[u8], #[case] expected: bool) {
    let routes = message(&[(1, &message(&[(2, b"large")])), (2, b"other")]);
    let subscription = message(&[(1, b"broker"), (2, b"orders"), (5, &routes)]);
    let list = format!("{CALLBACK}/ListTopicSubscriptions");
    let sources = declared("POST", &list, 200, &framed(&[(1, &subscription)]));
    let single = framed(&[(6, b"orders"), (7, b"data"), (8, b"broker"), (9, path)]);
    let bulk = framed(&[(4, b"orders"), (5, b"broker"), (7, path)]);
    for (method, event) in [
        ("/OnTopicEvent", single),
        ("Alpha/OnBulkTopicEventAlpha1", bulk),
    ] {
        let source = Source::of_event(&format!("{CALLBACK}{method}"), &event).unwrap();
        assert_eq!(sources.contains(&source), expected, "{method}");
    }
}

#[rstest]
#[case::route(r#"[{"route": "in"}]"#)]
#[case::other_case(r#"[{"Routes": {"Default": "/in"}}]"#)]
#[case::rule(r#"[{"routes": {"rules": [{"match": "true", "path": "/in?a=b"}]}}]"#)]
fn http_source_is_the_route(#[case] response: &str) {
    let sources = declared("GET", "/dapr/subscribe", 200, response.as_bytes());
    assert_eq!(sources, [Source::of_event("/in", &[]).unwrap()].into());
}

#[test]
fn event_without_a_handler_restarts_daprd_only_when_it_is_overdue() {
    let limit = Duration::from_secs(45);
    let bounds = Bounds {
        calls: 0,
        call: limit,
        once: limit,
    };
    let mut routing = Routing::new(Pool::new(Locality::default(), false), bounds);
    let pod = Destination::Relay(([10, 0, 0, 1], 1).into());
    routing.set_pods(vec![Endpoint::bare(pod)]);
    let sources = declared("OPTIONS", "/in", 200, &[]);
    routing.handlers_mut().record_daprd("/in".into(), sources);
    let route = Route::Event {
        source: Source::of_event("/in", &[]),
        lane: None,
    };
    let start = now();
    let mut timer = HoldTimer::new(CallKind::Event, start);
    for (time, lacks_pod) in [(start, false), (start + limit, true)] {
        let Ok(Next::Ask(request, path)) = routing.begin(&route, time) else {
            panic!("the pod must be asked");
        };
        routing.begin(&route, time).unwrap_err();
        routing
            .handlers_mut()
            .record(pod, path, Sources::new(), time);
        routing.end(&request);
        let reason = routing.begin(&route, time).unwrap_err();
        let wait = routing.wait(&mut timer, &route, reason, time).unwrap();
        assert_eq!(wait.lacks_pod, lacks_pod);
    }
}
