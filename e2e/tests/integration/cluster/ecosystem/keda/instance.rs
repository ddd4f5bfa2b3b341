//! Tests that KEDA scales a shared instance through its scale subresource.

use serde_json::json;

use super::install;
use crate::cluster::{
    ecosystem::wait_until,
    shared::{instance, instances},
    stage::without_apps,
};

#[test]
#[ignore = "needs the local cluster"]
fn shared_instance_scales_from_zero() {
    without_apps(|_, apps| {
        install(apps.kube);
        instance(apps, "shop", &json!({"replicas": 0}));
        let target =
            json!({"apiVersion": "trilby.dev/v1alpha1", "kind": "SharedInstance", "name": "shop"});
        // The trigger requests two replicas for each pod with the label.
        let trigger = json!({
            "type": "kubernetes-workload", "metadata": {"podSelector": "load=on", "value": "0.5"},
        });
        let scaled_object = json!({
            "apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "metadata": {"name": "shop"},
            "spec": {
                "scaleTargetRef": target, "triggers": [trigger],
                "pollingInterval": 2, "cooldownPeriod": 5,
            },
        });
        apps.kube.apply(&scaled_object.to_string()).unwrap();
        apps.plain().unwrap();
        for (label, expected) in [("load=on", 2), ("load-", 0)] {
            apps.kube.run(&["label", "pod/plain", label]).unwrap();
            wait_until(apps, &format!("{expected} pods are ready"), || {
                instances(apps, "shop").len() == expected
            });
        }
    });
}
