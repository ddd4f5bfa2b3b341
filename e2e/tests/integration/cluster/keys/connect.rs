//! Tests `trilby connect` and `trilby listen` with a kubeconfig, for an app that has pods.

use std::{collections::BTreeSet, time::Duration};

use serde_json::json;
use trilby_e2e::{Apps, hosted::Background, modes::TestApp};
use trilby_test_process::until;

use super::cli;
use crate::cluster::{
    load::{self, DAPR},
    shared::{SHARED, broker_with_timeout},
    stage::with_apps,
};

const TIMEOUT: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs the local cluster"]
fn local_process_serves_alongside_pods_and_instead_of_them() {
    with_apps(|_, apps| {
        broker_with_timeout(apps, "5s");
        TestApp::new("cart", SHARED).up(apps).unwrap();
        let same_as_pods = ["--pubsub=broker", "--topics=cart", "--host-actors=false"];

        let mut listener = Background::start(&mut cli(apps).command("listen cart")).unwrap();
        assert_eq!(listener.exit_code().unwrap(), Some(2));
        assert!(
            listener.output().contains("add --replace"),
            "{}",
            listener.output()
        );

        let client = cli(apps).connect("cart", &same_as_pods).unwrap();
        wait_for_receivers(apps, &["cart", "laptop"]);
        wait_for_clients(
            apps,
            r#"[{"name":"laptop","ready":true,"replacesPods":false}]"#,
        );
        drop(client);
        wait_for_receivers(apps, &["cart"]);
        wait_for_clients(apps, "");

        let client = cli(apps).connect("cart --replace", &same_as_pods).unwrap();
        wait_for_receivers(apps, &["laptop"]);
        wait_for_clients(
            apps,
            r#"[{"name":"laptop","ready":true,"replacesPods":true}]"#,
        );
        assert_local_process_reaches_dapr(apps);
        drop(client);
        wait_for_receivers(apps, &["cart"]);
        wait_for_clients(apps, "");
    });
}

/// Waits until exactly these processes respond to invocations. No invocation may fail meanwhile.
fn wait_for_receivers(apps: &Apps<'_>, expected: &[&str]) {
    let urls = [format!("{DAPR}/invoke/cart/method/hello")];
    let load = json!({"urls": urls, "rate": 10, "seconds": 1, "keep": true});
    let has_receivers = || {
        let outcome = load::run(apps, "front", &load);
        assert_eq!(outcome["failed"], 0, "{outcome}");
        let names = outcome["answers"].as_array().unwrap().iter();
        let names = names.filter_map(|answer| answer[1].as_str()?.split('-').next());
        Ok(names
            .collect::<BTreeSet<_>>()
            .iter()
            .eq(expected)
            .then_some(()))
    };
    until(&format!("{expected:?} respond"), TIMEOUT, has_receivers).unwrap();
}

fn wait_for_clients(apps: &Apps<'_>, expected: &str) {
    let args = ["get", "shared/cart", "--output=jsonpath={.status.clients}"];
    let is_listed = || Ok((apps.kube.run(&args)?.trim() == expected).then_some(()));
    until(&format!("the clients are {expected}"), TIMEOUT, is_listed).unwrap();
}

/// Makes the local process call `back` through its forwarded port.
fn assert_local_process_reaches_dapr(apps: &Apps<'_>) {
    let urls = [format!("{DAPR}/invoke/cart/method/call/back/hello")];
    let outcome = load::run(
        apps,
        "front",
        &json!({"urls": urls, "rate": 1, "seconds": 1, "keep": true}),
    );
    let response = outcome["answers"][0][1].as_str().unwrap_or_default();
    assert!(response.starts_with("back-"), "{outcome}");
}
