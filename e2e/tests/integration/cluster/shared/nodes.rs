//! Tests the loss of a node when a shared instance runs as a DaemonSet.

use std::{thread, time::Duration};

use serde_json::{Value, json};
use trilby_e2e::{Apps, modes::TestApp};
use trilby_test_process::until;

use super::{instances, live};
use crate::cluster::{
    load::DAPR,
    packets::PacketDrop,
    stage::{local_cluster, with_exclusive_cluster},
};

const RATE: u64 = 20;
const SECONDS: u64 = 60;
/// The longest outage that pods on the surviving node may experience after the other node is lost.
const MAX_OUTAGE: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs the local cluster"]
fn node_loss_causes_only_a_short_outage_on_the_other_node() {
    let nodes = local_cluster().node_names().unwrap();
    assert_eq!(
        nodes.len(),
        2,
        "run `cargo xtask test --long --only two-node`"
    );
    with_exclusive_cluster(|_, apps| {
        let app = TestApp {
            replicas: 4,
            ..TestApp::new("nodal", Some("shared-daemonset"))
        };
        app.up(apps).unwrap();
        let on_both =
            || Ok((pods_on_node(&instances(apps, "nodal"), &nodes[1]).len() == 1).then_some(()));
        until("each node has an instance pod", TIMEOUT, on_both).unwrap();
        let pods = live(apps, "app=nodal");
        let remaining = pods_on_node(&pods, &nodes[0]);
        let doomed = pods_on_node(&pods, &nodes[1]);
        assert!(
            !doomed.is_empty(),
            "no app pod runs on the node that will be cut off"
        );
        let caller = remaining
            .first()
            .expect("an app pod should run on the remaining node");
        // The first URL calls only daprd. The second goes through daprd to an app pod on either
        // node.
        let urls = [
            format!("{DAPR}/metadata"),
            format!("{DAPR}/invoke/nodal/method/hello"),
        ];
        for url in urls {
            let outcome = thread::scope(|scope| {
                let calls = scope.spawn(|| call(apps, caller, &url));
                thread::sleep(Duration::from_secs(10));
                let _lost = PacketDrop::of_node(&nodes[1]);
                calls.join().unwrap()
            });
            let failed = outcome["failed"].as_u64().unwrap();
            let outage = Duration::from_millis(failed * 1000 / RATE);
            println!(
                "{url}: {failed} of {} calls failed, {outage:?}",
                outcome["calls"]
            );
            assert!(outage < MAX_OUTAGE, "{url}: {}", outcome["failures"]);
            let back = || Ok((live(apps, "app=nodal").len() == pods.len()).then_some(()));
            until("the node is back", TIMEOUT, back).unwrap();
        }
    });
}

fn call(apps: &Apps<'_>, pod: &str, url: &str) -> Value {
    let load = json!({"urls": [url], "rate": RATE, "seconds": SECONDS, "keep": true});
    let outcome = apps.kube.call(pod, "load", Some(&load.to_string()));
    serde_json::from_str(&outcome.unwrap()).unwrap()
}

/// Returns the names of the pods that run on `node`.
fn pods_on_node(pods: &[Value], node: &str) -> Vec<String> {
    let matching = pods.iter().filter(|pod| pod["spec"]["nodeName"] == node);
    matching
        .filter_map(|pod| pod["metadata"]["name"].as_str().map(str::to_owned))
        .collect()
}
