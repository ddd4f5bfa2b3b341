//! Tests the findings about the scheduled backups of jobs.

use rstest::rstest;
use serde_json::json;
use trilby_diagnostics::Severity;

use crate::SCHEDULER;
use crate::cluster::Cluster;

const OPERATOR: &str = "Deployment dapr-system/dapr-operator";

/// Enables scheduled backups as the chart does, with this number of ready backup pods.
pub(crate) fn enable(cluster: &mut Cluster, ready: i64) {
    set_flag(cluster, "--serve-backups");
    let mut backups = cluster.get(OPERATOR);
    backups["metadata"]["name"] = json!("dapr-scheduler-backups");
    backups["spec"]["selector"]["matchLabels"]["app"] = json!("dapr-scheduler-backups");
    backups["status"]["readyReplicas"] = json!(ready);
    cluster.patch("Deployment dapr-system/dapr-scheduler-backups", &backups);
}

pub(crate) fn set_flag(cluster: &mut Cluster, flag: &str) {
    cluster.edit(SCHEDULER, |scheduler| {
        scheduler["spec"]["template"]["spec"]["containers"][0]["args"] = json!([flag]);
    });
}

#[rstest]
#[case::no_backups("--etcd-embed=true", "1.18.12-trilby.2", true)]
#[case::backups("--serve-backups", "1.18.12-trilby.2", false)]
#[case::external_etcd("--etcd-embed=false", "1.18.12-trilby.2", false)]
#[case::postgres("--postgres-url-file=/url", "1.18.12-trilby.2", false)]
#[case::dapr("--etcd-embed=true", "1.18.2", false)]
fn ha_mode_needs_backups(#[case] flag: &str, #[case] version: &str, #[case] expected: bool) {
    let mut cluster = Cluster::healthy();
    set_flag(&mut cluster, flag);
    let labels = json!({"app.kubernetes.io/version": version});
    cluster.patch(SCHEDULER, &json!({"metadata": {"labels": labels}}));
    assert!(!cluster.names().contains("SchedulerNotBackedUp"));
    cluster.patch(OPERATOR, &json!({"spec": {"replicas": 3}}));
    assert_eq!(cluster.names().contains("SchedulerNotBackedUp"), expected);
}

#[test]
fn an_unready_backup_pod_is_a_warning() {
    let mut cluster = Cluster::healthy();
    enable(&mut cluster, 0);
    let [finding]: [_; 1] = cluster.report().findings.try_into().unwrap();
    assert_eq!(finding.reason.name(), "ServiceNotReady");
    assert_eq!(finding.severity, Severity::Warning);
    assert!(finding.remedy.contains("app=dapr-scheduler-backups"));
}
