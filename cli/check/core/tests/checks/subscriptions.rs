//! Tests the checks for Subscriptions that deliver no messages.

use rstest::rstest;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::{APP, ORDERS};

#[rstest]
#[case(json!(null), json!(null), true)]
#[case(json!(["checkout"]), json!(null), true)]
#[case(json!(null), json!(["checkout"]), true)]
#[case(json!(["checkout"]), json!(["other", "checkout"]), true)]
#[case(json!(["checkout"]), json!(["other"]), false)]
fn reports_duplicate_subscriptions_with_overlapping_scopes(
    #[case] one: Value,
    #[case] other: Value,
    #[case] is_reported: bool,
) {
    let mut cluster = Cluster::healthy();
    let spec = cluster.get(ORDERS)["spec"].take();
    cluster.patch(ORDERS, &json!({"scopes": one}));
    cluster.patch(
        "Subscription shop/second",
        &json!({"spec": spec, "scopes": other}),
    );
    assert_eq!(
        cluster.names().contains("DuplicateSubscription"),
        is_reported
    );
}

#[test]
fn subscriber_needs_an_app_port() {
    let mut cluster = Cluster::healthy();
    let metadata = json!({"annotations": {"dapr.io/app-port": null}});
    cluster.patch(APP, &json!({"spec": {"template": {"metadata": metadata}}}));
    assert_eq!(cluster.report().findings, []);
    cluster.patch(ORDERS, &json!({"scopes": ["checkout"]}));
    assert_eq!(cluster.names(), ["NoAppPort"].into());
}
