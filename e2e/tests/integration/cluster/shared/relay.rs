//! Tests of apps that were written for a sidecar: they use loopback, or need Dapr to become ready.

use std::time::Duration;

use rstest::rstest;
use serde_json::json;
use trilby_e2e::{
    modes::{TestApp, rolled_out},
    pod,
};

use super::{SHARED, field, instance, wait_until};
use crate::cluster::{load, stage::with_apps};

const TIMEOUT: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs the local cluster"]
fn app_on_loopback_is_reported_and_then_works_through_a_relay() {
    with_apps(|_, apps| {
        let app = TestApp {
            loopback: true,
            probe: None,
            actors: true,
            ..TestApp::new("inward", SHARED)
        };
        app.apply(apps).unwrap();
        let message = r#".status.conditions[?(@.type=="AppReady")].message"#;
        let names_relay = || field(apps, "shared/inward", message).contains("trilby.dev/relay");
        rolled_out(apps, "deployment/inward-shared").unwrap();
        wait_until(apps, "the status names the relay", names_relay);

        TestApp { relay: true, ..app }.up(apps).unwrap();
        // The actor saves its state through localhost, without a token.
        load::wait_for_response(apps, "front", "api/actors/inward/1/method/save", TIMEOUT);
        load::wait_for_response(apps, "front", "call/inward/call/back/hello", TIMEOUT);
        wait_until(apps, "the status is healthy", || !names_relay());

        let relay = format!("{}:3524", pod(apps.kube, "inward").unwrap());
        let namespace = apps.kube.namespace();
        let path = format!("/api/v1/namespaces/{namespace}/pods/{relay}/proxy/hello");
        let error = apps.kube.request(&path, None).unwrap_err();
        assert!(format!("{error:#}").contains("app token"), "{error:#}");
    });
}

#[rstest]
#[case::health_of_daprd("/api/healthz")]
#[case::own_actor("/api/actors/eager/1/method/save")]
#[ignore = "needs the local cluster"]
fn app_whose_readiness_depends_on_dapr_starts(#[case] probe: &str) {
    with_apps(|_, apps| {
        instance(apps, "eager", &json!({"replicas": 2}));
        let app = TestApp {
            actors: true,
            probe: Some(probe),
            ..TestApp::new("eager", SHARED)
        };
        app.up(apps).unwrap();
    });
}
