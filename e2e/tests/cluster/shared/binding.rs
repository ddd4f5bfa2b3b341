//! One annotation, and a workload uses a shared daprd.

use std::time::Duration;

use rstest::rstest;
use serde_json::json;
use trilby_cluster::until;
use trilby_e2e::{
    Apps,
    modes::{Moded, told},
    steps::pod,
};

use super::{broker, instances};
use crate::stage::stage;

const SOON: Duration = Duration::from_secs(30);

#[rstest]
fn a_bound_app_publishes_receives_invokes_and_is_invoked(
    #[values("shared-deployment", "shared-daemonset")] mode: &str,
) {
    stage(|_, apps| {
        broker(apps);
        let app = Moded {
            replicas: 2,
            ..Moded::new("shop", Some(mode))
        };
        app.up(apps).unwrap();
        check(apps);
    });
}

fn check(apps: &Apps<'_>) {
    let shop = pod(apps.kube, "shop").unwrap();
    assert_eq!(
        containers(apps, &shop),
        ["app"],
        "no daprd in the app's own pod"
    );
    let from_sidecar = || {
        Ok(apps
            .kube
            .call(&pod(apps.kube, "front")?, "call/shop/hello", None)
            .ok())
    };
    let answer = until("a sidecar finds the shared daprd", SOON, from_sidecar).unwrap();
    assert!(answer.starts_with("shop-"), "{answer}");
    let answer = apps.kube.call(&shop, "call/back/hello", None).unwrap();
    assert!(answer.starts_with("back-"), "{answer}");
    apps.kube.call(&shop, "publish/shop", Some("17")).unwrap();
    let arrived = || Ok(super::ledger(apps).contains_key(&17).then_some(()));
    until("the event arrives", SOON, arrived).unwrap();
}

fn containers(apps: &Apps<'_>, pod: &str) -> Vec<String> {
    let words = ["get", "pod", pod];
    let pod = apps.kube.json(&words).unwrap();
    let all = pod["spec"]["containers"].as_array().into_iter().flatten();
    all.filter_map(|one| one["name"].as_str().map(str::to_owned))
        .collect()
}

/// The app ID of a sidecar: two lives of one app would share its events and its identity.
#[test]
fn an_app_id_by_sidecar_and_shared_at_once_is_refused() {
    stage(|_, apps| {
        apps.kube.apply(&shared_copy(apps)).unwrap();
        let said = || Ok(Some(told(apps)).filter(|told| told.contains("SidecarWithSameAppId")));
        until("an Event tells of the two lives", SOON, said)
            .unwrap_or_else(|error| panic!("{error:#}\n{}", told(apps)));
        assert!(instances(apps, "front").is_empty());
    });
}

/// Another Deployment with the template of front, without pods, that asks for a shared instance.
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
