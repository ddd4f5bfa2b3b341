//! States the effects of `backups.yaml`.

use serde_json::json;

use super::{
    SCHEDULER,
    rendering::{Rendering, entry},
};
use crate::chart::{named, objects, of_kind};

const BACKUPS: &str = "dapr-scheduler-backups";
const CLAIM: &str = "PersistentVolumeClaim";
const ENABLED: &str = "dapr_scheduler.backups.enabled=true";

#[test]
#[ignore = "needs Helm"]
fn adds_a_pod_that_may_read_all_jobs() {
    let chart = Rendering::of("backups");
    let kinds = ["Deployment", CLAIM, "Role", "RoleBinding", "ServiceAccount"];
    assert_eq!(chart.added(), kinds.map(|kind| format!("{kind}/{BACKUPS}")));
    chart.assert_flags(SCHEDULER, &["--serve-backups"]);
    chart.assert_flags(BACKUPS, &["--interval=10m", "--keep=6"]);
    let annotations = &chart.workload(BACKUPS)["spec"]["template"]["metadata"]["annotations"];
    assert_eq!(annotations["dapr.io/control-plane"], "scheduler-backups");
    assert_eq!(chart.pod(BACKUPS)["containers"][1]["name"], "upload");
    let account = chart.object("ServiceAccount", BACKUPS);
    assert_eq!(account["metadata"]["annotations"]["role"], "uploader");
}

/// With three nodes, the anti-affinity of the scheduler's replicas would exclude every node.
#[test]
#[ignore = "needs Helm"]
fn the_pod_has_its_own_resources_and_is_not_spread_like_a_replica() {
    let chart = Rendering::of("backups");
    let pod = chart.pod(BACKUPS);
    let scheduler = chart.pod(SCHEDULER);
    let nodes = &scheduler["affinity"]["nodeAffinity"];
    assert_eq!(pod["affinity"], json!({"nodeAffinity": nodes}));
    assert!(scheduler["affinity"]["podAntiAffinity"].is_object());
    assert!(pod["topologySpreadConstraints"].is_null());
    let cpu = |workload| &chart.container(workload)["resources"]["requests"]["cpu"];
    assert_eq!([cpu(BACKUPS), cpu(SCHEDULER)], ["10m", "1"]);
}

#[test]
#[ignore = "needs Helm"]
fn the_volume_outlives_the_release() {
    let chart = Rendering::of("backups");
    let claim = chart.object(CLAIM, BACKUPS);
    assert_eq!(claim["spec"]["storageClassName"], "regional");
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "2Gi");
    // The guides delete the scheduler's volumes by this label.
    assert_ne!(claim["metadata"]["labels"]["app"], SCHEDULER);
    let annotations = json!({
        "trilby.dev/storage-class": "regional",
        "helm.sh/resource-policy": "keep",
        "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    });
    assert_eq!(claim["metadata"]["annotations"], annotations);
}

#[test]
#[ignore = "needs Helm"]
fn an_existing_claim_replaces_the_claim_of_the_chart() {
    let objects = objects(&[ENABLED, "dapr_scheduler.backups.existingClaim=nfs"]);
    assert!(of_kind(&objects, CLAIM).is_empty());
    let pod = &named(&objects, "Deployment", BACKUPS)["spec"]["template"]["spec"];
    let volume = entry(&pod["volumes"], "backups");
    assert_eq!(volume["persistentVolumeClaim"]["claimName"], "nfs");
}

#[test]
#[ignore = "needs Helm"]
fn a_release_without_a_scheduler_takes_no_backups() {
    let no_scheduler = "global.scheduler.enabled=false";
    assert_eq!(objects(&[no_scheduler, ENABLED]), objects(&[no_scheduler]));
}

/// Otherwise, the permission to forward ports would give access to jobs that it does not give on Dapr.
#[test]
#[ignore = "needs Helm"]
fn with_an_external_store_the_admin_port_is_open_only_on_request() {
    let has_admin_port = |values: &[&str]| {
        let objects = objects(values);
        let scheduler = named(&objects, "StatefulSet", SCHEDULER).to_string();
        scheduler.contains("--admin-port=")
    };
    let external = "dapr_scheduler.etcdEmbed=false";
    let endpoints = "dapr_scheduler.etcdClientEndpoints={etcd:2379}";
    assert!(has_admin_port(&[]));
    assert!(!has_admin_port(&[external, endpoints]));
    assert!(has_admin_port(&[external, endpoints, ENABLED]));
    let paused = "dapr_scheduler.paused=true";
    assert!(has_admin_port(&[external, endpoints, paused]));
    let postgres = "dapr_scheduler.postgres.secretName=jobs";
    assert!(!has_admin_port(&[postgres]));
    assert!(has_admin_port(&[postgres, paused]));
}

/// `trilby scheduler` identifies a pause by this object, so it must not exist between two pauses.
#[test]
#[ignore = "needs Helm"]
fn a_config_map_exists_only_while_the_scheduler_is_paused() {
    let has_config_map = |values: &[&str]| {
        let objects = objects(values);
        let mut names = objects.iter().map(|object| &object["metadata"]["name"]);
        names.any(|name| name == "dapr-scheduler-pause")
    };
    assert!(has_config_map(&["dapr_scheduler.paused=true"]));
    assert!(!has_config_map(&[]));
}
