//! An app on a shared instance, and the faults that tests give it.

use serde_json::{Value, json};

use crate::cluster::Cluster;

pub(crate) const WORKLOAD: &str = "Deployment shop/wishlist";
pub(crate) const PODS: [&str; 2] = ["Pod shop/wishlist-6b7-x", "Pod shop/wishlist-6b7-y"];
pub(crate) const INSTANCE: &str = "SharedInstance shop/wishlist";
pub(crate) const REPLICA: &str = "Pod shop/wishlist-shared-7c8-x";
/// The positions of the containers in the pods.
pub(crate) const APP: usize = 0;
pub(crate) const RELAY: usize = 1;

const LONG_AGO: &str = "2026-05-31T23:00:00Z";

/// Returns the healthy cluster with the app `wishlist`, after `edit` has changed both of its pods.
pub(crate) fn with_pods(edit: impl Fn(&mut Value)) -> Cluster {
    let mut cluster = Cluster::healthy();
    cluster.add(include_str!("bound.yaml"));
    for pod in PODS {
        cluster.edit(pod, &edit);
    }
    cluster
}

/// Makes the relay's readiness probe fail since an hour.
pub(crate) fn wait(pod: &mut Value) {
    let unready = json!({"type": "Ready", "status": "False", "lastTransitionTime": LONG_AGO});
    pod["status"]["conditions"] = json!([unready]);
    pod["status"]["containerStatuses"][RELAY]["ready"] = false.into();
}

/// Puts a container into a crash loop.
pub(crate) fn crash(pod: &mut Value, container: usize, message: &str) {
    wait(pod);
    let status = &mut pod["status"]["containerStatuses"][container];
    status["ready"] = false.into();
    status["restartCount"] = 4.into();
    status["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
    status["lastState"] = json!({"terminated": {"exitCode": 1, "message": message}});
}

pub(crate) fn set_wrong_port(pod: &mut Value) {
    pod["metadata"]["annotations"]["dapr.io/app-port"] = "80".into();
    wait(pod);
}

/// Returns a cluster whose instance reports that pods without a relay refuse its connections.
pub(crate) fn with_closed_port_and_no_relay() -> Cluster {
    let mut cluster = with_pods(|pod| {
        pod["metadata"]["annotations"]["dapr.io/app-port"] = "80".into();
        pod["spec"]["containers"]
            .as_array_mut()
            .unwrap()
            .remove(RELAY);
    });
    set_condition(&mut cluster, "AppReady", "AppPortClosed");
    cluster
}

pub(crate) fn with_instance_scaled_to_zero() -> Cluster {
    let mut cluster = with_pods(wait);
    cluster.patch(REPLICA, &Value::Null);
    set_condition(&mut cluster, "Ready", "NoInstances");
    cluster
}

pub(crate) fn with_app_scaled_to_zero() -> Cluster {
    let mut cluster = with_pods(|_| {});
    cluster.patch(WORKLOAD, &json!({"spec": {"replicas": 0}}));
    for pod in PODS {
        cluster.patch(pod, &Value::Null);
    }
    set_condition(&mut cluster, "AppReady", "NoReadyPod");
    cluster
}

/// Replaces the conditions of the instance with one that is false.
pub(crate) fn set_condition(cluster: &mut Cluster, name: &str, reason: &str) {
    let condition = json!({"type": name, "status": "False", "reason": reason, "message": reason,
        "lastTransitionTime": LONG_AGO});
    cluster.patch(INSTANCE, &json!({"status": {"conditions": [condition]}}));
}
