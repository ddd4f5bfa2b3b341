//! Watches over networks and with API servers that fail. The clock is paused: it moves on only when everybody waits.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a test may fail loudly"
)]

use std::{
    pin::{Pin, pin},
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use futures::{Stream, StreamExt};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams};
use rstest::rstest;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use trilby_faults::{ApiServer, Condition, Reaction, Request};
use trilby_k8s::{Event, list, watch, watch_reduced};

const PODS: &str = "/api/v1/namespaces/shop/pods";
const MINUTE: Duration = Duration::from_mins(1);

type Events = Pin<Box<dyn Stream<Item = Event<Pod>> + Send>>;

fn put(server: &ApiServer, name: &str) {
    server.put(PODS, json!({"metadata": {"name": name}}));
}

/// The event as a word and names.
fn told(event: Event<Pod>) -> String {
    match event {
        Event::Reset(all) => {
            let names: Vec<_> = all.iter().map(ResourceExt::name_any).collect();
            format!("reset {}", names.join(" "))
        }
        Event::Apply(pod) => format!("apply {}", pod.name_any()),
        Event::Delete(pod) => format!("delete {}", pod.name_any()),
    }
}

async fn next(events: &mut Events, within: Duration) -> String {
    let event = timeout(within, events.next()).await;
    event.expect("an event comes in time").map(told).unwrap()
}

/// A server with the pod `a`, and a watch that has listed it.
async fn watched() -> (ApiServer, Events) {
    let server = ApiServer::new();
    put(&server, "a");
    let mut events: Events = Box::pin(watch(Api::all(server.client()), ListParams::default()));
    assert_eq!(next(&mut events, MINUTE).await, "reset a");
    (server, events)
}

fn is_list(request: &Request) -> bool {
    request.method == "GET" && !request.is_watch()
}

#[tokio::test(start_paused = true)]
async fn changes_are_told_in_order() {
    let (server, mut events) = watched().await;
    put(&server, "b");
    server.delete(&format!("{PODS}/a"));
    assert_eq!(next(&mut events, MINUTE).await, "apply b");
    assert_eq!(next(&mut events, MINUTE).await, "delete a");
}

#[tokio::test(start_paused = true)]
async fn a_deeply_nested_object_stops_no_watch() {
    let (server, mut events) = watched().await;
    let deep = (0..200).fold(json!({}), |it, _| json!({"f:a": it}));
    let metadata = json!({"name": "deep", "managedFields": [{"fieldsV1": deep}]});
    server.put(PODS, json!({"metadata": metadata}));
    assert_eq!(next(&mut events, MINUTE).await, "apply deep");
}

#[tokio::test(start_paused = true)]
async fn an_out_of_range_time_stops_no_watch_or_list_and_annotations_are_unchanged() {
    let (server, mut events) = watched().await;
    let annotations = json!({"expiry-time": "9999-12-31"});
    let managed = json!([{"time": "10000-01-01T09:59:59Z"}]);
    let metadata = json!({"name": "late", "annotations": annotations, "managedFields": managed});
    server.put(PODS, json!({"metadata": metadata}));
    assert_eq!(next(&mut events, MINUTE).await, "apply late");
    let api = Api::<Pod>::all(server.client());
    let pods = api.list(&ListParams::default()).await.unwrap();
    assert_eq!(json!(pods.items[1].annotations()), annotations);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_lists_and_then_stays_silent_is_left_within_a_minute() {
    let (server, mut events) = watched().await;
    server.network().strand();
    put(&server, "b");
    assert_eq!(next(&mut events, MINUTE).await, "apply b");
}

#[tokio::test(start_paused = true)]
async fn a_network_that_comes_back_after_hours_brings_what_was_missed() {
    let (server, mut events) = watched().await;
    server.network().set(Condition::Silent);
    put(&server, "b");
    assert!(timeout(5 * 60 * MINUTE, events.next()).await.is_err());
    server.network().set(Condition::Normal);
    assert_eq!(next(&mut events, MINUTE).await, "apply b");
}

#[rstest]
#[case::silence(|| Reaction::Silence)]
#[case::an_error(|| Reaction::Refuse { code: 500, retry_after: None })]
#[case::half_an_answer(|| Reaction::Truncate)]
#[tokio::test(start_paused = true)]
async fn a_request_that_fails_is_repeated(
    #[case] reaction: fn() -> Reaction,
    #[values(true, false)] watches: bool,
) {
    let server = ApiServer::new();
    put(&server, "a");
    let asked = AtomicU32::new(0);
    server.react(move |request| {
        let meant = request.is_watch() == watches;
        (meant && asked.fetch_add(1, Ordering::Relaxed) == 0).then(reaction)
    });
    let mut events: Events = Box::pin(watch(Api::all(server.client()), ListParams::default()));
    assert_eq!(next(&mut events, 2 * MINUTE).await, "reset a");
    // The half of a bookmark, if nothing else.
    sleep(10 * MINUTE).await;
    put(&server, "b");
    assert_eq!(next(&mut events, 2 * MINUTE).await, "apply b");
}

/// The server still responds to pings. A silent watch is normal, so it has the longer limit of kube.
#[rstest]
#[case::list(false, 2 * MINUTE)]
#[case::watch(true, 6 * MINUTE)]
#[tokio::test(start_paused = true)]
async fn a_request_whose_body_stalls_is_repeated(#[case] watches: bool, #[case] within: Duration) {
    let server = ApiServer::new();
    let asked = AtomicU32::new(0);
    server.react(move |request| {
        let meant = request.is_watch() == watches;
        (meant && asked.fetch_add(1, Ordering::Relaxed) == 0).then_some(Reaction::Stall)
    });
    let mut events: Events = Box::pin(watch(Api::all(server.client()), ListParams::default()));
    assert_eq!(next(&mut events, within).await, "reset ");
    put(&server, "a");
    assert_eq!(next(&mut events, within).await, "apply a");
}

#[tokio::test(start_paused = true)]
async fn a_watch_from_a_forgotten_version_begins_with_a_new_list() {
    let (server, mut events) = watched().await;
    server.network().set(Condition::Refusing);
    server.network().cut();
    put(&server, "b");
    server.compact();
    server.network().set(Condition::Normal);
    assert_eq!(next(&mut events, MINUTE).await, "reset a b");
}

#[tokio::test(start_paused = true)]
async fn a_busy_server_is_asked_again_when_it_says() {
    let server = ApiServer::new();
    let begun = Instant::now();
    server.react(move |_| {
        let busy = begun.elapsed() < Duration::from_secs(20);
        busy.then_some(Reaction::Refuse {
            code: 429,
            retry_after: Some(7),
        })
    });
    let mut events: Events = Box::pin(watch(Api::all(server.client()), ListParams::default()));
    assert_eq!(next(&mut events, MINUTE).await, "reset ");
    assert_eq!(
        server
            .take_requests()
            .iter()
            .filter(|it| is_list(it))
            .count(),
        4
    );
}

#[rstest]
#[case::all(false)]
#[case::watches(true)]
#[tokio::test(start_paused = true)]
async fn a_server_that_fails_for_an_hour_is_not_flooded(#[case] only_watches: bool) {
    let (server, mut events) = watched().await;
    server.react(move |request| {
        let refused = Reaction::Refuse {
            code: 500,
            retry_after: None,
        };
        (!only_watches || request.is_watch()).then_some(refused)
    });
    server.network().cut();
    server.take_requests();
    assert!(timeout(60 * MINUTE, events.next()).await.is_err());
    let asked = server.take_requests().len();
    assert!((120..=250).contains(&asked), "{asked}");
}

#[tokio::test(start_paused = true)]
async fn a_watch_without_news_costs_a_request_in_five_minutes() {
    let (server, mut events) = watched().await;
    server.take_requests();
    assert!(timeout(60 * MINUTE, events.next()).await.is_err());
    let asked = server.take_requests();
    assert!(asked.len() <= 13, "{}", asked.len());
    assert!(asked.iter().all(Request::is_watch));
}

#[tokio::test(start_paused = true)]
async fn long_lists_come_in_pages() {
    let server = ApiServer::new();
    for number in 0..1001 {
        put(&server, &format!("pod-{number:04}"));
    }
    let all = list(Api::<Pod>::all(server.client()), ListParams::default());
    assert_eq!(all.count().await, 1001);
    assert_eq!(server.take_requests().len(), 3);

    let even = |pod: Pod| pod.name_any().ends_with(['0', '2']).then(|| pod.name_any());
    let api: Api<Pod> = Api::all(server.client());
    let mut events = pin!(watch_reduced(api, "Pod", ListParams::default(), even));
    let Some(Event::Reset(names)) = events.next().await else {
        panic!("the list comes first");
    };
    assert_eq!(names.len(), 201);
    let limits = server.take_requests();
    assert!(
        limits
            .iter()
            .filter(|it| is_list(it))
            .all(|it| it.query["limit"] == "100")
    );
}
