//! Tests the streams of several pods on one replica.

use serde_json::json;

use super::{
    instance::Instance,
    wire::{End, TOPIC, field, with_id},
};

const ACTORS: &str = "/dapr.proto.runtime.v1.Dapr/SubscribeActorEventsAlpha1";

/// Opens a stream, and returns the ends of the app and of daprd.
async fn open(instance: &mut Instance, path: &str, request: &[u8]) -> [End; 2] {
    let mut app = End::call(instance.relay, path, request).await;
    let daprd = instance.old.expect(path, request).await;
    daprd.send(&field(1, ""));
    assert_eq!(app.next().await.unwrap(), field(1, ""));
    [app, daprd]
}

#[tokio::test]
async fn subscriber_gets_as_many_messages_at_once_as_from_a_sidecar() {
    let mut instance = Instance::start().await;
    let limits = json!({"bus": {"events": 2, "isPerTopic": false}});
    let forwarder = &instance.old.forwarding;
    forwarder.set_event_limits(serde_json::from_value(limits).unwrap());
    let request = |broker, topic| field(1, [field(1, broker), field(2, topic)].concat());
    let [mut app, mut daprd] = open(&mut instance, TOPIC, &request("bus", "a")).await;
    for id in ["1", "2", "3"] {
        daprd.send(&with_id(2, id));
    }
    assert_eq!(app.next().await.unwrap(), with_id(2, "1"));
    assert_eq!(app.next().await.unwrap(), with_id(2, "2"));
    assert!(app.is_quiet().await);

    let [mut unlimited, other] = open(&mut instance, TOPIC, &request("kafka", "a")).await;
    other.send(&with_id(2, "4"));
    assert_eq!(unlimited.next().await.unwrap(), with_id(2, "4"));

    app.send(&with_id(2, "2"));
    assert_eq!(daprd.next().await.unwrap(), with_id(2, "2"));
    assert_eq!(app.next().await.unwrap(), with_id(2, "3"));
}

#[tokio::test]
async fn actor_host_registers_again_after_daprd_has_removed_another_one() {
    let mut instance = Instance::start().await;
    let [old_request, new_request] = ["old", "new"].map(|name| with_id(1, name));
    let [old_pod, mut old] = open(&mut instance, ACTORS, &old_request).await;
    let [mut new_pod, mut new] = open(&mut instance, ACTORS, &new_request).await;
    drop(old_pod);
    assert_eq!(old.next().await, None);
    assert_eq!(new.next().await, None);
    new.finish(0, "");
    assert!(new_pod.is_quiet().await);
    assert!(!instance.old.has_call(), "daprd still removes the old pod");

    old.finish(0, "");
    let reopened = instance.old.expect(ACTORS, &new_request).await;
    reopened.send(&field(1, ""));
    reopened.send(&with_id(2, "1"));
    assert!(new_pod.next().await.is_some());
}
