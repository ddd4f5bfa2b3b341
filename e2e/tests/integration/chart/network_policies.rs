//! Tests for the optional `NetworkPolicy` of each control plane service.

use rstest::rstest;
use serde_json::{Value, json};

use crate::chart::{named, objects, of_kind, parsed, render, workloads};

const ENABLED: &str = "global.networkPolicy.enabled=true";
const API_SERVER: &str = "global.networkPolicy.apiServer[0].ipBlock.cidr=10.0.0.0/28";
const MONITORING: &str = "global.networkPolicy.monitoring[0].ipBlock.cidr=10.1.0.0/28";

/// Returns the peers that may connect to a port of a service. `null` stands for all sources.
fn peers(objects: &[Value], service: &str, port: u16) -> Vec<Value> {
    let port = json!({"protocol": "TCP", "port": port});
    let rules = &named(objects, "NetworkPolicy", service)["spec"]["ingress"];
    let rules = rules.as_array().unwrap().iter();
    let rules = rules.filter(|rule| rule["ports"].as_array().unwrap().contains(&port));
    let from = |rule: &Value| {
        rule["from"]
            .as_array()
            .cloned()
            .unwrap_or_else(|| vec![Value::Null])
    };
    rules.flat_map(from).collect()
}

fn pods(app: &str) -> Value {
    json!({"podSelector": {"matchLabels": {"app": app}}})
}

fn addresses(cidr: &str) -> Value {
    json!({"ipBlock": {"cidr": cidr}})
}

#[test]
#[ignore = "needs Helm"]
fn renders_no_policies_by_default() {
    assert!(of_kind(&objects(&[]), "NetworkPolicy").is_empty());
}

#[rstest]
#[case("dapr_scheduler.backups.enabled=true")]
#[case(
    "global.scheduler.enabled=false,global.actors.enabled=false,dapr_sidecar_injector.enabled=false"
)]
#[ignore = "needs Helm"]
fn every_workload_has_a_policy(#[case] values: &str) {
    let objects = objects(&[ENABLED, values]);
    let workloads = workloads(&objects);
    assert_eq!(of_kind(&objects, "NetworkPolicy").len(), workloads.len());
    for workload in workloads {
        let name = workload["metadata"]["name"].as_str().unwrap();
        let policy = &named(&objects, "NetworkPolicy", name)["spec"];
        assert_eq!(policy["podSelector"], workload["spec"]["selector"]);
        assert_eq!(policy["policyTypes"], json!(["Ingress"]));
    }
}

#[test]
#[ignore = "needs Helm"]
fn each_port_is_open_only_to_its_clients() {
    let objects = objects(&[
        ENABLED,
        API_SERVER,
        MONITORING,
        "dapr_operator.ports.targetPort=6501",
        "dapr_scheduler.backlog.enabled=true",
    ]);
    let api_server = addresses("10.0.0.0/28");
    let monitoring = addresses("10.1.0.0/28");
    let all_pods = json!({"namespaceSelector": {}});
    let placement = "dapr-placement-server";
    let scheduler = "dapr-scheduler-server";
    for (service, port, expected) in [
        ("dapr-operator", 6501, json!([all_pods])),
        ("dapr-operator", 19443, json!([api_server])),
        ("dapr-sidecar-injector", 4000, json!([api_server])),
        ("dapr-sentry", 9080, json!([])),
        (
            "dapr-sentry",
            9090,
            json!([pods("dapr-dashboard"), monitoring, api_server]),
        ),
        (placement, 50005, json!([all_pods])),
        (placement, 8201, json!([pods(placement)])),
        (placement, 8080, json!([])),
        (scheduler, 50006, json!([all_pods, pods(scheduler)])),
        (scheduler, 2380, json!([pods(scheduler)])),
        (scheduler, 2379, json!([])),
        (scheduler, 50008, json!([monitoring])),
    ] {
        assert_eq!(
            json!(peers(&objects, service, port)),
            expected,
            "{service}:{port}"
        );
    }
}

/// Checks that webhook ports accept all sources unless the API server's addresses are configured. A
/// policy that blocks the API server would also block the creation of pods.
#[test]
#[ignore = "needs Helm"]
fn webhook_ports_stay_open_unless_api_server_peers_are_set() {
    let objects = objects(&[ENABLED]);
    assert_eq!(
        peers(&objects, "dapr-sidecar-injector", 4000),
        [Value::Null]
    );
    assert_eq!(
        peers(&objects, "dapr-operator", 9090),
        [pods("dapr-dashboard")]
    );
}

/// Checks that a port is closed if its list of peers is empty in the chart values. The chart cannot
/// pass the empty list on, because Kubernetes would then allow all sources.
#[test]
#[ignore = "needs Helm"]
fn an_empty_list_of_peers_closes_a_port() {
    let values = r#"{"global": {"networkPolicy": {"enabled": true, "sidecars": []}},
        "dapr_placement": {"metadataEnabled": true}}"#;
    let objects = parsed(&render(&["--set-json", values]).unwrap());
    assert!(peers(&objects, "dapr-operator", 6500).is_empty());
    assert!(peers(&objects, "dapr-placement-server", 8080).is_empty());
    let sentry = peers(&objects, "dapr-sentry", 50001);
    assert_eq!(sentry.len(), 1);
    let control_plane = &sentry[0]["podSelector"]["matchExpressions"][0]["values"];
    assert!(
        control_plane
            .as_array()
            .unwrap()
            .contains(&json!("dapr-operator"))
    );
}

#[test]
#[ignore = "needs Helm"]
fn backups_reach_sentry_and_the_scheduler_without_being_listed_as_sidecars() {
    let values = r#"{"global": {"networkPolicy": {"enabled": true, "sidecars": []}},
        "dapr_scheduler": {"backups": {"enabled": true}}}"#;
    let objects = parsed(&render(&["--set-json", values]).unwrap());
    let backups = "dapr-scheduler-backups";
    let scheduler = "dapr-scheduler-server";
    assert_eq!(
        peers(&objects, scheduler, 50006),
        [pods(scheduler), pods(backups)]
    );
    let sentry = &peers(&objects, "dapr-sentry", 50001)[0];
    let control_plane = sentry["podSelector"]["matchExpressions"][0]["values"].as_array();
    assert!(control_plane.unwrap().contains(&json!(backups)));
}
