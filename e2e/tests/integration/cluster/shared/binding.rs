//! Tests that the `trilby.dev/mode` annotation makes a workload use a shared daprd.

use std::time::Duration;

use rstest::rstest;
use serde_json::json;
use trilby_e2e::{
    Apps,
    modes::{TestApp, describe_namespace},
    pod,
};
use trilby_test_process::until;

use super::{broker, instances};
use crate::cluster::stage::{with_apps, with_front};

const TIMEOUT: Duration = Duration::from_secs(30);

#[rstest]
#[case::deployment("shared-deployment", true)]
#[case::daemon_set("shared-daemonset", true)]
#[case::without_relay("shared-deployment", false)]
#[ignore = "needs the local cluster"]
fn a_bound_app_publishes_receives_invokes_and_is_invoked(#[case] mode: &str, #[case] relay: bool) {
    with_apps(|_, apps| {
        broker(apps);
        let app = TestApp {
            replicas: 2,
            relay,
            ..TestApp::new("shop", Some(mode))
        };
        app.up(apps).unwrap();
        check(apps, relay);
    });
}

fn check(apps: &Apps<'_>, relay: bool) {
    let shop = pod(apps.kube, "shop").unwrap();
    let expected = ["app"].into_iter().chain(relay.then_some("trilby-relay"));
    assert_eq!(containers(apps, &shop), expected.collect::<Vec<_>>());
    let from_sidecar = || {
        Ok(apps
            .kube
            .call(&pod(apps.kube, "front")?, "call/shop/hello", None)
            .ok())
    };
    let response = until("a sidecar finds the shared daprd", TIMEOUT, from_sidecar).unwrap();
    assert!(response.starts_with("shop-"), "{response}");
    let response = apps.kube.call(&shop, "call/back/hello", None).unwrap();
    assert!(response.starts_with("back-"), "{response}");
    apps.kube.call(&shop, "publish/shop", Some("17")).unwrap();
    let arrived = || Ok(super::ledger(apps).contains_key(&17).then_some(()));
    until("the event arrives", TIMEOUT, arrived).unwrap();
}

fn containers(apps: &Apps<'_>, pod: &str) -> Vec<String> {
    let args = ["get", "pod", pod];
    let pod = apps.kube.json(&args).unwrap();
    let all = pod["spec"]["containers"].as_array().into_iter().flatten();
    all.filter_map(|container| container["name"].as_str().map(str::to_owned))
        .collect()
}

/// Checks that a shared instance is rejected if a sidecar already uses its app ID. Otherwise, the
/// instance and the sidecar would share the app's events and identity.
#[test]
#[ignore = "needs the local cluster"]
fn rejects_shared_instance_with_app_id_of_a_sidecar() {
    with_front(|_, apps| {
        apps.kube.apply(&shared_copy(apps)).unwrap();
        let reported = || {
            let text = describe_namespace(apps);
            Ok(text.contains("SidecarWithSameAppId").then_some(()))
        };
        until("an Event reports the conflicting app ID", TIMEOUT, reported)
            .unwrap_or_else(|error| panic!("{error:#}\n{}", describe_namespace(apps)));
        assert!(instances(apps, "front").is_empty());
    });
}

/// Returns a copy of the Deployment `front` that has zero replicas and requests a shared instance.
fn shared_copy(apps: &Apps<'_>) -> String {
    let mut deployment = apps.kube.json(&["get", "deployment", "front"]).unwrap();
    deployment["metadata"] = json!({"name": "front-too"});
    let spec = &mut deployment["spec"];
    spec["replicas"] = 0.into();
    spec["selector"]["matchLabels"]["app"] = "front-too".into();
    spec["template"]["metadata"]["labels"]["app"] = "front-too".into();
    spec["template"]["metadata"]["annotations"]["trilby.dev/mode"] = "shared-deployment".into();
    deployment.to_string()
}
