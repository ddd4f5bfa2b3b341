//! Tests of apps that were written for a sidecar: they use loopback, or need Dapr to become ready.

use std::time::Duration;

use rstest::rstest;
use serde_json::json;
use trilby_e2e::{
    modes::{TestApp, rolled_out},
    pod,
};

use super::{SHARED, field, instance, patch_spec, restart};
use crate::cluster::{
    load,
    stage::{with_apps, with_resources},
};

const TIMEOUT: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs the local cluster"]
fn app_on_loopback_works_with_one_annotation() {
    with_apps(|_, apps| {
        let app = TestApp {
            loopback: true,
            probe: None,
            actors: true,
            ..TestApp::new("inward", SHARED)
        };
        app.up(apps).unwrap();
        // The actor saves its state through localhost, without a token.
        load::wait_for_response(apps, "front", "api/actors/inward/1/method/save", TIMEOUT);
        load::wait_for_response(apps, "front", "call/inward/call/back/hello", TIMEOUT);
    });
}

#[rstest]
#[case::health_of_daprd("/api/healthz")]
#[case::own_actor("/api/actors/eager/1/method/save")]
#[ignore = "needs the local cluster"]
fn app_whose_readiness_depends_on_dapr_starts(#[case] probe: &str) {
    with_resources(|_, apps| {
        instance(apps, "eager", &json!({"replicas": 2}));
        let app = TestApp {
            actors: true,
            probe: Some(probe),
            ..TestApp::new("eager", SHARED)
        };
        app.up(apps).unwrap();
    });
}

#[rstest]
#[case::regular_container("RollingUpdate", "")]
#[case::native_sidecar("Recreate", "trilby-relay")]
#[ignore = "needs the local cluster"]
fn app_can_save_long_after_it_has_closed_its_port(
    #[case] strategy: &str,
    #[case] init_containers: &str,
) {
    with_resources(|_, apps| {
        let app = TestApp {
            replicas: 0,
            grace_period: 12,
            ..TestApp::new("tardy", SHARED)
        };
        let workload = "deployment/tardy";
        app.apply(apps).unwrap();
        let strategy = json!({"type": strategy, "rollingUpdate": null});
        patch_spec(apps, workload, &json!({"strategy": strategy}));
        apps.kube
            .run(&["set", "env", workload, "LATE_SAVE_MS=5000"])
            .unwrap();
        app.scale(apps, 1).unwrap();
        rolled_out(apps, workload).unwrap();
        let first = pod(apps.kube, "tardy").unwrap();
        let names = field(
            apps,
            &format!("pod/{first}"),
            ".spec.initContainers[*].name",
        );
        assert_eq!(names, init_containers);

        restart(apps, workload);
        let second = pod(apps.kube, "tardy").unwrap();
        let saved = apps.kube.call(&second, "state/last-words", None).unwrap();
        assert_eq!(saved, json!(first).to_string());
    });
}
