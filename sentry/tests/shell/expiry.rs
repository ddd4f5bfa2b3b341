//! Pods that will outlive the last root they know.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use serde_json::{Value, json};
use trilby_faults::Request;
use trilby_sentry::{
    kubernetes::{Pods, TrustAnchorMonitor},
    metrics::Metrics,
};
use trilby_sentry_core::Parts;

use crate::cluster::{Cluster, config, namespaces, supplied};

const PODS: &str = "/api/v1/namespaces/shop/pods";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/shop/deployments";

/// An authority that ends in so many days.
fn authority(days: i64) -> Parts {
    supplied(365 - days)
}

fn owned_by(kind: &str, name: &str) -> Value {
    json!([{"kind": kind, "name": name, "controller": true, "apiVersion": "apps/v1", "uid": "u"}])
}

/// A pod of a Deployment, whose sidecar was given these roots, and what it says of them already.
fn pod(roots: &Parts, notified: Option<&str>) -> Value {
    let roots = String::from_utf8(roots.anchors.clone()).unwrap();
    let condition = |reason| json!({"type": "trilby.dev/TrustAnchorsExpiring", "reason": reason});
    json!({
        "metadata": {"name": "pod-1", "labels": {"dapr.io/sidecar-injected": "true"},
            "ownerReferences": owned_by("ReplicaSet", "cart-5d")},
        "spec": {"containers": [
            {"name": "app", "env": [{"name": "DAPR_TRUST_ANCHORS", "value": "another's"}]},
            {"name": "daprd", "env": [{"name": "A"}, {"name": "DAPR_TRUST_ANCHORS", "value": roots}]},
        ]},
        "status": {"phase": "Running", "conditions": notified.map(condition).into_iter().collect::<Vec<_>>()},
    })
}

fn cluster(bundle: &Parts, pod: &Value, window: Option<&str>) -> Cluster {
    let cluster = Cluster::new(Some(bundle));
    let annotations = window.map(|window| json!({"trilby.dev/restart-window": window}));
    let namespace = json!({"metadata": {"name": "shop", "annotations": annotations}});
    let owners = owned_by("Deployment", "cart");
    let replicas = json!({"metadata": {"name": "cart-5d", "ownerReferences": owners}});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "cart"},
        "spec": {"template": {"metadata": {}}}});
    let server = &cluster.server;
    server.put(PODS, pod.clone());
    server.put("/api/v1/namespaces", namespace);
    server.put("/apis/apps/v1/namespaces/shop/replicasets", replicas);
    server.put(DEPLOYMENTS, deployment);
    cluster
}

/// Polls once, with or without a root that lasts longer. `meanwhile` happens after the pods were
/// read. Returns the patches.
async fn poll(cluster: &Cluster, rotates: bool, meanwhile: impl FnOnce()) -> Vec<Request> {
    let mut config = config();
    config.rotates_by_age = rotates;
    let authority = Arc::new(cluster.open_with(config).await.unwrap());
    authority.rotate(None).await.unwrap();
    let client = cluster.client.clone();
    let pods = Arc::new(Pods::new(client.clone(), namespaces()));
    let watched = Box::pin(Arc::clone(&pods).run());
    let monitor = TrustAnchorMonitor::new(client, Arc::clone(&pods), authority, Metrics::default());
    let polled = Box::pin(async {
        pods.synced().await;
        meanwhile();
        monitor.poll(Timestamp::now()).await;
    });
    tokio::select! {
        () = watched => unreachable!("the watch never ends"),
        done = tokio::time::timeout(Duration::from_secs(10), polled) => done.unwrap(),
    }
    let mut patches = cluster.writes();
    patches.retain(|request| request.method == "PATCH");
    patches
}

/// What Events are about, and their reasons.
fn events(cluster: &Cluster) -> Vec<String> {
    let text = |event: &Value| format!("{} {}", event["regarding"]["kind"], event["reason"]);
    let events = cluster.events("shop");
    let events = events.iter().map(|event| text(event).replace('"', ""));
    events.collect()
}

#[tokio::test]
async fn sets_a_condition_and_writes_one_event() {
    let stages = ["Within60Days", "Within30Days", "Within7Days"];
    for (days, expected) in [59, 29, 6].into_iter().zip(stages) {
        let bundle = authority(days);
        let cluster = cluster(&bundle, &pod(&bundle, None), None);
        let patches = poll(&cluster, false, || ()).await;
        let [Request { path, body, .. }] = &patches[..] else {
            unreachable!("{patches:?}")
        };
        assert_eq!(*path, format!("{PODS}/pod-1/status"));
        let condition = &body["status"]["conditions"][0];
        assert_eq!(condition["reason"], expected);
        assert_eq!(condition["type"], "trilby.dev/TrustAnchorsExpiring");
        assert_eq!(events(&cluster), ["Pod TrustAnchorsExpiring"]);
    }
}

#[tokio::test]
async fn leaves_pods_alone_that_are_told_or_fine() {
    let (ending, fine) = (authority(29), authority(200));
    let mut over = pod(&ending, None);
    over["status"]["phase"] = json!("Succeeded");
    for (bundle, pod) in [
        (&ending, &pod(&ending, Some("Within30Days"))),
        (&fine, &pod(&fine, None)),
        (&ending, &over),
    ] {
        let cluster = cluster(bundle, pod, Some("always"));
        assert!(poll(&cluster, false, || ()).await.is_empty() && events(&cluster).is_empty());
    }
}

#[tokio::test]
async fn leaves_the_event_to_the_replica_that_was_first() {
    let bundle = authority(29);
    let cluster = cluster(&bundle, &pod(&bundle, None), None);
    let other = || _ = cluster.server.put(PODS, pod(&bundle, Some("Within30Days")));
    poll(&cluster, false, other).await;
    assert!(events(&cluster).is_empty());
}

#[tokio::test]
async fn restarts_where_the_namespace_allows_it() {
    let bundle = authority(29);
    let told = pod(&bundle, Some("Within30Days"));
    let (wrong, always) = (Some("sometimes"), Some("always"));
    for (window, rotates) in [(None, true), (wrong, true), (always, false)] {
        let patches = poll(&cluster(&bundle, &told, window), rotates, || ()).await;
        assert!(patches.is_empty(), "{window:?} {rotates}: {patches:?}");
    }
    let cluster = cluster(&bundle, &told, Some("always"));
    for _ in 0..2 {
        let patches = poll(&cluster, true, || ()).await;
        assert_eq!(patches.len(), 1, "once is enough: {patches:?}");
        assert_eq!(patches[0].path, format!("{DEPLOYMENTS}/cart"));
        assert_eq!(events(&cluster), ["Deployment RestartedForTrustAnchors"]);
    }
}

/// A pod whose roots have all left the bundle verifies nobody.
#[tokio::test]
async fn tells_of_pods_that_know_no_root_of_the_bundle() {
    let (bundle, other) = (authority(300), authority(300));
    let cluster = cluster(&bundle, &pod(&other, None), Some("always"));
    let patches = poll(&cluster, false, || ()).await;
    let condition = &patches[0].body["status"]["conditions"][0];
    assert_eq!(condition["reason"], "Expired");
    assert_eq!(patches[1].path, format!("{DEPLOYMENTS}/cart"));
}
