use rstest::rstest;
use serde_json::Value;
use trilby_fake_kube::{ApiServer, Reaction, Request};

use super::*;

const PODS: &str = "/api/v1/namespaces/shop/pods";

fn uid_of(pod: &str) -> String {
    format!("uid-of-{pod}")
}

fn pod(name: &str, container: &str, owner: Option<&str>) -> Value {
    let owner = owner.map(|name| {
        json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": name, "controller": true})
    });
    json!({
        "metadata": {
            "name": name,
            "namespace": "shop",
            "uid": uid_of(name),
            "annotations": {"dapr.io/enabled": "true"},
            "ownerReferences": owner.into_iter().collect::<Vec<_>>(),
        },
        "spec": {"containers": [{"name": container}]},
    })
}

/// Returns a fake API server with the given pods and an injector that has `ready` ready replicas.
fn cluster(ready: i32, pods: &[Value]) -> ApiServer {
    let server = ApiServer::new();
    let metadata = json!({"name": "injector", "labels": {"app": "dapr-sidecar-injector"}});
    let injector = json!({"metadata": metadata, "status": {"readyReplicas": ready}});
    server.put("/apis/apps/v1/namespaces/dapr-system/deployments", injector);
    for pod in pods {
        server.put(PODS, pod.clone());
    }
    server
}

#[expect(
    clippy::disallowed_methods,
    reason = "tests have no `Process` to spawn tasks on"
)]
fn watchdog(server: &ApiServer, evictions_per_minute: i64, labels_pods: bool) -> Watchdog {
    let flags = Flags {
        watch_interval: Schedule::Once,
        max_pod_restarts_per_minute: evictions_per_minute,
        watchdog_can_patch_pod_labels: labels_pods,
        ..trilby_config::args::parse_from(["operator".into()]).unwrap()
    };
    let pods = Pods::new(server.client(), None);
    let followed = pods.clone();
    tokio::spawn(async move { followed.follow(Duration::ZERO).await });
    let events = Events::new(server.client(), "test");
    Watchdog::new(
        server.client(),
        "dapr-system".to_owned(),
        flags,
        pods,
        events,
    )
}

/// Returns the method and path of each write request. Asserts that each eviction has the pod's UID
/// as a precondition.
fn writes(server: &ApiServer) -> Vec<String> {
    let requests = server.take_requests().into_iter();
    let writes = requests.filter(|request| request.method != "GET");
    let write = |request: Request| {
        let uid = &request.body["deleteOptions"]["preconditions"]["uid"];
        let evicted = request.path.strip_suffix("/eviction");
        let evicted = evicted.and_then(|pod| pod.rsplit('/').next());
        assert_eq!(uid.as_str(), evicted.map(uid_of).as_deref());
        format!("{} {}", request.method, request.path)
    };
    writes.map(write).collect()
}

const EVICT: &str = "POST /api/v1/namespaces/shop/pods/a/eviction";
const EVENT: &str = "POST /apis/events.k8s.io/v1/namespaces/shop/events";

#[rstest]
#[case::without_sidecar(pod("a", "app", Some("r")), false, &[EVICT, EVENT])]
#[case::without_owner(pod("a", "app", None), false, &[EVENT])]
#[case::sidecar(pod("a", "daprd", Some("r")), false, &[])]
#[case::labeling(pod("a", "daprd", Some("r")), true, &["PATCH /api/v1/namespaces/shop/pods/a"])]
#[tokio::test]
async fn pods_are_evicted_labeled_or_reported(
    #[case] pod: Value,
    #[case] label: bool,
    #[case] expected: &[&str],
) {
    let server = cluster(1, &[pod]);
    assert!(watchdog(&server, 0, label).pass().await.is_ok());
    assert_eq!(writes(&server), expected);
}

#[tokio::test]
async fn retries_evictions_blocked_by_disruption_budget() {
    let server = cluster(1, &["a", "b"].map(|name| pod(name, "app", Some("r"))));
    server.react(|request| {
        let is_eviction = request.path.ends_with("/eviction");
        is_eviction.then_some(Reaction::Respond(429, json!({"code": 429})))
    });
    let mut watchdog = watchdog(&server, 0, false);
    assert!(watchdog.pass().await.unwrap().is_some());
    let mut written = writes(&server);
    // The Kubernetes client retries the eviction request a few times by itself.
    written.retain(|request| request != EVICT);
    assert_eq!(written, [EVENT, EVENT]);
    assert!(watchdog.pass().await.unwrap().is_some());
    assert_eq!(writes(&server), [""; 0]);
}

#[tokio::test]
async fn reports_but_does_not_evict_without_ready_injector() {
    let server = cluster(0, &[pod("a", "app", Some("r"))]);
    let error = watchdog(&server, 0, true).pass().await.unwrap_err();
    assert!(matches!(error, PassError::NoInjector(_)));
    assert_eq!(writes(&server), [EVENT]);
}

#[tokio::test(start_paused = true)]
async fn evictions_are_spaced_and_first_is_immediate() {
    let server = cluster(1, &["a", "b", "c"].map(|name| pod(name, "app", Some(name))));
    let begun = Instant::now();
    watchdog(&server, 20, false).pass().await.unwrap();
    assert_eq!(begun.elapsed().as_secs(), 6);
    for name in ["a", "b", "c"] {
        assert!(server.get(&format!("{PODS}/{name}")).is_none());
    }
}

/// Checks that a pod that is not evicted is reported only once. The second pod is created after the
/// watchdog's first pass has finished.
#[rstest]
#[case::never(Schedule::Disabled, &[EVENT, EVENT])]
#[case::once(Schedule::Once, &[EVICT, EVENT, EVENT])]
#[tokio::test(start_paused = true)]
async fn reports_pod_once_if_it_is_not_evicted(
    #[case] schedule: Schedule,
    #[case] expected: &[&str],
) {
    let server = cluster(1, &[pod("a", "app", Some("r"))]);
    let mut watchdog = watchdog(&server, 0, false);
    watchdog.flags.watch_interval = schedule;
    let add_pod = async {
        sleep(Duration::from_mins(1)).await;
        server.put(PODS, pod("b", "app", Some("r")));
        sleep(Duration::from_mins(30)).await;
    };
    tokio::select! {
        () = Box::pin(watchdog.run()) => unreachable!("the watchdog never returns"),
        () = add_pod => {}
    }
    assert_eq!(writes(&server), expected);
}

#[tokio::test(start_paused = true)]
async fn idle_watchdog_only_renews_watches() {
    let server = cluster(1, &[pod("hand-written", "daprd", Some("r"))]);
    let mut watchdog = watchdog(&server, 0, false);
    watchdog.flags.watch_interval = Schedule::Disabled;
    watchdog.pass().await.unwrap();
    server.take_requests();
    let result = tokio::time::timeout(Duration::from_hours(1), Box::pin(watchdog.run())).await;
    assert!(result.is_err());
    assert!(server.take_requests().iter().all(Request::is_watch));
}

#[tokio::test(start_paused = true)]
async fn retries_failed_pass_with_backoff() {
    let server = cluster(0, &[]);
    let run = Box::pin(watchdog(&server, 0, false).run());
    let result = tokio::time::timeout(Duration::from_mins(10), run).await;
    assert!(result.is_err());
    let mut requests = server.take_requests();
    requests.retain(|request| request.path.ends_with("/deployments"));
    assert!((10..=23).contains(&requests.len()));
}
