//! Tests of subscriptions to configuration stores.

use rstest::rstest;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{
    instance::{Fate, Instance, Replica},
    wire::{End, field},
};
use crate::{
    client::{Caller, Http},
    setup::{DEADLINE, until},
};

const SUBSCRIBE: &str = "/dapr.proto.runtime.v1.Dapr/SubscribeConfiguration";
const GET: &str = "/dapr.proto.runtime.v1.Dapr/GetConfiguration";
const UNSUBSCRIBE: &str = "/dapr.proto.runtime.v1.Dapr/UnsubscribeConfiguration";
const REQUEST: &[u8] = b"\x0a\x05store";
const STORE: &str = "/v1.0/configuration/store";

/// Encodes a map of items as the field with this number.
fn items(number: u8, items: &[(&str, &str)]) -> Vec<u8> {
    let entry = |(key, value): &(&str, &str)| {
        field(number, [field(1, key), field(2, field(1, value))].concat())
    };
    items.iter().flat_map(entry).collect()
}

fn update(id: &str, changed: &[(&str, &str)]) -> Vec<u8> {
    [field(1, id), items(2, changed)].concat()
}

async fn serve_read(replica: &mut Replica, stored: &[(&str, &str)]) {
    let read = replica.expect(GET, REQUEST).await;
    read.send(&items(1, stored));
    read.finish(0, "");
}

#[rstest]
#[tokio::test]
async fn grpc_subscriber_keeps_its_id_and_gets_what_it_has_missed(
    #[values(Fate::Drain, Fate::Crash)] fate: Fate,
) {
    let mut instance = Instance::start().await;
    let mut app = End::call(instance.relay, SUBSCRIBE, REQUEST).await;
    serve_read(&mut instance.old, &[("a", "1"), ("b", "1"), ("c", "1")]).await;
    let old = instance.old.expect(SUBSCRIBE, REQUEST).await;
    for message in [update("old", &[]), update("old", &[("a", "2"), ("b", "2")])] {
        old.send(&message);
        assert_eq!(app.next().await.unwrap(), message);
    }

    instance.replace(fate).await;
    let new = instance.new.expect(SUBSCRIBE, REQUEST).await;
    new.send(&update("new", &[]));
    old.canceled().await;
    serve_read(&mut instance.new, &[("a", "2"), ("b", "1"), ("c", "1")]).await;
    assert_eq!(app.next().await.unwrap(), update("old", &[("b", "1")]));
    new.send(&update("new", &[("c", "3")]));
    assert_eq!(app.next().await.unwrap(), update("old", &[("c", "3")]));

    let request = [REQUEST, &field(2, "old")].concat();
    let mut response = End::call(instance.relay, UNSUBSCRIBE, &request).await;
    assert_eq!(response.next().await.unwrap(), b"\x08\x01");
    assert_eq!(app.status().await, "0");
    new.canceled().await;
}

#[rstest]
#[case::clean(0, "")]
#[case::store_has_closed(2, "subscription with id old does not exist")]
#[tokio::test]
async fn grpc_subscriber_survives_the_shutdown_of_daprd(#[case] code: u8, #[case] message: &str) {
    let mut instance = Instance::start().await;
    let mut app = End::call(instance.relay, SUBSCRIBE, REQUEST).await;
    serve_read(&mut instance.old, &[]).await;
    let stopping = instance.old.expect(SUBSCRIBE, REQUEST).await;
    stopping.send(&update("old", &[]));
    assert_eq!(app.next().await.unwrap(), update("old", &[]));
    stopping.finish(code, message);
    let _restarted = instance.old.expect(SUBSCRIBE, REQUEST).await;
    assert!(app.is_quiet().await);
}

/// Posts an update as the daprd of `replica` does.
async fn post(replica: &Replica, id: &str, key: &str, value: &str) {
    let caller = Caller::new(replica.forwarder, Http::One);
    let body = json!({"id": id, "items": {key: {"value": value}}}).to_string();
    let path = format!("/configuration/store/{key}");
    assert_eq!(caller.call("POST", &path, &[], body).await.status, 200);
}

async fn expect_post(instance: &mut Instance, key: &str, item: Value) {
    let posted = timeout(DEADLINE, instance.posted.recv()).await.unwrap();
    let body = json!({"id": "old", "items": {key: item}});
    assert_eq!(posted, Some((format!("/configuration/store/{key}"), body)));
}

async fn expect_cancellation(replica: &Replica, id: &str) {
    let request = format!("GET {STORE}/{id}/unsubscribe");
    until(&request, async || replica.daprd.paths().contains(&request)).await;
}

#[rstest]
#[tokio::test]
async fn http_subscriber_keeps_its_id_and_gets_what_it_has_missed(
    #[values(Fate::Drain, Fate::Crash)] fate: Fate,
) {
    let mut instance = Instance::start().await;
    *instance.store.lock() = json!({"a": {"value": "1"}, "b": {"value": "1"}});
    let app = Caller::new(instance.relay, Http::One);
    let subscribed = app.get(&format!("{STORE}/subscribe?key=a&key=b")).await;
    assert_eq!(subscribed.body, r#"{"id":"old"}"#);
    post(&instance.old, "old", "a", "2").await;
    expect_post(&mut instance, "a", json!({"value": "2"})).await;

    *instance.store.lock() = json!({"a": {"value": "2"}});
    instance.replace(fate).await;
    expect_post(&mut instance, "b", json!({})).await;
    if fate == Fate::Drain {
        expect_cancellation(&instance.old, "old").await;
    }
    post(&instance.new, "new", "a", "3").await;
    expect_post(&mut instance, "a", json!({"value": "3"})).await;

    let canceled = app.get(&format!("{STORE}/old/unsubscribe")).await;
    assert_eq!(canceled.body, "{\"ok\":true}\n");
    expect_cancellation(&instance.new, "new").await;
}
