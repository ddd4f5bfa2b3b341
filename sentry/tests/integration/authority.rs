//! Tests for loading, storing and rotating the CA.

use std::os::unix::fs::PermissionsExt as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use rstest::rstest;
use serde_json::{Value, json};
use tempfile::TempDir;
use trilby_sentry_core::{Bundle, Parts};

use crate::cluster::{Cluster, KEYS, anchors, config, open_files, supplied};

#[tokio::test]
async fn initializes_empty_secret_and_config_map() {
    let cluster = Cluster::new(None);
    let authority = cluster.open().await.unwrap();
    assert_eq!(cluster.written(), ["secrets", "configmaps"]);
    assert_eq!(cluster.parts().anchors, anchors(&authority));
    assert_eq!(cluster.published().as_bytes(), anchors(&authority));
    assert!(cluster.config_map()["data"].get("issuer.key").is_none());
    assert!(
        cluster.reasons().is_empty(),
        "initialization must not publish Events"
    );
}

/// Returns a pod whose sidecar trusts an unrelated root. Any user could create such a pod.
fn dependent_pod(control_plane: Option<&str>) -> Value {
    let roots = String::from_utf8(supplied(0).anchors).unwrap();
    json!({
        "metadata": {"name": "cart", "labels": {"dapr.io/sidecar-injected": "true"}},
        "spec": {"containers": [{"name": "daprd", "env": [
            {"name": "DAPR_TRUST_ANCHORS", "value": roots},
            {"name": "DAPR_CONTROLPLANE_NAMESPACE", "value": control_plane.unwrap_or("dapr-system")},
        ]}]},
    })
}

/// Returns a cluster that contains an empty Secret, the given `pod` and a control plane pod.
/// `ready` is the status of the control plane pod's `Ready` condition.
fn emptied(ready: &str, pod: Value) -> Cluster {
    let cluster = Cluster::new(None);
    let service = json!({
        "metadata": {"name": "operator", "labels": {"app": "dapr-operator"}},
        "status": {"conditions": [{"type": "Ready", "status": ready}]},
    });
    let pods = "/api/v1/namespaces/dapr-system/pods";
    cluster.server.put(pods, service);
    cluster.server.put("/api/v1/namespaces/shop/pods", pod);
    cluster
}

/// Checks that an app pod does not block an install while no control plane service is ready. Such a
/// pod can be left over when Dapr is reinstalled after the trust bundle was deleted. A user could
/// also create such a pod to block the install.
#[tokio::test]
async fn app_pod_alone_does_not_block_install() {
    emptied("False", dependent_pod(None)).open().await.unwrap();
}

/// Checks that sentry does not generate a new CA while the control plane and a sidecar still use a
/// lost CA. A CA is lost if a Helm release omits the certificates of the previous release.
#[tokio::test]
async fn does_not_generate_ca_while_control_plane_and_sidecar_use_lost_one() {
    let cluster = emptied("True", dependent_pod(None));
    let error = cluster.open().await.err().unwrap().to_string();
    assert!(error.contains("the sidecar of pod shop/cart"), "{error}");
    assert!(error.contains("trilby.dev/forget-roots=true"));
    assert!(cluster.writes().is_empty());
    cluster.annotate("trilby.dev/forget-roots", "true");
    cluster.open().await.unwrap();
    let other_control_plane = emptied("True", dependent_pod(Some("dapr-canary")));
    other_control_plane.open().await.unwrap();
}

#[tokio::test]
async fn repairs_config_map_and_preserves_other_data() {
    let parts = supplied(0);
    for copy in ["something else", "", " "] {
        let cluster = Cluster::new(Some(&parts));
        cluster.publish(copy);
        let authority = cluster.open().await.unwrap();
        assert_eq!(cluster.written(), ["configmaps"]);
        let event = &cluster.events("dapr-system")[0];
        assert_eq!(event["reason"], "TrustBundleRepaired");
        assert_eq!(event["metadata"]["namespace"], "dapr-system");
        let note = event["note"].as_str().unwrap();
        assert!(note.contains("overwrote ca.crt in ConfigMap"), "{note}");
        assert_eq!(cluster.published().as_bytes(), parts.anchors);
        assert_eq!(anchors(&authority), parts.anchors);
        let config_map = cluster.config_map();
        assert_eq!(config_map["metadata"]["labels"]["app"], "x");
        assert_eq!(config_map["data"]["other"] == "kept", !copy.is_empty());
    }
}

#[tokio::test]
async fn uses_bundle_of_replica_that_wrote_first() {
    let cluster = Cluster::new(None);
    let parts = supplied(0);
    let other = Cluster::new(Some(&parts)).secret();
    let has_written = AtomicBool::default();
    let server = cluster.server.clone();
    cluster.server.react(move |request| {
        if request.method == "PUT" && !has_written.swap(true, Ordering::SeqCst) {
            server.put("/api/v1/namespaces/dapr-system/secrets", other.clone());
        }
        None
    });
    let authority = cluster.open().await.unwrap();
    assert_eq!(anchors(&authority), parts.anchors);
    assert_eq!(cluster.parts(), parts);
}

#[tokio::test(start_paused = true)]
async fn restores_emptied_or_deleted_bundle() {
    let parts = supplied(0);
    for deleted in [false, true] {
        let cluster = Cluster::new(Some(&parts));
        let authority = cluster.open().await.unwrap();
        if deleted {
            cluster.delete_both();
            authority.reload().await.unwrap_err();
            tokio::time::advance(Duration::from_mins(1)).await;
        } else {
            cluster.replace(None);
        }
        assert!(!authority.reload().await.unwrap());
        assert_eq!(cluster.parts(), parts);
        assert_eq!(cluster.published().as_bytes(), parts.anchors);
        let annotations = &cluster.secret()["metadata"]["annotations"];
        assert_eq!(annotations["helm.sh/resource-policy"] == "keep", deleted);
    }
}

#[tokio::test]
async fn keeps_active_bundle_when_secret_is_corrupt() {
    let parts = supplied(0);
    let next = supplied(0);
    let cluster = Cluster::new(Some(&parts));
    let authority = cluster.open().await.unwrap();
    cluster.edit(|secret| secret["data"]["issuer.crt"] = json!(ByteString(b"garbage".into())));
    assert!(authority.reload().await.is_err());
    assert_eq!(anchors(&authority), parts.anchors);
    cluster.replace(Some(&next));
    assert!(authority.reload().await.unwrap());
    assert_eq!(anchors(&authority), [next.anchors, parts.anchors].concat());
}

#[tokio::test]
async fn adopts_and_rotates_ca_generated_by_dapr() {
    let parts = supplied(0);
    let cluster = Cluster::new(Some(&parts));
    let authority = cluster.open().await.unwrap();
    assert_eq!(cluster.parts(), parts, "startup must not change the bundle");
    assert!(authority.rotate(None).await.unwrap());
    assert_eq!(cluster.parts().issuer_key, parts.issuer_key);
    cluster.annotate("trilby.dev/rotate", "today");
    assert!(authority.rotate(None).await.unwrap());
    let next = cluster.parts();
    assert_ne!(next.issuer_key, parts.issuer_key);
    let original = Parts {
        anchors: parts.anchors,
        ..next.clone()
    };
    Bundle::load(&original, Timestamp::now()).unwrap();
    assert_eq!(cluster.published().as_bytes(), next.anchors);
    let expected = "TrustBundleRepaired RootPublished RootActivated RootPublished";
    assert_eq!(cluster.reasons(), expected);
    assert!(
        !authority.rotate(None).await.unwrap(),
        "the request must be handled only once"
    );
}

#[tokio::test]
async fn replicas_agree_on_one_rotation() {
    let cluster = Cluster::new(None);
    let mut replicas = Vec::new();
    for _ in 0..3 {
        replicas.push(cluster.open().await.unwrap());
    }
    cluster.annotate("trilby.dev/rotate", "1");
    let rotated = join_all(replicas.iter().map(|replica| replica.rotate(None))).await;
    assert!(rotated.iter().all(Result::is_ok));
    for replica in &replicas {
        replica.reload().await.unwrap();
        assert_eq!(anchors(replica), cluster.parts().anchors);
        assert!(!replica.rotate(None).await.unwrap());
    }
    let activated = cluster.reasons().matches("RootActivated").count();
    assert_eq!(activated, 1);
}

#[tokio::test]
async fn stores_ca_in_owner_only_files() {
    let folder = TempDir::new().unwrap();
    let first = open_files(&folder, config()).await.unwrap().current();
    for name in KEYS {
        let metadata = folder.path().join(name).metadata().unwrap();
        assert_eq!(metadata.permissions().mode() & 0o777, 0o600, "{name}");
    }
    assert_eq!(folder.path().read_dir().unwrap().count(), 3);
    let second = open_files(&folder, config()).await.unwrap().current();
    assert!(first.is_same(&second));
    std::fs::remove_file(folder.path().join("issuer.crt")).unwrap();
    let partial = open_files(&folder, config()).await.err().unwrap();
    assert!(partial.to_string().contains("issuer.crt missing"));
}

/// The first case is the control, in which both clocks have reached the time of the rotation.
#[rstest]
#[case::both_clocks_agree(250, false)]
#[case::only_sentry_is_ahead(0, true)]
#[tokio::test(start_paused = true)]
async fn clock_that_is_ahead_does_not_replace_the_ca(#[case] api_days: u64, #[case] is_kept: bool) {
    let days = |days: u64| Duration::from_hours(24 * days);
    let cluster = Cluster::new(None);
    let authority = cluster.open().await.unwrap();
    let before = cluster.parts();
    cluster.set_clock(Timestamp::now() + days(api_days));
    tokio::time::advance(days(250)).await;
    authority.rotate(Some(&[])).await.unwrap();
    assert_eq!(cluster.parts() == before, is_kept);
    cluster.open().await.unwrap();
    assert_eq!(cluster.parts() == before, is_kept);
}
