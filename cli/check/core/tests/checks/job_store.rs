//! Tests the findings about a scheduler that uses PostgreSQL, or that moves to another job store.

use std::collections::BTreeSet;

use rstest::rstest;
use serde_json::{Value, json};
use trilby_check_core::{FactSource, check};
use trilby_diagnostics::{Reason, Severity};

use crate::SCHEDULER;
use crate::backups::set_flag;
use crate::cluster::{Cluster, names};

const CLAIM: &str = "PersistentVolumeClaim dapr-system/data-0";
const REPLICA: &str = "dapr-scheduler-server-0";
const POSTGRES: &str = "--postgres-url-file=/url";

/// Returns a healthy cluster whose scheduler has two replicas and uses PostgreSQL.
fn with_postgres() -> Cluster {
    let mut cluster = Cluster::healthy();
    set_flag(&mut cluster, POSTGRES);
    let spec = json!({"replicas": 2, "volumeClaimTemplates": null});
    let scheduler = json!({"spec": spec, "status": {"readyReplicas": 2}});
    cluster.patch(SCHEDULER, &scheduler);
    cluster.patch(CLAIM, &Value::Null);
    cluster
}

/// Adds a scheduler pod that has been running since 23:00.
fn add_replica(cluster: &mut Cluster, is_ready: bool) {
    let status = json!({"name": "dapr-scheduler-server", "image": "i", "imageID": "i",
        "ready": is_ready, "restartCount": 0,
        "state": {"running": {"startedAt": "2026-05-31T23:00:00Z"}}});
    let pod = json!({"metadata": {"labels": {"app": "dapr-scheduler-server"}},
        "spec": {"containers": [{"name": "dapr-scheduler-server"}]},
        "status": {"containerStatuses": [status]}});
    cluster.patch(&format!("Pod dapr-system/{REPLICA}"), &pod);
}

fn publish(cluster: &mut Cluster, reason: Reason, time: &str, message: &str) {
    let event = json!({"involvedObject": {"name": REPLICA}, "reason": reason.name(),
        "eventTime": format!("2026-05-31T{time}:00.000000Z"), "message": message});
    cluster.patch(&format!("Event dapr-system/{REPLICA}.{time}"), &event);
}

#[test]
fn two_replicas_without_volumes_have_no_findings() {
    assert_eq!(with_postgres().report().findings, []);
}

#[rstest]
#[case(1, Severity::Warning)]
#[case(0, Severity::Critical)]
fn one_ready_replica_is_enough(#[case] ready: i64, #[case] severity: Severity) {
    let mut cluster = with_postgres();
    cluster.patch(SCHEDULER, &json!({"status": {"readyReplicas": ready}}));
    assert_eq!(cluster.report().findings[0].severity, severity);
}

#[test]
fn a_leftover_volume_is_outdated_whatever_its_size() {
    let mut cluster = Cluster::healthy();
    set_flag(&mut cluster, POSTGRES);
    cluster.patch(CLAIM, &json!({"status": {"capacity": {"storage": "1Gi"}}}));
    assert_eq!(cluster.names(), ["SchedulerVolumeOutdated"].into());

    cluster.edit(SCHEDULER, |scheduler| {
        scheduler["spec"]["template"]["spec"]["containers"][0]["args"] =
            json!([POSTGRES, "--paused"]);
    });
    assert_eq!(cluster.names(), ["SchedulerPaused"].into());
}

#[test]
fn reports_a_paused_scheduler() {
    let mut cluster = Cluster::healthy();
    set_flag(&mut cluster, "--paused");
    assert_eq!(cluster.names(), ["SchedulerPaused"].into());
}

#[test]
fn reports_the_latest_database_fault_until_the_replica_is_ready() {
    let mut cluster = with_postgres();
    add_replica(&mut cluster, false);
    publish(
        &mut cluster,
        Reason::DatabaseUnavailable,
        "23:10",
        "wrong host",
    );
    publish(
        &mut cluster,
        Reason::DatabaseUnavailable,
        "23:20",
        "bad password",
    );
    let [finding]: [_; 1] = cluster.report().findings.try_into().unwrap();
    assert_eq!(finding.reason, Reason::DatabaseUnavailable);
    assert_eq!(finding.message, "bad password");
    add_replica(&mut cluster, true);
    assert_eq!(cluster.report().findings, []);
}

#[test]
fn reports_only_warnings_of_the_running_process() {
    let mut cluster = with_postgres();
    add_replica(&mut cluster, true);
    publish(&mut cluster, Reason::DatabaseNotDurable, "22:50", "fsync");
    assert_eq!(cluster.report().findings, []);
    publish(&mut cluster, Reason::DatabaseNotDurable, "23:10", "fsync");
    assert_eq!(cluster.names(), ["DatabaseNotDurable"].into());
}

/// The console lists each source separately, and then removes the objects that the list lacks.
#[test]
fn listing_other_events_keeps_the_warnings() {
    let mut cluster = with_postgres();
    add_replica(&mut cluster, true);
    publish(&mut cluster, Reason::DatabaseNotDurable, "23:10", "fsync");
    let mut facts = cluster.facts();
    facts.prune(FactSource::BundleRepairs, &BTreeSet::new());
    assert_eq!(check("c", &facts, &[]).findings.len(), 1);
    facts.prune(FactSource::SchedulerWarnings, &BTreeSet::new());
    assert_eq!(check("c", &facts, &[]).findings, []);
}

#[rstest]
#[case::stays(with_postgres(), "1.19.0-trilby.1", "jobs", false)]
#[case::to_etcd(with_postgres(), "1.19.0-trilby.1", "", true)]
#[case::to_dapr(with_postgres(), "1.19.0", "jobs", true)]
#[case::to_postgres(Cluster::healthy(), "1.19.0-trilby.1", "jobs", true)]
fn an_upgrade_must_keep_the_store(
    #[case] cluster: Cluster,
    #[case] version: &str,
    #[case] secret: &str,
    #[case] is_reported: bool,
) {
    let mut facts = cluster.facts();
    let values = json!({"dapr_scheduler": {"postgres": {"secretName": secret}}});
    facts.set_target(version.to_owned(), values);
    let expected = BTreeSet::from_iter(is_reported.then_some("SchedulerStoreChanges"));
    assert_eq!(names(&check("c", &facts, &[])), expected);
}
