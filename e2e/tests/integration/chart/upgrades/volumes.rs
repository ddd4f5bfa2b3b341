//! Checks upgrades whose values differ from the scheduler's existing volumes.

use std::{thread, time::Duration};

use rstest::rstest;
use serde_json::{Value, json};
use trilby_test_process::until;
use trilby_test_tools::DaprRelease::{Baseline, Previous};

use super::release::{
    Apply::{self, ClientSide, ServerSide},
    Chart::{self, Dapr, Trilby},
    Release,
};

const SCHEDULER: &str = "statefulset/dapr-scheduler-server";
const BACKUP_CLAIM: &str = "pvc/dapr-scheduler-backups";
const SMALL: &str = "dapr_scheduler.cluster.storageSize=1Gi";
const LARGE: &str = "dapr_scheduler.cluster.storageSize=8Gi";
const FAST: &str = "dapr_scheduler.cluster.storageClassName=fast";
const IN_MEMORY: &str = "dapr_scheduler.cluster.inMemoryStorage=true";
const BACKUPS: &str = "dapr_scheduler.backups.enabled=true";
const SIZE_WARNING: &str = "keeps requesting 1Gi for each volume";

#[rstest]
#[case::default_values(Dapr(Previous), ClientSide, &[])]
#[case::default_values(Dapr(Baseline), ServerSide, &[])]
#[case::raised_size(Trilby, ClientSide, &[LARGE])]
#[case::raised_size(Trilby, ServerSide, &[LARGE])]
#[ignore = "needs Helm and kube-apiserver"]
fn upgrade_keeps_the_requested_size(
    #[case] chart: Chart,
    #[case] apply: Apply,
    #[case] values: &[&str],
) {
    let release = Release::install(chart, apply, &[SMALL]);
    let notes = release.upgrade(Trilby, values).unwrap();
    assert!(notes.contains(SIZE_WARNING), "{notes}");
    assert_eq!(size(&template(&release)), "1Gi");
    release.roll_back();
}

#[rstest]
#[case(Dapr(Previous), ClientSide)]
#[case(Dapr(Baseline), ServerSide)]
#[ignore = "needs Helm and kube-apiserver"]
fn upgrade_succeeds_with_the_size_of_expanded_claims(#[case] chart: Chart, #[case] apply: Apply) {
    let release = Release::install(chart, apply, &[SMALL]);
    create_claims(&release, "8Gi");
    let notes = release.upgrade(Trilby, &[LARGE]).unwrap();
    assert!(notes.contains(SIZE_WARNING), "{notes}");
    assert_eq!(size(&template(&release)), "1Gi");
    release.roll_back();
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn store_alert_uses_the_kept_size() {
    let release = Release::install(Trilby, ServerSide, &[SMALL]);
    let crds = include_str!("../kinds-of-others.yaml");
    release.api.apply("crds", crds).unwrap();
    release.api.await_crds().unwrap();
    let alerts = "dapr_scheduler.alerts.enabled=true";
    release.upgrade(Trilby, &[alerts]).unwrap();
    let rules = release.get("prometheusrules").to_string();
    assert!(rules.contains("vector(1073741824 - "), "{rules}");
}

#[rstest]
#[ignore = "needs Helm and kube-apiserver"]
fn guide_enlarges_the_volumes(#[values(ClientSide, ServerSide)] apply: Apply) {
    let release = Release::install(Trilby, apply, &[SMALL, FAST]);
    create_class(&release, "fast", true);
    let claims = create_claims(&release, "1Gi");
    let pods = || release.get(SCHEDULER)["spec"]["template"].take();
    let pods_before = pods();
    thread::scope(|scope| {
        scope.spawn(|| {
            for claim in &claims {
                let is_requested = || Ok((size(&release.get(claim)) == "32Gi").then_some(()));
                until(
                    "the PVC requests more",
                    Duration::from_mins(2),
                    is_requested,
                )
                .unwrap();
                bind(&release, claim, "32Gi");
            }
        });
        release.follow("scheduler-operations", "Enlarge the volumes");
    });
    let template = template(&release);
    assert_eq!(size(&template), "32Gi");
    assert_eq!(template["spec"]["storageClassName"], "fast");
    assert_eq!(pods(), pods_before, "the pods would restart");
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn class_is_kept_unless_the_values_name_another() {
    let release = Release::install(Dapr(Baseline), ServerSide, &[FAST]);
    let slow = "dapr_scheduler.cluster.storageClassName=slow";
    release.assert_refused(&[slow], &["volumeClaimTemplates", "value to \"fast\""]);
    let notes = release.upgrade(Trilby, &[]).unwrap();
    assert!(notes.contains("keeps the StorageClass fast"), "{notes}");
    assert_eq!(template(&release)["spec"]["storageClassName"], "fast");

    let same_size = "dapr_scheduler.cluster.storageSize=16384Mi";
    let notes = release.upgrade(Trilby, &[FAST, same_size]).unwrap();
    assert!(!notes.contains(" keeps "), "{notes}");
}

#[rstest]
#[case::to_memory(&[], &[IN_MEMORY], "set the value to false")]
#[case::to_volumes(&[IN_MEMORY], &[], "set the value to true")]
#[case::to_a_class(&[], &[FAST], "set the value to \"\"")]
#[ignore = "needs Helm and kube-apiserver"]
fn storage_cannot_change(#[case] before: &[&str], #[case] after: &[&str], #[case] remedy: &str) {
    let release = Release::install(Dapr(Previous), ClientSide, before);
    release.assert_refused(after, &["StatefulSet dapr-scheduler-server", remedy]);
    release.upgrade(Trilby, before).unwrap();
}

#[rstest]
#[ignore = "needs Helm and kube-apiserver"]
fn backup_claim_changes_only_as_kubernetes_allows(#[values(ClientSide, ServerSide)] apply: Apply) {
    let fast = "dapr_scheduler.backups.storageClassName=fast";
    let slow = "dapr_scheduler.backups.storageClassName=slow";
    let larger = "dapr_scheduler.backups.storageSize=20Gi";
    let cannot_grow = ["allowVolumeExpansion", "set the value to 16Gi"];
    let release = Release::install(Trilby, apply, &[BACKUPS, fast]);
    release.assert_refused(
        &[BACKUPS, slow],
        &["PVC dapr-scheduler-backups", "\"fast\""],
    );

    create_class(&release, "fast", true);
    release.assert_refused(&[BACKUPS, larger], &cannot_grow);
    bind(&release, BACKUP_CLAIM, "16Gi");
    create_class(&release, "fast", false);
    release.assert_refused(&[BACKUPS, larger], &cannot_grow);
    create_class(&release, "fast", true);
    release.upgrade(Trilby, &[BACKUPS, larger]).unwrap();

    let notes = release.upgrade(Trilby, &[BACKUPS]).unwrap();
    assert!(notes.contains("keeps its size of 20Gi"), "{notes}");
    let claim = release.get(BACKUP_CLAIM);
    assert_eq!(size(&claim), "20Gi");
    assert_eq!(claim["spec"]["storageClassName"], "fast");
}

/// If a manifest took over the default class, a rollback would try to remove it from the PVC.
#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn default_class_of_the_backup_claim_survives_a_rollback() {
    let release = Release::install(Trilby, ServerSide, &[]);
    create_class(&release, "standard", true);
    let default = "storageclass.kubernetes.io/is-default-class=true";
    release.kubectl(&["annotate", "storageclass/standard", default]);
    release.upgrade(Trilby, &[BACKUPS]).unwrap();
    release.upgrade(Trilby, &[BACKUPS]).unwrap();
    release.roll_back();
    let claim = release.get(BACKUP_CLAIM);
    assert_eq!(claim["spec"]["storageClassName"], "standard");
}

fn template(release: &Release) -> Value {
    release.get(SCHEDULER)["spec"]["volumeClaimTemplates"][0].take()
}

fn size(claim: &Value) -> &Value {
    &claim["spec"]["resources"]["requests"]["storage"]
}

fn create_class(release: &Release, name: &str, allows_expansion: bool) {
    let class = json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": name},
        "provisioner": "example.com/csi",
        "allowVolumeExpansion": allows_expansion,
    });
    release.api.apply("class", &class.to_string()).unwrap();
}

/// Creates bound PVCs as the `StatefulSet` controller would, and returns them as `pvc/NAME`.
fn create_claims(release: &Release, size: &str) -> [String; 3] {
    let mut claim = template(release);
    claim["spec"]["resources"]["requests"]["storage"] = size.into();
    let labels = release.get(SCHEDULER)["spec"]["selector"]["matchLabels"].take();
    [0, 1, 2].map(|replica| {
        let name = format!("dapr-scheduler-data-dir-dapr-scheduler-server-{replica}");
        claim["metadata"] = json!({"name": name, "namespace": "dapr-system", "labels": labels});
        release.api.create("claim", &claim.to_string()).unwrap();
        let object = format!("pvc/{name}");
        bind(release, &object, size);
        object
    })
}

/// Sets the status of a PVC as Kubernetes does after it has bound or expanded the volume.
fn bind(release: &Release, claim: &str, size: &str) {
    let status = json!({"status": {"phase": "Bound", "capacity": {"storage": size}}});
    let patch = format!("--patch={status}");
    release.kubectl(&[
        "patch",
        claim,
        "--subresource=status",
        "--type=merge",
        &patch,
    ]);
}
