//! States the effects of `postgresql.yaml`.

use serde_json::json;

use super::{
    SCHEDULER,
    rendering::{Rendering, entry},
};

const FOLDER: &str = "/var/run/secrets/dapr.io/postgres";

#[test]
#[ignore = "needs Helm"]
fn the_scheduler_has_no_volumes_and_nothing_of_etcd() {
    let chart = Rendering::of("postgresql");
    assert_eq!(chart.workload(SCHEDULER)["spec"]["replicas"], 2);
    let objects = [
        chart.workload(SCHEDULER),
        chart.object("Service", SCHEDULER),
        chart.object("Service", "dapr-scheduler-server-a"),
        chart.object("NetworkPolicy", SCHEDULER),
        chart.object("PrometheusRule", SCHEDULER),
        chart.object("Role", "dapr-scheduler"),
    ];
    for text in objects.map(ToString::to_string) {
        for absent in ["etcd", "2380", "volumeClaim", "emptyDir", "statefulsets"] {
            assert!(!text.contains(absent), "{absent}: {text}");
        }
    }
    chart.assert_flags(SCHEDULER, &["--admin-port=50009", "--serve-backups"]);
}

/// The Secret of a CA can also hold its private key.
#[test]
#[ignore = "needs Helm"]
fn only_the_url_and_the_ca_certificate_are_mounted() {
    let chart = Rendering::of("postgresql");
    let sources = json!([
        {"secret": {"name": "jobs-app", "items": [{"key": "uri", "path": "url"}]}},
        {"secret": {"name": "jobs-ca", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
    ]);
    let volume = entry(&chart.pod(SCHEDULER)["volumes"], "postgres");
    assert_eq!(volume["projected"]["sources"], sources);
    let mount = entry(&chart.container(SCHEDULER)["volumeMounts"], "postgres");
    assert_eq!(mount["mountPath"], FOLDER);
    let url = format!("--postgres-url-file={FOLDER}/url");
    let ca = format!("--postgres-ca-file={FOLDER}/ca.crt");
    chart.assert_flags(SCHEDULER, &[&url, &ca]);
}

#[test]
#[ignore = "needs Helm"]
fn the_scheduler_may_write_only_its_watermark() {
    let chart = Rendering::of("postgresql");
    let name = "dapr-scheduler-watermark";
    assert_eq!(chart.object("ConfigMap", name).get("data"), None);
    let rules = chart.object("Role", "dapr-scheduler")["rules"]
        .as_array()
        .unwrap();
    let mut rules = rules
        .iter()
        .filter(|rule| rule["resources"] == json!(["configmaps"]));
    assert!(rules.any(|rule| rule["resourceNames"] == json!([name])));
    let flag = format!("--postgres-watermark-config-map={name}");
    chart.assert_flags(SCHEDULER, &[&flag, "--postgres-accept-data-loss=12345678"]);
}

/// A replica is unready while the database is down.
#[test]
#[ignore = "needs Helm"]
fn a_database_outage_neither_restarts_nor_hides_a_replica() {
    let chart = Rendering::of("postgresql");
    let probe = &chart.container(SCHEDULER)["livenessProbe"];
    assert_eq!(probe["httpGet"]["path"], "/livez");
    let service = chart.object("Service", SCHEDULER);
    assert_eq!(service["spec"]["publishNotReadyAddresses"], true);
}
