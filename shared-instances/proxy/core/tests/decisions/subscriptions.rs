use trilby_proxy_core::subscriptions::{Subscription, Subscriptions, cancellation};

use crate::pool::address;

/// Returns a table with one subscription that another replica has passed on.
fn passed_on() -> Subscriptions {
    let subscription = Subscription {
        id: "first".to_owned(),
        request: "/v1.0/configuration/store/subscribe?key=a".to_owned(),
        subscriber: address(1).ip().unwrap(),
        is_pod: false,
        is_resumed: false,
    };
    let mut table = Subscriptions::default();
    table.insert("second".to_owned(), subscription);
    table
}

#[test]
fn pod_cancels_with_its_first_id() {
    let (daprd_id, subscription) = passed_on().remove("first").unwrap();
    let path = cancellation(&subscription.request, &daprd_id);
    assert_eq!(path, "/v1.0/configuration/store/second/unsubscribe");
}

#[test]
fn subscription_ends_only_after_its_pod_was_listed() {
    let mut table = passed_on();
    assert!(table.remove_orphans(|_| false).is_empty());
    assert!(table.remove_orphans(|_| true).is_empty());
    assert_eq!(table.remove_orphans(|_| false).len(), 1);
}
