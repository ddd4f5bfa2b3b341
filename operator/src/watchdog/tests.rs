use rstest::rstest;
use serde_json::Value;
use trilby_faults::{ApiServer, Reaction, Request};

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

/// An API server with an injector of so many ready replicas, and these pods.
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

fn watchdog(server: &ApiServer, evictions_per_minute: i64, labels_pods: bool) -> Watchdog {
    let flags = Flags {
        watch_interval: Schedule::Once,
        max_pod_restarts_per_minute: evictions_per_minute,
        watchdog_can_patch_pod_labels: labels_pods,
        ..trilby_config::args::parse_from(["operator".into()]).unwrap()
    };
    Watchdog::new(server.client(), "dapr-system".to_owned(), flags)
}

/// Method and path of each request that wrote. No later pod of the same name is evicted.
fn writes(server: &ApiServer) -> Vec<String> {
    let requests = server.take_requests().into_iter();
    let writes = requests.filter(|it| it.method != "GET");
    let write = |it: Request| {
        let uid = &it.body["deleteOptions"]["preconditions"]["uid"];
        let evicted = it.path.strip_suffix("/eviction");
        let evicted = evicted.and_then(|pod| pod.rsplit('/').next());
        assert_eq!(uid.as_str(), evicted.map(uid_of).as_deref());
        format!("{} {}", it.method, it.path)
    };
    writes.map(write).collect()
}

const EVICT: &str = "POST /api/v1/namespaces/shop/pods/a/eviction";
const EVENT: &str = "POST /apis/events.k8s.io/v1/namespaces/shop/events";

#[rstest]
#[case::without_sidecar(pod("a", "app", Some("r")), false, &[EVICT, EVENT])]
#[case::without_owner(pod("a", "app", None), false, &[EVENT])]
#[case::sidecar(pod("a", "daprd", Some("r")), false, &[])]
#[case::labelling(pod("a", "daprd", Some("r")), true, &["PATCH /api/v1/namespaces/shop/pods/a"])]
#[tokio::test]
async fn pods_are_evicted_labelled_or_reported(
    #[case] pod: Value,
    #[case] label: bool,
    #[case] expected: &[&str],
) {
    let server = cluster(1, &[pod]);
    assert!(watchdog(&server, 0, label).pass().await.is_ok());
    assert_eq!(writes(&server), expected);
}

#[tokio::test]
async fn pods_that_a_budget_keeps_are_tried_again_later() {
    let server = cluster(1, &["a", "b"].map(|name| pod(name, "app", Some("r"))));
    server.react(|request| {
        let is_eviction = request.path.ends_with("/eviction");
        is_eviction.then_some(Reaction::Answer(429, json!({"code": 429})))
    });
    let mut watchdog = watchdog(&server, 0, false);
    assert!(watchdog.pass().await.unwrap().is_some());
    let mut written = writes(&server);
    // The client itself repeats it a few times.
    written.retain(|request| request != EVICT);
    assert_eq!(written, [EVENT, EVENT]);
    assert!(watchdog.pass().await.unwrap().is_some());
    assert_eq!(writes(&server), [""; 0]);
}

#[tokio::test]
async fn without_an_injector_pods_are_reported_and_stay() {
    let server = cluster(0, &[pod("a", "app", Some("r"))]);
    let error = watchdog(&server, 0, true).pass().await.unwrap_err();
    assert!(matches!(error, PassError::NoInjector(_)));
    assert_eq!(writes(&server), [EVENT]);
}

#[tokio::test(start_paused = true)]
async fn evictions_are_spaced_and_the_first_is_free() {
    let server = cluster(1, &["a", "b", "c"].map(|name| pod(name, "app", Some(name))));
    let begun = Instant::now();
    watchdog(&server, 20, false).pass().await.unwrap();
    assert_eq!(begun.elapsed().as_secs(), 6);
    for name in ["a", "b", "c"] {
        assert!(server.get(&format!("{PODS}/{name}")).is_none());
    }
}

/// The second pod comes when the first pass is over.
#[rstest]
#[case::never(Schedule::Disabled, &[EVENT, EVENT])]
#[case::once(Schedule::Once, &[EVICT, EVENT, EVENT])]
#[tokio::test(start_paused = true)]
async fn a_pod_that_is_not_to_be_evicted_is_reported_once(
    #[case] schedule: Schedule,
    #[case] expected: &[&str],
) {
    let server = cluster(1, &[pod("a", "app", Some("r"))]);
    let mut watchdog = watchdog(&server, 0, false);
    watchdog.flags.watch_interval = schedule;
    let comes = async {
        sleep(Duration::from_mins(1)).await;
        server.put(PODS, pod("b", "app", Some("r")));
        sleep(Duration::from_mins(30)).await;
    };
    tokio::select! {
        () = Box::pin(watchdog.run()) => unreachable!("it goes on for ever"),
        () = comes => {}
    }
    assert_eq!(writes(&server), expected);
}

#[tokio::test(start_paused = true)]
async fn a_pass_is_tried_until_it_succeeds() {
    let server = cluster(0, &[]);
    let run = Box::pin(watchdog(&server, 0, false).run());
    let ended = tokio::time::timeout(Duration::from_mins(10), run).await;
    assert!(ended.is_err());
    let mut requests = server.take_requests();
    requests.retain(|it| it.path.ends_with("/deployments"));
    assert!((10..=23).contains(&requests.len()));
}
