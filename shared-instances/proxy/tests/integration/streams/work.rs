//! Tests of workers, of subscribers to topics, and of actor streams.

use std::{net::SocketAddr, sync::atomic::Ordering::SeqCst};

use hyper::body::Frame;
use rstest::rstest;
use tokio::{join, time::sleep};
use trilby_proxy::{guard::Guard, metrics::Metrics};

use super::{
    instance::{Fate, Instance, Replica},
    wire::{End, QUIET, TOPIC, field, with_id},
};
use crate::setup::{bare, open_guard, port, until};

const WORK: &str = "/TaskHubSidecarService/GetWorkItems";
const TURN_RESULT: &str = "/TaskHubSidecarService/CompleteOrchestratorTask";
const ACTIVITY_RESULT: &str = "/TaskHubSidecarService/CompleteActivityTask";
const ACTORS: &str = "/dapr.proto.runtime.v1.Dapr/SubscribeActorEventsAlpha1";
const REQUEST: &[u8] = b"\x0a\x03abc";
const CONFIRMATION: &[u8] = b"\x0a\x00";

/// Returns daprd's end of a bidirectional stream, which it has confirmed.
async fn confirm(replica: &mut Replica, path: &str) -> End {
    let stream = replica.expect(path, REQUEST).await;
    stream.send(CONFIRMATION);
    stream
}

/// Returns the instance, the app's end of a new stream, and the end of the old daprd.
async fn open(path: &str) -> (Instance, End, End) {
    let mut instance = Instance::start().await;
    let mut app = End::call(instance.relay, path, REQUEST).await;
    let old = instance.old.expect(path, REQUEST).await;
    if path != WORK {
        old.send(CONFIRMATION);
        assert_eq!(app.next().await.unwrap(), CONFIRMATION);
    }
    (instance, app, old)
}

async fn pass(from: &End, to: &mut End, message: &[u8]) {
    from.send(message);
    assert_eq!(to.next().await.unwrap(), message);
}

/// Sends a worker's result, which must reach `replica`.
async fn complete(relay: SocketAddr, path: &str, result: &[u8], replica: &mut Replica) {
    let accept = async { replica.expect(path, result).await.finish(0, "") };
    let (mut call, ()) = join!(End::call(relay, path, result), accept);
    assert_eq!(call.status().await, "0");
}

#[rstest]
#[tokio::test]
async fn subscriber_continues_with_whole_messages(#[values(Fate::Drain, Fate::Crash)] fate: Fate) {
    let (mut instance, mut app, old) = open(TOPIC).await;
    old.send_frame(Frame::data(b"\0\0\0\0\x09half".as_slice().into()));
    instance.replace(fate).await;
    let mut new = confirm(&mut instance.new, TOPIC).await;
    pass(&new, &mut app, &with_id(2, "event")).await;
    pass(&app, &mut new, &with_id(2, "event")).await;
}

#[rstest]
#[tokio::test]
async fn acknowledgment_reaches_only_the_daprd_that_awaits_it(
    #[values(Fate::Drain, Fate::Crash)] fate: Fate,
) {
    let (mut instance, mut app, mut old) = open(TOPIC).await;
    pass(&old, &mut app, &with_id(2, "early")).await;
    instance.replace(fate).await;
    let mut new = confirm(&mut instance.new, TOPIC).await;
    pass(&new, &mut app, &with_id(2, "late")).await;
    app.send(&with_id(2, "early"));
    pass(&app, &mut new, &with_id(2, "late")).await;
    if fate == Fate::Drain {
        assert_eq!(old.next().await.unwrap(), with_id(2, "early"));
        old.finish(2, "stream closed");
        pass(&new, &mut app, &with_id(2, "last")).await;
    }
}

#[rstest]
#[case::worker(WORK, 1, "shutting down")]
#[case::topic(TOPIC, 2, "stream closed")]
#[case::actors(ACTORS, 0, "")]
#[tokio::test]
async fn reopens_a_stream_that_a_stopping_daprd_closes(
    #[case] path: &str,
    #[case] code: u8,
    #[case] message: &str,
) {
    let (mut instance, mut app, old) = open(path).await;
    old.finish(code, message);
    let starting = instance.old.expect(path, REQUEST).await;
    starting.finish(3, "the component has not been loaded");
    let _running = instance.old.expect(path, REQUEST).await;
    assert!(app.is_quiet().await);
}

#[rstest]
#[case::worker(
    WORK,
    14,
    "unable to establish work item stream at this time: no store"
)]
#[case::topic(TOPIC, 7, "denied")]
#[tokio::test]
async fn app_gets_the_refusal_of_its_request(
    #[case] path: &str,
    #[case] code: u8,
    #[case] message: &str,
) {
    let mut instance = Instance::start().await;
    let mut app = End::call(instance.relay, path, REQUEST).await;
    let stream = instance.old.expect(path, REQUEST).await;
    stream.finish(code, message);
    assert_eq!(app.status().await, code.to_string());
}

#[tokio::test]
async fn daprd_gets_the_last_acknowledgment_of_a_subscriber_that_leaves() {
    let (instance, mut app, mut old) = open(TOPIC).await;
    pass(&old, &mut app, &with_id(2, "event")).await;
    app.send(&with_id(2, "event"));
    app.close_half();
    assert_eq!(old.next().await.unwrap(), with_id(2, "event"));
    assert_eq!(old.next().await, None);
    old.finish(0, "");
    assert_eq!(app.status().await, "0");
    assert!(!instance.old.has_call());
}

#[tokio::test]
async fn worker_that_leaves_cancels_its_upstream() {
    let (_instance, app, old) = open(WORK).await;
    drop(app);
    old.canceled().await;
}

#[tokio::test]
async fn stream_does_not_keep_the_only_daprd_from_exiting() {
    let (mut instance, mut app, old) = open(TOPIC).await;
    instance.old.health.store(500, SeqCst);
    old.canceled().await;
    instance.old.health.store(204, SeqCst);
    let restarted = confirm(&mut instance.old, TOPIC).await;
    pass(&restarted, &mut app, &with_id(2, "event")).await;
}

#[tokio::test]
async fn worker_moves_when_the_drain_begins_and_finishes_its_activity() {
    let (mut instance, mut app, old) = open(WORK).await;
    let activity = field(2, [with_id(4, "order"), vec![5 << 3, 7]].concat());
    pass(&old, &mut app, &activity).await;
    instance.replace(Fate::Drain).await;
    let new = instance.new.expect(WORK, REQUEST).await;
    pass(&new, &mut app, &with_id(1, "other")).await;
    let relay = instance.relay;
    complete(relay, TURN_RESULT, &field(1, "other"), &mut instance.new).await;
    let result = [field(1, "order"), vec![2 << 3, 7]].concat();
    complete(relay, ACTIVITY_RESULT, &result, &mut instance.old).await;
    old.canceled().await;
    assert!(app.is_quiet().await);
}

#[tokio::test]
async fn result_of_an_earlier_turn_does_not_reach_the_new_daprd() {
    let (mut instance, mut app, old) = open(WORK).await;
    let turn = with_id(1, "order");
    pass(&old, &mut app, &turn).await;
    instance.replace(Fate::Crash).await;
    let new = instance.new.expect(WORK, REQUEST).await;
    new.send(&turn);
    assert!(app.is_quiet().await, "the two results would look alike");

    let mut stale = End::call(instance.relay, TURN_RESULT, &field(1, "order")).await;
    assert_eq!(stale.next().await.unwrap(), b"");
    assert_eq!(app.next().await.unwrap(), turn);
    let fresh = [field(1, "order"), field(2, "actions")].concat();
    complete(instance.relay, TURN_RESULT, &fresh, &mut instance.new).await;
}

#[rstest]
#[tokio::test]
async fn wait_for_a_workflow_outlives_its_replica(#[values(Fate::Drain, Fate::Crash)] fate: Fate) {
    const WAIT: &str = "/TaskHubSidecarService/WaitForInstanceCompletion";
    let mut instance = Instance::start().await;
    let call = End::call(instance.relay, WAIT, REQUEST);
    let replace = async {
        let is_waiting = async || instance.old.daprd.paths().contains(&format!("POST {WAIT}"));
        until("the old daprd has the call", is_waiting).await;
        instance.replace(fate).await;
        instance.new.expect(WAIT, REQUEST).await
    };
    let (mut app, new) = join!(call, replace);
    pass(&new, &mut app, &field(2, "completed")).await;
}

#[tokio::test]
async fn actor_calls_with_equal_ids_get_their_own_responses() {
    // Decoders use the last ID, which the relay appends.
    let id = |message: Vec<u8>| {
        let start = message.iter().rposition(|byte| *byte == 0x0a).unwrap();
        String::from_utf8(message[start + 2..].to_vec()).unwrap()
    };
    let (mut instance, mut app, mut old) = open(ACTORS).await;
    old.send(&with_id(2, "1"));
    let early = id(app.next().await.unwrap());
    instance.replace(Fate::Drain).await;
    let mut new = confirm(&mut instance.new, ACTORS).await;
    new.send(&with_id(2, "1"));
    let late = id(app.next().await.unwrap());
    for (daprd, known, kind) in [(&mut old, early, 2), (&mut new, late, 6)] {
        app.send(&with_id(kind, &known));
        let response = daprd.next().await.unwrap();
        assert_eq!(response[0] >> 3, kind);
        assert_eq!(id(response), "1");
    }
}

#[tokio::test]
async fn worker_without_a_relay_gets_a_clean_end_once_another_replica_is_ready() {
    let mut instance = Instance::start().await;
    let replica = &mut instance.old;
    replica.router.set_pods(Vec::new());
    let guard = Guard::new(open_guard(), replica.router.clone(), Metrics::default());
    let listener = port(100);
    let address = listener.address().unwrap();
    tokio::spawn(guard.serve(
        listener,
        None,
        replica.daprd.address,
        replica.lifetime.clone(),
    ));
    let (mut app, old) = join!(
        End::call(address, WORK, REQUEST),
        replica.expect(WORK, REQUEST)
    );

    replica.lifetime.draining.cancel();
    sleep(5 * QUIET).await;
    pass(&old, &mut app, &with_id(1, "order")).await;
    replica.router.set_pods(bare(&[address]));
    assert_eq!(app.status().await, "0");
    old.canceled().await;
}
