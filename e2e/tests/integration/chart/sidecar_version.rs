//! Checks against a real API server that Helm lowers the sidecars' minor version only on request.

use rstest::rstest;
use trilby_test_process::output;
use trilby_test_tools::{ApiServer, DaprRelease};

use crate::chart::{upgrade, upgrade_in, workspace};

const IMAGE: &str = "dapr_sidecar_injector.image.name";
const NEWER: &str = "registry.test:5000/daprd:1.19.2-mariner@sha256:12";
const DEFAULT: &str = "ghcr.io/dapr/daprd:1.18.12";

fn injected(api: &ApiServer) -> String {
    let mut get = api.kubectl();
    get.args(["get", "deployment/dapr-sidecar-injector", "-n=dapr-system"]);
    output(get.arg(r#"-o=jsonpath={..env[?(@.name=="SIDECAR_IMAGE")].value}"#)).unwrap()
}

#[track_caller]
fn assert_names_remedy(result: anyhow::Result<String>, current: &str) {
    let error = format!("{:#}", result.unwrap_err());
    assert!(error.contains(&format!("set {IMAGE}={current}")), "{error}");
}

#[test]
fn qualification_runs_the_default_version() {
    let (_, tag) = DEFAULT.rsplit_once(':').unwrap();
    assert_eq!(tag, DaprRelease::Baseline.version());
}

#[test]
#[ignore = "needs Helm and kube-apiserver"]
fn upgrade_that_drops_the_image_is_refused_if_it_could_downgrade() {
    let folder = tempfile::tempdir().unwrap();
    let api = &ApiServer::start(&workspace(), folder.path()).unwrap();
    for current in [NEWER, "a.test/daprd:2.0.0", "a.test/daprd:latest"] {
        upgrade(api, &[&format!("{IMAGE}={current}")]).unwrap();
        assert_names_remedy(upgrade(api, &[]), current);
        assert_eq!(injected(api), current);
    }
    // The user asks for the older version, although it is also the default.
    upgrade(api, &[&format!("{IMAGE}={DEFAULT}")]).unwrap();
    for current in ["a.test/daprd:1.18.13", "a.test/daprd:1.9.0"] {
        upgrade(api, &[&format!("{IMAGE}={current}")]).unwrap();
        upgrade(api, &[]).unwrap();
        assert_eq!(injected(api), DEFAULT);
    }
}

#[rstest]
#[case::variable("dapr_sidecar_injector.extraEnvVars.SIDECAR_IMAGE")]
#[case::annotation(r"dapr_sidecar_injector.sidecarDefaults.dapr\.io/sidecar-image")]
#[ignore = "needs Helm and kube-apiserver"]
fn other_values_that_select_the_image_count_too(#[case] value: &str) {
    let folder = tempfile::tempdir().unwrap();
    let api = &ApiServer::start(&workspace(), folder.path()).unwrap();
    let newer = format!("{value}={NEWER}");
    upgrade(api, &[&newer]).unwrap();
    upgrade(api, &[&newer]).unwrap();
    assert_names_remedy(upgrade(api, &[]), NEWER);

    let revision = "global.revision=canary";
    assert_names_remedy(upgrade_in(api, "canary", &[revision]), NEWER);
    upgrade_in(api, "canary", &[revision, &newer]).unwrap();
}

#[rstest]
#[case::too_old("1.16.0", true)]
#[case::oldest(DaprRelease::Previous.version(), false)]
#[ignore = "needs Helm and kube-apiserver"]
fn notes_warn_about_a_skipped_minor_version(#[case] version: &str, #[case] warns: bool) {
    let folder = tempfile::tempdir().unwrap();
    let api = &ApiServer::start(&workspace(), folder.path()).unwrap();
    upgrade(api, &[&format!("{IMAGE}=a.test/daprd:{version}")]).unwrap();
    let notes = upgrade(api, &[]).unwrap();
    assert_eq!(
        notes.contains("the oldest supported version is"),
        warns,
        "{notes}"
    );
}
