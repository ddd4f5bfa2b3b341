//! Tests for reporting and restarting pods whose trust anchors are about to expire.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use serde_json::{Value, json};
use trilby_fake_kube::Request;
use trilby_sentry::{expiry::TrustAnchorMonitor, kubernetes::Pods, metrics::Metrics};
use trilby_sentry_core::Parts;

use crate::cluster::{Cluster, config, namespaces, supplied};

const PODS: &str = "/api/v1/namespaces/shop/pods";

/// Returns a CA that expires in `days` days.
fn authority(days: i64) -> Parts {
    supplied(365 - days)
}

/// Returns a pod whose sidecar trusts `roots`. `notified` is the reason of the pod's existing expiry
/// condition, if any.
fn pod(roots: &Parts, notified: Option<&str>) -> Value {
    let roots = String::from_utf8(roots.anchors.clone()).unwrap();
    let condition = |reason| json!({"type": "trilby.dev/TrustAnchorsExpiring", "reason": reason});
    json!({
        "metadata": {"name": "pod-1", "labels": {"dapr.io/sidecar-injected": "true"}},
        "spec": {"containers": [
            {"name": "app", "env": [{"name": "DAPR_TRUST_ANCHORS", "value": "another's"}]},
            {"name": "daprd", "env": [{"name": "A"}, {"name": "DAPR_TRUST_ANCHORS", "value": roots}]},
        ]},
        "status": {"phase": "Running", "conditions": notified.map(condition).into_iter().collect::<Vec<_>>()},
    })
}

fn cluster(bundle: &Parts, pod: &Value) -> Cluster {
    let cluster = Cluster::new(Some(bundle));
    cluster.server.put(PODS, pod.clone());
    cluster
}

/// Runs the monitor once and returns the PATCH requests that it sent. `meanwhile` runs after the
/// pods have been listed.
async fn poll(cluster: &Cluster, meanwhile: impl FnOnce()) -> Vec<Request> {
    let mut config = config();
    config.rotates_by_age = false;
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
        () = watched => unreachable!("the pod watch never returns"),
        done = tokio::time::timeout(Duration::from_secs(10), polled) => done.unwrap(),
    }
    let mut patches = cluster.writes();
    patches.retain(|request| request.method == "PATCH");
    patches
}

/// Returns the object kind and reason of each Event in the `shop` namespace.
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
        let cluster = cluster(&bundle, &pod(&bundle, None));
        let patches = poll(&cluster, || ()).await;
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
async fn writes_the_event_without_permission_to_set_the_condition() {
    let bundle = authority(29);
    let cluster = cluster(&bundle, &pod(&bundle, None));
    let forbid = || {
        cluster.server.react(|request| {
            let refusal = trilby_fake_kube::Reaction::Respond(403, json!({"code": 403}));
            request.path.ends_with("/status").then_some(refusal)
        });
    };
    poll(&cluster, forbid).await;
    assert_eq!(events(&cluster), ["Pod TrustAnchorsExpiring"]);
}

#[tokio::test]
async fn skips_notified_healthy_and_terminated_pods() {
    let expiring = authority(29);
    let healthy = authority(200);
    let mut terminated = pod(&expiring, None);
    terminated["status"]["phase"] = json!("Succeeded");
    for (bundle, pod) in [
        (&expiring, &pod(&expiring, Some("Within30Days"))),
        (&healthy, &pod(&healthy, None)),
        (&expiring, &terminated),
    ] {
        let cluster = cluster(bundle, pod);
        assert!(poll(&cluster, || ()).await.is_empty() && events(&cluster).is_empty());
    }
}

#[tokio::test]
async fn publishes_no_event_if_another_replica_set_the_condition() {
    let bundle = authority(29);
    let cluster = cluster(&bundle, &pod(&bundle, None));
    let other = || _ = cluster.server.put(PODS, pod(&bundle, Some("Within30Days")));
    poll(&cluster, other).await;
    assert!(events(&cluster).is_empty());
}

/// Checks that a pod is reported if its sidecar trusts none of the root certificates in the bundle.
/// Such a sidecar cannot verify any peer.
#[tokio::test]
async fn reports_pods_that_trust_no_root_in_the_bundle() {
    let bundle = authority(300);
    let other = authority(300);
    let cluster = cluster(&bundle, &pod(&other, None));
    let patches = poll(&cluster, || ()).await;
    let condition = &patches[0].body["status"]["conditions"][0];
    assert_eq!(condition["reason"], "Expired");
}
