//! Tests a Knative Service whose pods have sidecars.

use std::collections::BTreeSet;

use serde_json::json;
use trilby_test_process::summary;

use super::{Service, with_knative};
use crate::cluster::{
    ecosystem::{wait_until, while_calling},
    load::{self, DAPR},
};

#[test]
#[ignore = "needs the local cluster"]
fn no_call_fails_across_three_revisions_and_a_traffic_split() {
    with_knative(|apps| {
        let shop = Service {
            apps,
            name: "shop",
            mode: "sidecar",
            min_scale: 1,
        };
        shop.deploy(1);
        let invocation = format!("{DAPR}/invoke/shop/method/hello");
        // The second URL goes through Knative, and makes the app call its own sidecar.
        let urls = [invocation.clone(), shop.url("state/key")];
        for url in &urls {
            shop.wait_for_response(url);
        }
        let outcome = while_calling(apps, &urls, 20, || {
            shop.deploy(2);
            wait_for_revisions(&shop, &invocation, &["2"]);
            shop.deploy_with_traffic(3, &[(2, 50), (3, 50)]);
            wait_for_revisions(&shop, &shop.url("hello"), &["2", "3"]);
            wait_for_revisions(&shop, &invocation, &["2", "3"]);
            shop.route_to_latest();
            wait_until(apps, "the old revisions have exited", || {
                apps.kube.pods("app=shop").unwrap().len() == 1
            });
            wait_for_revisions(&shop, &invocation, &["3"]);
        });
        summary::outcome(format!("A traffic split: {outcome}."));
    });
}

#[test]
#[ignore = "needs the local cluster"]
fn first_request_after_zero_can_use_the_sidecar() {
    with_knative(|apps| {
        let shop = Service {
            apps,
            name: "shop",
            mode: "sidecar",
            min_scale: 0,
        };
        shop.deploy(1);
        shop.wait_for_response(&shop.url("hello"));
        shop.measure_memory();
        shop.measure_cold_starts("through Knative", &shop.url("state/key"));
    });
}

/// Waits until the calls to `url` reach exactly these revisions.
fn wait_for_revisions(service: &Service<'_>, url: &str, expected: &[&str]) {
    let load = json!({"urls": [url], "keep": true, "rate": 20, "seconds": 1});
    wait_until(
        service.apps,
        &format!("{url} reaches revisions {expected:?}"),
        || {
            let outcome = load::run(service.apps, "front", &load);
            assert_eq!(outcome["failed"], 0, "{outcome}");
            // Each response is a pod name of the form `<service>-<revision>-deployment-...`.
            let responses = outcome["answers"].as_array().unwrap().iter();
            let revisions =
                responses.filter_map(|response| response[1].as_str()?.split('-').nth(1));
            revisions.collect::<BTreeSet<_>>() == expected.iter().copied().collect()
        },
    );
}
