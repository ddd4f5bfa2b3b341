use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use serde_json::json;
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::advance;

use super::*;

const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);

fn component(namespace: &str, name: &str) -> Resource {
    let object = json!({"metadata": {"namespace": namespace, "name": name}});
    Resource::new(Kind::Component, object).unwrap()
}

#[test]
fn each_kind_has_its_store() {
    let stores = Stores::default();
    assert_eq!(Kind::ALL.map(|kind| stores.of(kind).kind()), Kind::ALL);
}

#[tokio::test]
async fn subscription_receives_own_namespace_and_is_removed_when_dropped() {
    let store = Store::new(Kind::Component);
    store.reset(vec![component("shop", "old")]);
    drop(store.subscribe("shop", ADDRESS, None));
    let mut stream = store.subscribe("shop", ADDRESS, None);
    assert_eq!(store.state.lock().streams.len(), 1);
    store.apply(component("bank", "other"));
    store.apply(component("shop", "new"));
    assert_eq!(stream.next().await.new.unwrap().name(), "new");
}

#[tokio::test]
async fn replays_recent_writes_after_fresh_changes() {
    let written = |name: &str, time: &str| {
        let metadata = json!({"namespace": "shop", "name": name, "creationTimestamp": time});
        Resource::new(Kind::Resiliency, json!({"metadata": metadata})).unwrap()
    };
    let store = Store::new(Kind::Resiliency);
    store.reset(vec![
        written("old", "2026-01-01T00:00:59Z"),
        written("new", "2026-01-01T00:01:00Z"),
    ]);
    let mut stream = store.subscribe("shop", ADDRESS, "2026-01-01T00:01:00Z".parse().ok());
    store.apply(written("newer", "2026-01-01T00:02:00Z"));
    for (name, known) in [("newer", false), ("new", true)] {
        let change = stream.next().await;
        assert_eq!(change.may_be_known, known);
        assert_eq!(change.new.unwrap().name(), name);
    }
}

/// Checks that recent deletions are replayed, unless the resource was recreated. A sidecar can
/// miss a deletion in two cases. The sidecar listed the resource just before the deletion, or
/// the operator exited before sending the deletion.
#[tokio::test(start_paused = true)]
async fn replays_recent_deletions_unless_recreated() {
    let store = Store::new(Kind::Resiliency);
    store.reset(Vec::new());
    let named = |name| {
        let metadata = json!({"namespace": "shop", "name": name});
        Resource::new(Kind::Resiliency, json!({"metadata": metadata})).unwrap()
    };
    let delete = |name| {
        store.apply(named(name));
        store.delete(&named(name));
    };
    delete("before");
    advance(Duration::from_secs(2)).await;
    let since = now() - Duration::from_secs(1);
    ["back", "after"].into_iter().for_each(delete);
    store.apply(named("back"));
    let mut stream = store.subscribe("shop", ADDRESS, Some(since));
    assert_eq!(stream.next().await.old.unwrap().name(), "after");
    assert_eq!(stream.queue.changes.lock().pop(), None);
    (0..2 * MAX_DELETED).for_each(|_| delete("many"));
    assert_eq!(store.state.lock().deleted.len(), MAX_DELETED);
    advance(2 * MAX_ROLLING_RESTART).await;
    delete("last");
    assert_eq!(store.state.lock().deleted.len(), 1);
}

#[tokio::test]
async fn observers_are_notified_of_all_events() {
    let store = Store::new(Kind::Component);
    let (observer, mut names) = unbounded_channel();
    let mut notified = || {
        let names = std::iter::from_fn(|| names.try_recv().ok());
        names
            .map(|key: ObjectKey<Kind>| key.name.to_string())
            .collect::<Vec<_>>()
    };
    store.reset(vec![component("shop", "a"), component("shop", "b")]);
    store.notify(observer);
    assert_eq!(notified(), ["a", "b"]);
    store.apply(component("shop", "a"));
    assert_eq!(notified(), ["a"]);
    store.delete(&component("shop", "a"));
    assert_eq!(notified(), ["a"]);
    store.reset(Vec::new());
    assert_eq!(notified(), ["b"]);
}

#[tokio::test]
async fn available_waits_for_api_server_response() {
    let store = Store::new(Kind::McpServer);
    let (availability, ()) = tokio::join!(store.available(), async { store.set_missing() });
    assert_eq!(availability, Availability::Missing);
    store.reset(Vec::new());
    assert_eq!(store.available().await, Availability::Listed);
}
