//! Tests which apps can move to a shared instance, and what they would save.

use rstest::rstest;
use serde_json::{Value, json};
use trilby_check_core::{Memory, Move, moves};

use crate::cluster::Cluster;
use crate::{APP, BROKER, annotation, metadata};

fn only_move(cluster: &Cluster) -> Move {
    let [app]: [_; 1] = moves(&cluster.facts()).try_into().unwrap();
    app
}

fn mode(mode: &str) -> Value {
    json!({"metadata": {"annotations": {"trilby.dev/mode": mode}}})
}

fn pair(memory: Option<Memory>) -> [i64; 2] {
    let memory = memory.unwrap();
    [memory.sidecars, memory.shared]
}

#[rstest]
#[case::ten_pods(10, "sidecar-memory-request", [2500, 644], [230, 124], true)]
#[case::limit_is_requested(10, "sidecar-memory-limit", [2500, 644], [230, 124], true)]
#[case::no_request(30, "log-level", [0, 240], [584, 152], true)]
#[case::one_pod(1, "sidecar-memory-request", [250, 290], [71, 83], false)]
fn estimates_reserved_and_used_memory(
    #[case] pods: u32,
    #[case] setting: &str,
    #[case] reserved: [i64; 2],
    #[case] used: [i64; 2],
    #[case] saves_memory: bool,
) {
    let mut cluster = Cluster::healthy();
    cluster.patch(APP, &json!({"spec": {"replicas": pods}}));
    cluster.patch(APP, &annotation(setting, "250Mi"));
    let app = only_move(&cluster);
    assert_eq!((pair(app.reserved), pair(app.used)), (reserved, used));
    assert_eq!(app.saves_memory(), saves_memory);
}

#[rstest]
#[case::stateful_set("StatefulSet", json!({"spec": {"replicas": 3}}), Some(4))]
#[case::job("Job", json!({}), Some(1))]
#[case::daemon_set("DaemonSet", json!({"status": {"desiredNumberScheduled": 5}}), Some(6))]
#[case::declared_daemon_set("DaemonSet", json!({}), None)]
fn adds_up_the_permanent_pods_of_an_app(
    #[case] kind: &str,
    #[case] patch: Value,
    #[case] expected: Option<u32>,
) {
    let mut cluster = Cluster::healthy();
    let other = format!("{kind} shop/other");
    cluster.patch(&other, &json!({"spec": cluster.get(APP)["spec"]}));
    cluster.patch(&other, &patch);
    let app = only_move(&cluster);
    assert_eq!((app.workloads.len(), app.pods), (2, expected));
}

#[test]
fn obstacle_of_an_app_with_sidecars_is_no_finding() {
    let mut cluster = Cluster::healthy();
    cluster.patch(APP, &json!({"spec": {"replicas": 10}}));
    cluster.patch(BROKER, &metadata("consumerID", "{podName}"));
    let app = only_move(&cluster);
    assert!(
        app.obstacles[0].contains(r#"of Component "broker""#),
        "{app:?}"
    );
    assert!(!app.saves_memory());
    assert_eq!(cluster.report().findings, []);
}

#[rstest]
#[case::named(APP, json!({"spec": {"template": mode("shared-deployment")}}), "SharedModeRefused", 0)]
#[case::default("Namespace shop", mode("shared-deployment"), "SidecarFallback", 1)]
fn shared_mode_that_cannot_work_is_a_finding(
    #[case] object: &str,
    #[case] patch: Value,
    #[case] reason: &str,
    #[case] apps_with_sidecars: usize,
) {
    let mut cluster = Cluster::healthy();
    cluster.patch(object, &patch);
    assert_eq!(cluster.report().findings, []);
    assert_eq!(moves(&cluster.facts()), []);

    cluster.patch(BROKER, &metadata("consumerID", "{podName}"));
    let [finding]: [_; 1] = cluster.report().findings.try_into().unwrap();
    assert_eq!(finding.reason.name(), reason);
    assert!(finding.message.contains("consumerID"), "{finding:?}");
    assert_eq!(moves(&cluster.facts()).len(), apps_with_sidecars);
}

#[test]
fn app_that_falls_back_is_checked_like_any_app_with_sidecars() {
    let mut cluster = Cluster::healthy();
    cluster.patch("Namespace shop", &mode("shared-deployment"));
    cluster.patch(APP, &annotation("sidecar-listen-addresses", "0.0.0.0"));
    cluster.patch(APP, &annotation("api-token-secret", ""));
    assert!(!cluster.names().contains("ApiExposed"));
    cluster.patch(BROKER, &metadata("consumerID", "{podName}"));
    assert!(cluster.names().contains("ApiExposed"));
}

#[test]
fn finished_job_is_not_reported() {
    let mut cluster = Cluster::healthy();
    cluster.patch(BROKER, &metadata("consumerID", "{podName}"));
    let job = "Job shop/once";
    cluster.patch(job, &json!({"spec": cluster.get(APP)["spec"]}));
    cluster.patch(
        job,
        &json!({"spec": {"template": mode("shared-deployment")}}),
    );
    assert!(cluster.names().contains("SharedModeRefused"));
    cluster.patch(job, &crate::condition("Complete", "True", "Done"));
    assert!(!cluster.names().contains("SharedModeRefused"));
}
