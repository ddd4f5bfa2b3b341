use proptest::prelude::*;
use rstest::rstest;
use trilby_proxy_core::app_config_drift::{AppConfigDrift, Digest};

use crate::pool::address;

fn http(body: &str) -> Digest {
    Digest::of_http(200, body.as_bytes())
}

#[rstest]
#[case::order(
    r#"[{"topic": "a", "routes": {"x": 1, "y": 2}}, {"topic": "b"}]"#,
    r#"[{"topic":"b"},{"routes":{"y":2,"x":1},"topic":"a"}]"#,
    true
)]
#[case::another_route(
    r#"[{"topic": "a", "route": "x"}]"#,
    r#"[{"topic": "a", "route": "y"}]"#,
    false
)]
#[case::order_of_routing_rules(
    r#"[{"topic": "a", "routes": {"rules": [{"match": "x"}, {"match": "y"}]}}]"#,
    r#"[{"topic": "a", "routes": {"rules": [{"match": "y"}, {"match": "x"}]}}]"#,
    false
)]
#[case::no_json("a", "b", false)]
fn equivalent_responses_have_the_same_digest(
    #[case] one: &str,
    #[case] other: &str,
    #[case] same: bool,
) {
    assert_eq!(http(one) == http(other), same);
}

#[test]
fn status_changes_digest() {
    assert_ne!(Digest::of_http(200, b""), Digest::of_http(404, b""));
    assert_ne!(
        Digest::of_grpc(None, b""),
        Digest::of_grpc(Some(b"12"), b"")
    );
}

/// Checks that the order of protobuf fields does not affect the digest. Each test message has two
/// subscriptions, one of which has a map with two entries.
#[test]
fn protobuf_field_order_does_not_change_digest() {
    let digest = |message: &[u8]| Digest::of_grpc(None, message);
    let one =
        b"\x0a\x11\x0a\x01p\x1a\x05\x0a\x01a\x10\x01\x1a\x05\x0a\x01b\x10\x02\x0a\x03\x0a\x01q";
    let other =
        b"\x0a\x03\x0a\x01q\x0a\x11\x1a\x05\x0a\x01b\x10\x02\x0a\x01p\x1a\x05\x0a\x01a\x10\x01";
    let another =
        b"\x0a\x03\x0a\x01q\x0a\x11\x1a\x05\x0a\x01a\x10\x02\x0a\x01p\x1a\x05\x0a\x01b\x10\x01";
    assert_eq!(digest(one), digest(other));
    assert_ne!(digest(one), digest(another));
}

/// Each message has one subscription, whose routes are two rules and a default route.
#[test]
fn order_of_routing_rules_changes_protobuf_digest() {
    let digest = |routes: [&[u8]; 3]| {
        Digest::of_grpc(None, &[b"\x0a\x0f\x2a\x0d", &*routes.concat()].concat())
    };
    let first = b"\x0a\x03\x0a\x01x";
    let second = b"\x0a\x03\x0a\x01y";
    let default = b"\x12\x01z";
    let original = digest([first, second, default]);
    assert_eq!(original, digest([default, first, second]));
    assert_ne!(original, digest([second, first, default]));
}

proptest! {
    #[test]
    fn any_bytes_have_a_digest(bytes: Vec<u8>) {
        prop_assert_eq!(Digest::of_grpc(None, &bytes), Digest::of_grpc(None, &bytes));
    }
}

#[test]
fn reports_drift_only_when_all_endpoints_agree() {
    let old = http("old");
    let new = http("new");
    let ready = [address(1), address(2)];
    let mut drift = AppConfigDrift::default();
    assert_eq!(drift.drift(&ready), None, "daprd has sent no request");
    drift.record_daprd("subscribe", old);
    assert_eq!(
        drift.missing(&ready),
        [(address(1), "subscribe"), (address(2), "subscribe")]
    );
    drift.record_endpoint(address(1), "subscribe", new);
    assert_eq!(drift.drift(&ready), None, "one endpoint has not responded");
    drift.record_endpoint(address(2), "subscribe", old);
    assert_eq!(drift.drift(&ready), None, "the endpoints disagree");
    assert_eq!(drift.missing(&ready), []);
    let ready = [address(1), address(3)];
    assert_eq!(drift.missing(&ready), [(address(3), "subscribe")]);
    drift.record_endpoint(address(3), "subscribe", new);
    let responses = drift.drift(&ready).unwrap();
    assert_eq!(drift.drift(&[]), None, "there are no ready endpoints");
    drift.record_daprd("subscribe", new);
    assert_eq!(drift.drift(&ready), None);
    assert_ne!(
        responses.next_revision(""),
        responses.next_revision("a"),
        "returning to an earlier configuration must produce a new revision"
    );
}
