//! Tests the findings about pods that use a shared instance.

use rstest::rstest;
use serde_json::{Value, json};
use trilby_check_core::Finding;
use trilby_diagnostics::Reason::{AppNotReady, InstancesNotReady, RelayCrashing};

use crate::bound_app::{
    APP, INSTANCE, PODS, RELAY, REPLICA, crash, set_wrong_port, wait, with_app_scaled_to_zero,
    with_closed_port_and_no_relay, with_instance_scaled_to_zero, with_pods,
};
use crate::cluster::Cluster;

fn only_finding(cluster: &Cluster) -> Finding {
    let [finding]: [_; 1] = cluster.report().findings.try_into().unwrap();
    finding
}

/// Turns the relay into a native sidecar, whose port the app's container declares.
fn make_relay_native(pod: &mut Value) {
    let take = |list: &mut Value| list.as_array_mut().unwrap().remove(RELAY);
    let mut relay = take(&mut pod["spec"]["containers"]);
    let ports = pod["spec"]["containers"][APP]["ports"].as_array_mut();
    ports.unwrap().push(relay["ports"].take()[0].take());
    pod["spec"]["initContainers"] = json!([relay]);
    pod["status"]["initContainerStatuses"] = json!([take(&mut pod["status"]["containerStatuses"])]);
}

#[rstest]
#[case::running(with_pods(|_| {}))]
#[case::scaled_to_zero(with_app_scaled_to_zero())]
#[case::starting(with_pods(|pod| {
    wait(pod);
    pod["status"]["conditions"][0]["lastTransitionTime"] = "2026-05-31T23:59:00Z".into();
}))]
#[case::own_probe_fails(with_pods(|pod| {
    wait(pod);
    pod["status"]["containerStatuses"][RELAY]["ready"] = true.into();
    pod["status"]["containerStatuses"][APP]["ready"] = false.into();
}))]
fn reports_nothing_that_a_sidecar_would_not_cause(#[case] cluster: Cluster) {
    assert_eq!(cluster.report().findings, []);
}

#[test]
fn reports_the_cause_of_a_crashing_app() {
    let finding = only_finding(&with_pods(|pod| crash(pod, APP, "no database")));
    assert_eq!(
        (finding.reason, &*finding.object.name),
        (AppNotReady, "wishlist")
    );
    assert_eq!(
        finding.message,
        "2 of 2 pods affected: the app is not running: no database"
    );
}

#[rstest]
fn reports_a_wrong_app_port(#[values(false, true)] is_native: bool) {
    let finding = only_finding(&with_pods(|pod| {
        set_wrong_port(pod);
        if is_native {
            make_relay_native(pod);
        }
    }));
    assert_eq!(
        finding.message,
        "2 of 2 pods affected: the relay is waiting for the app on port 80, but the pod declares \
         these ports: 8080"
    );
    for advice in [
        "set `dapr.io/app-port`",
        "logs pod/wishlist-6b7-x -c trilby-relay",
    ] {
        assert!(finding.remedy.contains(advice), "{finding:?}");
    }
}

#[test]
fn reports_a_wrong_app_port_without_a_relay() {
    let finding = only_finding(&with_closed_port_and_no_relay());
    assert!(
        finding
            .message
            .contains("cannot connect to the app on port 80"),
        "{finding:?}"
    );
    assert!(finding.remedy.contains("dapr.io/app-port"), "{finding:?}");
}

#[rstest]
#[case("invalid keys", "-c trilby-relay")]
#[case("OOMKilled", "trilby.dev/relay-memory-limit")]
fn reports_a_crashing_relay(#[case] error: &str, #[case] remedy: &str) {
    let mut cluster = with_pods(|_| {});
    cluster.edit(PODS[1], |pod| crash(pod, RELAY, error));
    let finding = only_finding(&cluster);
    assert_eq!(finding.reason, RelayCrashing);
    assert_eq!(finding.message, format!("1 of 2 pods affected: {error}"));
    assert!(finding.remedy.contains(remedy), "{finding:?}");
}

#[test]
fn does_not_blame_an_earlier_crash_of_the_relay() {
    let cluster = with_pods(|pod| {
        crash(pod, RELAY, "the node has restarted");
        let state = json!({"running": {"startedAt": "2026-05-01T00:00:00Z"}});
        pod["status"]["containerStatuses"][RELAY]["state"] = state;
    });
    assert_eq!(only_finding(&cluster).reason, AppNotReady);
}

#[test]
fn does_not_blame_the_app_for_its_instance() {
    let finding = only_finding(&with_instance_scaled_to_zero());
    assert_eq!(finding.reason, InstancesNotReady);
}

#[test]
fn reports_an_instance_that_was_never_created() {
    let mut cluster = with_pods(wait);
    cluster.patch(INSTANCE, &Value::Null);
    cluster.patch(REPLICA, &Value::Null);
    let message = only_finding(&cluster).message;
    assert!(message.ends_with("has no ready replica"), "{message}");
}

#[test]
fn reports_an_unreachable_instance() {
    let cluster = with_pods(|pod| {
        pod["metadata"]["annotations"]["dapr.io/app-port"] = "0".into();
        wait(pod);
    });
    let message = only_finding(&cluster).message;
    assert!(
        message.ends_with("cannot reach the shared instance"),
        "{message}"
    );
}
