//! Tests of apps that cannot work on a shared instance.

use std::time::Duration;

use serde_json::{Value, json};
use trilby_e2e::{
    Apps,
    modes::{TestApp, rolled_out},
};

use super::{SHARED, live, patch_spec, wait_until};
use crate::cluster::{load, stage::with_front};

const TIMEOUT: Duration = Duration::from_mins(2);

/// Applies a Component that gives each daprd of the app `fanout` its own consumer group.
fn apply_component(apps: &Apps<'_>) {
    let metadata = json!([
        {"name": "redisHost", "value": "redis:6379"}, {"name": "consumerID", "value": "{podName}"},
    ]);
    let component = json!({
        "apiVersion": "dapr.io/v1alpha1", "kind": "Component", "metadata": {"name": "copies"},
        "spec": {"type": "pubsub.redis", "version": "v1", "metadata": metadata}, "scopes": ["fanout"],
    });
    apps.kube.apply(&component.to_string()).unwrap();
}

/// Changes the mode of the app `fanout`. Returns the output of kubectl, with its warnings.
fn set_mode(apps: &Apps<'_>, mode: Option<&str>) -> String {
    let metadata = json!({"annotations": {"trilby.dev/mode": mode}});
    let patch = json!({"spec": {"template": {"metadata": metadata}}});
    let args = ["patch", "deployment/fanout", &format!("--patch={patch}")];
    apps.kube.run_with_stdin(&args, "").unwrap()
}

fn wait_for_event(apps: &Apps<'_>, reason: &str, text: &str) {
    let has_text = |event: &Value| event["message"].to_string().contains(text);
    wait_until(apps, &format!("{reason} mentions {text}"), || {
        let events = apps.kube.events(&format!("reason={reason}")).unwrap();
        events.iter().any(has_text)
    });
}

fn assert_is_invoked_through_its_sidecar(apps: &Apps<'_>) {
    load::wait_for_response(apps, "front", "call/fanout/hello", TIMEOUT);
    assert!(!live(apps, "app=fanout,dapr.io/sidecar-injected").is_empty());
    assert_eq!(live(apps, "trilby.dev/bound-to=fanout"), [Value::Null; 0]);
    let instances = apps.kube.run(&["get", "shared", "--output=name"]).unwrap();
    assert!(!instances.contains("fanout"), "{instances}");
}

#[test]
#[ignore = "needs the local cluster"]
fn rollout_to_an_unusable_mode_is_refused_and_the_old_pod_keeps_serving() {
    with_front(|_, apps| {
        apply_component(apps);
        TestApp::new("fanout", Some("sidecar")).up(apps).unwrap();
        let printed = set_mode(apps, Some("shared-deployment"));
        assert!(printed.contains("the injector will reject"), "{printed}");
        assert!(printed.contains("{podName}"), "{printed}");
        wait_for_event(apps, "FailedCreate", "{podName}");
        wait_for_event(apps, "SharedModeRefused", "copies");
        assert_is_invoked_through_its_sidecar(apps);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn app_that_cannot_use_the_default_mode_gets_a_sidecar() {
    with_front(|_, apps| {
        apply_component(apps);
        let mode = "trilby.dev/mode=shared-deployment";
        let annotate = ["annotate", "namespace", apps.kube.namespace(), mode];
        apps.kube.run(&annotate).unwrap();
        let app = TestApp {
            replicas: 0,
            ..TestApp::new("fanout", Some("sidecar"))
        };
        app.apply(apps).unwrap();
        set_mode(apps, None);
        // The operator must create the Service of an app that has no explicit mode.
        let delete = ["delete", "service/fanout-dapr", "--ignore-not-found"];
        apps.kube.run(&delete).unwrap();
        app.scale(apps, 1).unwrap();
        rolled_out(apps, "deployment/fanout").unwrap();
        wait_for_event(apps, "SidecarFallback", "copies");
        assert_is_invoked_through_its_sidecar(apps);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn app_that_deletes_its_pod_first_gets_a_sidecar() {
    with_front(|_, apps| {
        apply_component(apps);
        TestApp::new("fanout", Some("sidecar")).up(apps).unwrap();
        let strategy = json!({"type": "Recreate", "rollingUpdate": null});
        patch_spec(apps, "deployment/fanout", &json!({"strategy": strategy}));
        set_mode(apps, SHARED);
        wait_for_fallback(apps);
        assert_is_invoked_through_its_sidecar(apps);
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn component_that_is_added_later_blocks_no_replacement() {
    with_front(|_, apps| {
        TestApp::new("fanout", SHARED).up(apps).unwrap();
        apply_component(apps);
        wait_for_event(apps, "SharedModeRefused", "copies");
        apps.kube
            .run(&["delete", "pod", "--selector=app=fanout"])
            .unwrap();
        wait_for_fallback(apps);
        wait_until(apps, "the instance has stopped", || {
            let get = ["get", "deployment/fanout-shared", "--ignore-not-found"];
            apps.kube.run(&get).unwrap().trim().is_empty()
        });
        load::wait_for_response(apps, "front", "call/fanout/hello", TIMEOUT);
    });
}

fn wait_for_fallback(apps: &Apps<'_>) {
    wait_until(apps, "a pod with a sidecar is ready", || {
        !live(apps, "app=fanout,trilby.dev/sidecar-fallback").is_empty()
    });
    wait_for_event(apps, "SharedModeRefused", "copies");
}
