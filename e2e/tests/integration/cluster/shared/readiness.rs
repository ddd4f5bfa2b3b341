//! Tests that a pod is ready only when its app listens, as it is with a sidecar.

use std::time::Duration;

use rstest::rstest;
use serde_json::{Value, json};
use trilby_e2e::{Apps, modes::TestApp};

use super::{SHARED, field, instance, live, patch_spec, wait_until};
use crate::cluster::{
    load::{self, DAPR},
    stage::{with_front, with_resources},
};

const NAME: &str = "unprobed";
const TIMEOUT: Duration = Duration::from_mins(2);
/// Calls per second.
const RATE: u32 = 10;
/// Longer than a replaced pod keeps serving.
const CALL_SECONDS: u64 = 10;

#[rstest]
#[case::sidecar(Some("sidecar"))]
#[case::instance(SHARED)]
#[ignore = "needs the local cluster"]
fn version_that_does_not_listen_replaces_no_pod(#[case] mode: Option<&str>) {
    with_front(|_, apps| {
        let app = TestApp {
            probe: None,
            ..TestApp::new(NAME, mode)
        };
        app.up(apps).unwrap();
        assert_old_pod_keeps_serving(apps, || {
            let workload = format!("deployment/{NAME}");
            let args = ["set", "env", &workload, "APP_PORT=3002", "DRIVER_PORT=3002"];
            apps.kube.run(&args).unwrap();
        });
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn sidecar_keeps_serving_while_the_instance_cannot_start() {
    with_front(|_, apps| {
        let app = TestApp::new(NAME, Some("sidecar"));
        app.up(apps).unwrap();
        instance(
            apps,
            NAME,
            &json!({"nodeSelector": {"no-such-node": "true"}}),
        );
        let bound = TestApp {
            mode: SHARED,
            ..app
        };
        assert_old_pod_keeps_serving(apps, || bound.apply(apps).unwrap());
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn closed_port_of_a_pod_without_a_relay_is_reported() {
    with_resources(|_, apps| {
        let app = TestApp {
            relay: false,
            ..TestApp::new(NAME, SHARED)
        };
        app.up(apps).unwrap();
        let annotations = json!({"dapr.io/app-port": "3002"});
        let spec = json!({"template": {"metadata": {"annotations": annotations}}});
        patch_spec(apps, &format!("deployment/{NAME}"), &spec);
        let reason = r#".status.conditions[?(@.type=="AppReady")].reason"#;
        wait_until(apps, "the status reports the closed port", || {
            field(apps, &format!("shared/{NAME}"), reason) == "AppPortClosed"
        });
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn wrong_port_replaces_no_pod_although_the_app_passes_its_own_probe() {
    with_front(|_, apps| {
        TestApp::new(NAME, SHARED).up(apps).unwrap();
        assert_old_pod_keeps_serving(apps, || {
            let annotations = json!({"dapr.io/app-port": "3002"});
            let spec = json!({"template": {"metadata": {"annotations": annotations}}});
            patch_spec(apps, &format!("deployment/{NAME}"), &spec);
        });
    });
}

/// Runs `change`, which starts a rollout to a pod that Dapr cannot reach.
fn assert_old_pod_keeps_serving(apps: &Apps<'_>, change: impl FnOnce()) {
    load::wait_for_response(apps, "front", &format!("call/{NAME}/hello"), TIMEOUT);
    let selector = format!("app={NAME}");
    let old = names(&live(apps, &selector));
    change();
    wait_until(apps, "the new pod runs", || {
        let mut pods = apps.kube.pods(&selector).unwrap();
        pods.retain(|pod| pod["status"]["phase"] == "Running");
        names(&pods).iter().any(|name| !old.contains(name))
    });
    let url = [format!("{DAPR}/invoke/{NAME}/method/hello")];
    let outcome = load::call(apps, "front", &url, RATE, CALL_SECONDS);
    assert_eq!(outcome["failed"], 0, "{outcome}");
    assert_eq!(names(&live(apps, &selector)), old);
}

fn names(pods: &[Value]) -> Vec<Value> {
    let name = |pod: &Value| pod["metadata"]["name"].clone();
    pods.iter().map(name).collect()
}
