//! Checks how the chart treats values that were written for Dapr's chart: unknown keys, loose
//! types, and the names of Dapr's images.

use std::{fs, process::Command};

use rstest::rstest;
use trilby_test_process::output;

use crate::chart::{render, renderings::templates, workspace};

fn helm() -> Command {
    Command::new(workspace().join(".cache/bin/helm"))
}

#[test]
#[ignore = "needs Helm"]
fn every_template_normalizes_the_values_first() {
    for file in templates(&workspace().join("charts/dapr")) {
        let is_partial = file.file_name().unwrap().to_string_lossy().starts_with('_');
        let text = fs::read_to_string(&file).unwrap();
        let normalizes = text.starts_with("{{- include \"trilby.normalizeValues\" . -}}\n");
        assert!(is_partial || normalizes, "{}", file.display());
    }
}

#[rstest]
#[case("global.ha.enabled=true,global.ha.replicaCount=5")]
#[case("global.mtls.enabled=false,global.scheduler.enabled=false")]
#[case("dapr_scheduler.replicaCount=5,global.prometheus.port=9191")]
#[case("dapr_sentry.livenessProbe.periodSeconds=7,dapr_placement.fsGroup=0")]
#[ignore = "needs Helm"]
fn quotes_around_numbers_and_booleans_change_nothing(#[case] values: &str) {
    let quoted = render(&["--set-string", values]).unwrap();
    assert_eq!(quoted, render(&["--set", values]).unwrap());
}

#[rstest]
#[case("dapr_dashboard.enabled=false,enabled=true,dapr_scheduler.ha=true")]
#[case("dapr_sentry.livenessProbe.enabled=true,dapr_sentry.image.tag=1")]
#[case("global.tolerations=null,global.nodeSelector=null,global.extraVolumes=null")]
#[case("dapr_operator.extraEnvVars=null,global.labels.team=null")]
#[case("global.ha.enabled=null,global.mtls.enabled=null")]
#[case("global.tag=null,dapr_sentry.ports.targetPort=null,global.k8sLabels=null")]
#[case("global.sharedInstances=null,global.networkPolicy=null,global.scheduler.placement=null")]
#[case("dapr_scheduler.replicaCount=null,dapr_rbac.admissionPolicies=null")]
#[case("global.strictValues=true")]
#[ignore = "needs Helm"]
fn unknown_keys_and_nulls_change_nothing(#[case] values: &str) {
    assert_eq!(render(&["--set", values]).unwrap(), render(&[]).unwrap());
}

#[rstest]
#[case("dapr_sentry.replicaCount=null")]
#[case("global.ha.replicaCount=null")]
#[ignore = "needs Helm"]
fn null_counts_change_nothing_in_ha_mode(#[case] values: &str) {
    let ha = "--set=global.ha.enabled=true";
    let with_null = render(&[ha, "--set", values]).unwrap();
    assert_eq!(with_null, render(&[ha]).unwrap());
}

fn notes(values: &str) -> String {
    let mut helm = helm();
    helm.args(["install", "dapr", "--dry-run=client", "--set", values]);
    let printed = output(helm.arg(workspace().join("charts/dapr"))).unwrap();
    printed.rsplit_once("\nNOTES:\n").unwrap().1.to_owned()
}

#[rstest]
#[case("global.logAsJson=true", false)]
#[case("global.registry=mirror.example", true)]
#[case(
    "global.registry=mirror.example,dapr_sidecar_injector.image.name=mirror.example/daprd:1",
    false
)]
#[ignore = "needs Helm"]
fn notes_warn_if_a_mirror_omits_the_sidecar_image(#[case] values: &str, #[case] warns: bool) {
    let notes = notes(values);
    assert_eq!(
        notes.contains("global.registry does not apply"),
        warns,
        "{notes}"
    );
}

#[test]
#[ignore = "needs Helm"]
fn notes_list_the_values_without_effect() {
    let listed = notes("dapr_scheduler.ha=true,global.logLevel=warn,global.labels.team=a");
    let expected = "no effect:\n\n  dapr_scheduler.ha\n  global.logLevel\n\n";
    assert!(listed.contains(expected), "{listed}");
    assert!(!notes("global.labels.team=a").contains("no effect"));
}

#[rstest]
#[case("global.registry=ghcr.io/dapr", "global.registry")]
#[case("global.registry=docker.io/daprio/", "global.registry")]
#[case("global.registry=mcr.microsoft.com/daprio", "global.registry")]
#[case(
    "global.registry=daprio,global.tag=edge",
    "global.registry, global.tag"
)]
#[case(
    "global.registry=mirror.example,global.tag=1.14.4-mariner",
    "global.tag"
)]
#[case("dapr_sentry.image.name=dapr", "dapr_sentry.image.name")]
#[case("dapr_operator.image.name=daprio/operator", "dapr_operator.image.name")]
#[case(
    "dapr_sidecar_injector.injectorImage.name=mirror.example/injector:1.18.2",
    "dapr_sidecar_injector.injectorImage.name"
)]
#[ignore = "needs Helm"]
fn rejects_images_of_dapr(#[case] values: &str, #[case] named: &str) {
    let error = format!("{:#}", render(&["--set", values]).unwrap_err());
    let expected = format!("cannot run: {named}. Remove them");
    assert!(error.contains(&expected), "{error}");
}

#[rstest]
#[case("global.registry=mirror.example/ghcr.io/dapr")]
#[case("global.registry=ghcr.io/dapr-users,global.tag=1.18.12-trilby.1")]
#[case("global.registry=mirror.example,global.tag=1234567")]
#[case("dapr_sentry.image.name=mirror.example:1443/sentry:1.18.12-trilby.1")]
#[case("dapr_sidecar_injector.image.name=docker.io/daprio/daprd:1.18.2")]
#[ignore = "needs Helm"]
fn accepts_mirrors_and_the_sidecar_of_dapr(#[case] values: &str) {
    render(&["--set", values]).unwrap();
}

/// Checks that the parent's condition and `global` values do not count as values without effect.
#[cfg(unix)]
#[test]
#[ignore = "needs Helm"]
fn works_as_a_subchart_with_a_condition() {
    let parent = tempfile::tempdir().unwrap();
    let chart = "{apiVersion: v2, name: parent, version: 1.0.0, dependencies: \
                 [{name: dapr, version: '>=0.0.0-0', condition: dapr.enabled}]}";
    fs::write(parent.path().join("Chart.yaml"), chart).unwrap();
    let subcharts = parent.path().join("charts");
    fs::create_dir(&subcharts).unwrap();
    std::os::unix::fs::symlink(workspace().join("charts/dapr"), subcharts.join("dapr")).unwrap();
    let render = |values| {
        let mut helm = helm();
        helm.arg("template").arg(parent.path());
        helm.args(["--set", "global.strictValues=true,global.storageClass=fast"]);
        output(helm.args(["--set", values]))
    };
    assert!(render("dapr.enabled=true").unwrap().contains("dapr-sentry"));
    assert_eq!(render("dapr.enabled=false").unwrap().trim(), "");
    let error = render("dapr.enabled=true,dapr.typo=1").unwrap_err();
    assert!(format!("{error:#}").contains("no effect: typo."), "{error}");
}
