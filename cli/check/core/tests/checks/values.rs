//! Tests that Helm values without effect are reported with the nearest valid name.

use rstest::rstest;
use serde_json::{Value, json};
use trilby_check_core::{Finding, check};
use trilby_diagnostics::{Reason, Severity};

use crate::cluster::Cluster;

fn findings(values: Value) -> Vec<Finding> {
    let mut facts = Cluster::healthy().facts();
    facts.set_target("1.19.0-trilby.1".to_owned(), values);
    check("c", &facts, &[]).findings
}

#[rstest]
#[case(json!({"dapr_operator": {"watchIntervall": "1m"}}), "dapr_operator.watchIntervall", "`dapr_operator.watchInterval`")]
#[case(json!({"dapr_scheduler": {"ha": true}}), "dapr_scheduler.ha", "`global.ha`")]
#[case(json!({"dapr_scheduler": {"storageSize": "1Gi"}}), "dapr_scheduler.storageSize", "`dapr_scheduler.cluster.storageSize`")]
#[case(json!({"dapr_sentry": {"enabled": false}}), "dapr_sentry.enabled", Reason::ValueIgnored.remedy())]
#[case(json!({"dapr_sentry": {"nameOverride": "x"}}), "dapr_sentry.nameOverride", Reason::ValueIgnored.remedy())]
fn names_the_value_and_the_nearest_key(
    #[case] values: Value,
    #[case] path: &str,
    #[case] remedy: &str,
) {
    let [finding]: [_; 1] = findings(values).try_into().unwrap();
    assert_eq!(finding.object.name, path);
    assert_eq!(finding.severity, Severity::Warning);
    assert!(finding.remedy.contains(remedy), "{}", finding.remedy);
}

#[test]
fn accepts_free_form_maps_nulls_and_the_condition() {
    let values = json!({"enabled": true, "global": {"labels": {"team": "a"}, "other": null}});
    assert_eq!(findings(values), []);
}

#[test]
fn strict_values_make_the_finding_critical() {
    let values = json!({"global": {"strictValues": true, "logAsJSON": true}});
    let [finding]: [_; 1] = findings(values).try_into().unwrap();
    assert_eq!(finding.severity, Severity::Critical);
}

#[rstest]
#[case::only_the_registry("mirror.example", Value::Null, &[Reason::SidecarImageNotMirrored])]
#[case::both("mirror.example", json!("mirror.example/daprd:1.18.12"), &[])]
#[case::default_registry("ghcr.io/trilby-dev", Value::Null, &[])]
fn a_mirror_needs_a_sidecar_image(
    #[case] registry: &str,
    #[case] image: Value,
    #[case] expected: &[Reason],
) {
    let values = json!({"global": {"registry": registry}, "dapr_sidecar_injector": {"image": {"name": image}}});
    let reasons: Vec<_> = findings(values)
        .iter()
        .map(|finding| finding.reason)
        .collect();
    assert_eq!(reasons, expected);
}
