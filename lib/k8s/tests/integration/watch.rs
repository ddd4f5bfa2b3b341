//! Tests watches under network and API server failures. The clock is paused, and only advances when
//! all tasks are idle.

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
use trilby_fake_kube::{ApiServer, Condition, Reaction, Request};
use trilby_k8s::{Event, is_forbidden, list, watch, watch_optional, watch_reduced};

const PODS: &str = "/api/v1/namespaces/shop/pods";
const MINUTE: Duration = Duration::from_mins(1);

type Events = Pin<Box<dyn Stream<Item = Event<Pod>> + Send>>;

fn put(server: &ApiServer, name: &str) {
    server.put(PODS, json!({"metadata": {"name": name}}));
}

/// Formats an event as its type followed by the pod names.
fn describe(event: Event<Pod>) -> String {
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
    event
        .expect("an event should arrive in time")
        .map(describe)
        .unwrap()
}

/// Returns an API server that has a pod named `a`, and a watch that has already listed that pod.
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
async fn reports_changes_in_order() {
    let (server, mut events) = watched().await;
    put(&server, "b");
    server.delete(&format!("{PODS}/a"));
    assert_eq!(next(&mut events, MINUTE).await, "apply b");
    assert_eq!(next(&mut events, MINUTE).await, "delete a");
}

#[tokio::test(start_paused = true)]
async fn deeply_nested_object_does_not_break_watch() {
    let (server, mut events) = watched().await;
    let deep = (0..200).fold(json!({}), |inner, _| json!({"f:a": inner}));
    let metadata = json!({"name": "deep", "managedFields": [{"fieldsV1": deep}]});
    server.put(PODS, json!({"metadata": metadata}));
    assert_eq!(next(&mut events, MINUTE).await, "apply deep");
}

#[tokio::test(start_paused = true)]
async fn out_of_range_time_does_not_break_watch_or_list_and_annotations_are_unchanged() {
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
async fn reconnects_within_a_minute_when_connection_goes_silent() {
    let (server, mut events) = watched().await;
    server.network().strand();
    put(&server, "b");
    assert_eq!(next(&mut events, MINUTE).await, "apply b");
}

#[tokio::test(start_paused = true)]
async fn delivers_missed_changes_after_long_outage() {
    let (server, mut events) = watched().await;
    server.network().set(Condition::Silent);
    put(&server, "b");
    assert!(timeout(5 * 60 * MINUTE, events.next()).await.is_err());
    server.network().set(Condition::Normal);
    assert_eq!(next(&mut events, MINUTE).await, "apply b");
}

#[rstest]
#[case::silence(|| Reaction::Silence)]
#[case::an_error(|| Reaction::Reject { code: 500, retry_after: None })]
#[case::truncated_response(|| Reaction::Truncate)]
#[tokio::test(start_paused = true)]
async fn retries_failed_request(
    #[case] reaction: fn() -> Reaction,
    #[values(true, false)] watches: bool,
) {
    let server = ApiServer::new();
    put(&server, "a");
    let attempts = AtomicU32::new(0);
    server.react(move |request| {
        let is_target = request.is_watch() == watches;
        (is_target && attempts.fetch_add(1, Ordering::Relaxed) == 0).then(reaction)
    });
    let mut events: Events = Box::pin(watch(Api::all(server.client()), ListParams::default()));
    assert_eq!(next(&mut events, 2 * MINUTE).await, "reset a");
    // Wait long enough for the watch to receive at least a bookmark, which can then be truncated.
    sleep(10 * MINUTE).await;
    put(&server, "b");
    assert_eq!(next(&mut events, 2 * MINUTE).await, "apply b");
}

/// Checks that a list or watch request is retried if its response body stalls. The server keeps
/// responding to pings. Long silences are normal for a watch, so a watch is retried only after
/// kube's longer watch timeout.
#[rstest]
#[case::list(false, 2 * MINUTE)]
#[case::watch(true, 6 * MINUTE)]
#[tokio::test(start_paused = true)]
async fn retries_request_whose_body_stalls(#[case] watches: bool, #[case] within: Duration) {
    let server = ApiServer::new();
    let attempts = AtomicU32::new(0);
    server.react(move |request| {
        let is_target = request.is_watch() == watches;
        (is_target && attempts.fetch_add(1, Ordering::Relaxed) == 0).then_some(Reaction::Stall)
    });
    let mut events: Events = Box::pin(watch(Api::all(server.client()), ListParams::default()));
    assert_eq!(next(&mut events, within).await, "reset ");
    put(&server, "a");
    assert_eq!(next(&mut events, within).await, "apply a");
}

#[tokio::test(start_paused = true)]
async fn relists_when_resource_version_is_compacted() {
    let (server, mut events) = watched().await;
    server.network().set(Condition::Refusing);
    server.network().cut();
    put(&server, "b");
    server.compact();
    server.network().set(Condition::Normal);
    assert_eq!(next(&mut events, MINUTE).await, "reset a b");
}

#[tokio::test(start_paused = true)]
async fn honors_retry_after() {
    let server = ApiServer::new();
    let begun = Instant::now();
    server.react(move |_| {
        let busy = begun.elapsed() < Duration::from_secs(20);
        busy.then_some(Reaction::Reject {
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
            .filter(|request| is_list(request))
            .count(),
        4
    );
}

#[rstest]
#[case::all(false)]
#[case::watches(true)]
#[tokio::test(start_paused = true)]
async fn backs_off_while_server_fails_for_an_hour(#[case] only_watches: bool) {
    let (server, mut events) = watched().await;
    server.react(move |request| {
        let refused = Reaction::Reject {
            code: 500,
            retry_after: None,
        };
        (!only_watches || request.is_watch()).then_some(refused)
    });
    server.network().cut();
    server.take_requests();
    assert!(timeout(60 * MINUTE, events.next()).await.is_err());
    let requests = server.take_requests().len();
    assert!((120..=250).contains(&requests), "{requests}");
}

#[tokio::test(start_paused = true)]
async fn idle_watch_sends_one_request_per_five_minutes() {
    let (server, mut events) = watched().await;
    server.take_requests();
    assert!(timeout(60 * MINUTE, events.next()).await.is_err());
    let requests = server.take_requests();
    assert!(requests.len() <= 13, "{}", requests.len());
    assert!(requests.iter().all(Request::is_watch));
}

#[tokio::test(start_paused = true)]
async fn paginates_long_lists() {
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
        panic!("the first event should be a reset");
    };
    assert_eq!(names.len(), 201);
    let limits = server.take_requests();
    assert!(
        limits
            .iter()
            .filter(|request| is_list(request))
            .all(|request| request.query["limit"] == "100")
    );
}

/// Each case refuses all requests for some time, before or after the first list.
#[rstest]
#[case::starting_api_server(false, 2, false)]
#[case::missing_permission(false, 60, true)]
#[case::after_the_first_list(true, 600, false)]
#[tokio::test(start_paused = true)]
async fn kind_is_unavailable_only_if_it_is_forbidden_from_the_start(
    #[case] was_listed: bool,
    #[case] seconds: u64,
    #[case] is_unavailable: bool,
) {
    let server = ApiServer::new();
    let api = Api::<Pod>::all(server.client());
    let params = ListParams::default();
    let mut events = pin!(watch_optional(api, "Pod", params, is_forbidden, Some));
    if was_listed {
        events.next().await;
        put(&server, "a");
        server.compact();
    }
    let until = Instant::now() + Duration::from_secs(seconds);
    server.react(move |request| {
        let is_refused = is_list(request) && Instant::now() < until;
        is_refused.then(|| Reaction::Respond(403, json!({"code": 403})))
    });
    assert_eq!(events.next().await.unwrap().is_none(), is_unavailable);
}
