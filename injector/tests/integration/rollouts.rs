//! Checks how the workload and the namespace of a pod with a shared mode affect its admission.

use base64::{Engine, prelude::BASE64_STANDARD};
use futures::StreamExt;
use rstest::rstest;
use serde_json::{Value, json};
use trilby_injector::Metrics;

use crate::common::{kubernetes, response_for_mode, review, webhook};

const SHARED: &str = "shared-deployment";
const OBSTACLE: [(&str, &str); 1] = [("app-port", "3525")];

/// The cluster around a pod whose controller is called `web`.
#[derive(Clone, Copy, Debug)]
struct Cluster {
    controller: &'static str,
    uid: &'static str,
    /// The number of pods that the Deployment may have during a rollout. It wants three.
    max_pods: &'static str,
    available_pods: u8,
}

const ROLLING: Cluster = Cluster {
    controller: "ReplicaSet",
    uid: "u",
    max_pods: "4",
    available_pods: 3,
};
const RECREATE: Cluster = Cluster {
    max_pods: "3",
    available_pods: 0,
    ..ROLLING
};

impl Cluster {
    fn object(self, request: &str) -> Value {
        if request.contains("/limitranges") {
            let limits = json!([{"type": "Container", "min": {"memory": "20Mi"}}]);
            let metadata = json!({"name": "bounds", "namespace": "default"});
            let range = json!({"metadata": metadata, "spec": {"limits": limits}});
            return json!({"metadata": {"resourceVersion": "1"}, "items": [range]});
        }
        if request.ends_with("/namespaces/default/deployments/web") {
            return json!({"status": {"observedGeneration": 2, "availableReplicas": self.available_pods}});
        }
        assert!(
            request.ends_with("/namespaces/default/replicasets/web"),
            "{request}"
        );
        json!({"metadata": {
            "namespace": "default", "uid": self.uid,
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}],
            "annotations": {
                "deployment.kubernetes.io/revision": "2",
                "deployment.kubernetes.io/desired-replicas": "3",
                "deployment.kubernetes.io/max-replicas": self.max_pods,
            },
        }})
    }

    /// Returns the pod's patch, or `None` if the pod is rejected.
    async fn admit(self, mode: &str, annotations: &[(&str, &str)]) -> Option<String> {
        let api = kubernetes(move |call| Some(self.object(&call.line)));
        let ranges = api.limit_ranges("").take(1);
        let webhook = webhook(api, true, Metrics::default());
        webhook.limit_ranges.clone().follow(ranges).await;
        let mut review = review(annotations);
        review["request"]["object"]["metadata"]["ownerReferences"] = json!([{
            "apiVersion": "apps/v1", "kind": self.controller, "name": "web", "uid": "u", "controller": true,
        }]);
        let response = response_for_mode(webhook, review, mode).await;
        let patch = BASE64_STANDARD.decode(response["patch"].as_str()?).unwrap();
        Some(String::from_utf8(patch).unwrap())
    }
}

#[rstest]
#[case::rolling_update(ROLLING, false)]
#[case::recreate(RECREATE, true)]
#[case::forged(Cluster { uid: "other", ..RECREATE }, false)]
#[tokio::test]
async fn relay_is_native_if_the_deployment_waits_for_old_pods(
    #[case] cluster: Cluster,
    #[case] is_native: bool,
) {
    let patch = cluster.admit(SHARED, &[]).await.unwrap();
    assert_eq!(patch.contains("/spec/initContainers"), is_native, "{patch}");
}

#[tokio::test]
async fn relay_fits_the_limit_range_of_its_namespace() {
    let patch = ROLLING.admit(SHARED, &[]).await.unwrap();
    assert!(patch.contains(r#""memory":"20Mi""#), "{patch}");
}

#[rstest]
#[case::rolling_update(ROLLING, false)]
#[case::recreate(RECREATE, true)]
#[case::stateful_set(Cluster { controller: "StatefulSet", ..ROLLING }, true)]
#[case::daemon_set(Cluster { controller: "DaemonSet", ..ROLLING }, true)]
#[case::forged(Cluster { uid: "other", ..ROLLING }, true)]
#[tokio::test]
async fn pod_with_an_unusable_mode_gets_a_sidecar_unless_old_pods_serve(
    #[case] cluster: Cluster,
    #[case] gets_sidecar: bool,
    #[values(SHARED, "mistyped")] mode: &str,
) {
    let patch = cluster.admit(mode, &OBSTACLE).await;
    let is_fallback =
        |patch: String| patch.contains("/daprd") && patch.contains("sidecar-fallback");
    assert_eq!(patch.map(is_fallback), gets_sidecar.then_some(true));
}
