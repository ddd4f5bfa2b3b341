//! Tests the findings about sidecars that would move to an older minor version of daprd.

use rstest::rstest;
use serde_json::{Value, json};
use trilby_check_core::{Finding, check};
use trilby_diagnostics::{
    Reason::{self, SidecarWillLoseFeature, SidecarsWillBeDowngraded},
    Severity::{self, Critical, Warning},
};

use crate::cluster::Cluster;
use crate::{APP, BROKER, INJECTOR, POD, POLICY, annotation, image, policy_with_condition};

const TRILBY: &str = "1.18.12-trilby.2";
const OLD: &str = "ghcr.io/dapr/daprd:1.18.13";
const NEW: &str = "ghcr.io/dapr/daprd:1.19.2";
const CONFIGURATION: &str = "Configuration shop/strict";

/// Returns a cluster whose injector adds `injected`, and whose only app runs daprd 1.19.
fn cluster(injected: &str) -> Cluster {
    let mut cluster = Cluster::healthy();
    cluster.patch(POD, &image(NEW));
    let configured = json!({"metadata": {"annotations": {"dapr.io/config": "strict"}}});
    cluster.patch(POD, &configured);
    cluster.edit(INJECTOR, |injector| {
        injector["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"] = injected.into();
    });
    cluster
}

fn named(image: &str) -> Value {
    json!({"dapr_sidecar_injector": {"image": {"name": image}}})
}

fn fast_path(enabled: bool) -> Value {
    json!({"spec": {"features": [{"name": "WorkflowsFastPath", "enabled": enabled}]}})
}

fn find(cluster: &Cluster, target: Option<(&str, Value)>, reason: Reason) -> Option<Finding> {
    let mut facts = cluster.facts();
    if let Some((version, values)) = target {
        facts.set_target(version.to_owned(), values);
    }
    let mut findings = check("c", &facts, &[]).findings.into_iter();
    findings.find(|finding| finding.reason == reason)
}

fn lost_by_default(cluster: &Cluster) -> Option<Finding> {
    find(cluster, Some((TRILBY, json!({}))), SidecarWillLoseFeature)
}

#[rstest]
#[case::default_values(NEW, TRILBY, json!({}), Some(Critical))]
#[case::tag_does_not_apply(NEW, TRILBY, json!({"global": {"tag": "1.19.2"}}), Some(Critical))]
#[case::name_without_a_tag(NEW, TRILBY, named("daprd"), Some(Critical))]
#[case::kept(NEW, TRILBY, named(NEW), None)]
#[case::kept_by_variable(NEW, TRILBY, json!({"dapr_sidecar_injector": {"extraEnvVars": {"SIDECAR_IMAGE": NEW}}}), None)]
#[case::requested(NEW, TRILBY, named(OLD), Some(Warning))]
#[case::older_patch(OLD, TRILBY, json!({}), None)]
#[case::unknown("a.test/daprd@sha256:12", TRILBY, json!({}), Some(Critical))]
#[case::unknown_but_named("a.test/daprd@sha256:12", TRILBY, named(OLD), None)]
#[case::back_to_the_same_dapr(NEW, "1.19.2", json!({}), None)]
#[case::back_to_an_older_dapr(NEW, "1.18.12", json!({}), Some(Critical))]
#[case::back_with_an_older_image(NEW, "1.19.2", named(OLD), Some(Critical))]
#[case::no_injector(NEW, TRILBY, json!({"dapr_sidecar_injector": {"enabled": false}}), None)]
#[case::back_with_an_older_tag(NEW, "1.19.2", json!({"global": {"tag": "1.18.12"}}), Some(Critical))]
fn reports_an_older_minor_version(
    #[case] injected: &str,
    #[case] version: &str,
    #[case] values: Value,
    #[case] expected: Option<Severity>,
) {
    let target = Some((version, values));
    let finding = find(&cluster(injected), target, SidecarsWillBeDowngraded);
    assert_eq!(finding.as_ref().map(|finding| finding.severity), expected);
    assert!(finding.is_none_or(|finding| finding.remedy.contains(injected)));
}

#[test]
fn pods_reveal_the_version_after_dapr_was_uninstalled() {
    let mut cluster = cluster(NEW);
    cluster.patch(INJECTOR, &Value::Null);
    let target = Some((TRILBY, json!({})));
    let finding = find(&cluster, target, SidecarsWillBeDowngraded).unwrap();
    let expected = "new pods would get daprd 1.18 instead of 1.19";
    assert_eq!(finding.message, expected);
    assert!(!finding.remedy.contains(NEW), "{}", finding.remedy);
}

#[rstest]
#[case::condition(
    POLICY,
    policy_with_condition("checkout"),
    "without checking this condition"
)]
#[case::component(BROKER, json!({"spec": {"type": "pubsub.amqp"}}), "fails to start")]
#[case::optional(BROKER, json!({"spec": {"type": "pubsub.amqp", "ignoreErrors": true}}), "does not load")]
#[case::fast_path(CONFIGURATION, fast_path(true), "never resumes")]
fn judges_features_by_the_image_of_new_pods(
    #[case] at: &str,
    #[case] patch: Value,
    #[case] effect: &str,
) {
    let with_feature = |injected| {
        let mut cluster = cluster(injected);
        cluster.patch(at, &patch);
        cluster
    };
    let lost = |injected, target| find(&with_feature(injected), target, SidecarWillLoseFeature);
    assert_eq!(lost(NEW, None), None);
    assert_eq!(lost(NEW, Some((TRILBY, named(NEW)))), None);
    let mut scaled_to_zero = with_feature(NEW);
    scaled_to_zero.patch(POD, &Value::Null);
    for finding in [
        lost(NEW, Some((TRILBY, json!({})))),
        lost(NEW, Some((TRILBY, named(OLD)))),
        lost(OLD, None),
        lost_by_default(&scaled_to_zero),
    ] {
        let finding = finding.unwrap();
        assert_eq!(finding.severity, Critical);
        assert!(at.ends_with(&*finding.object.name));
        assert!(finding.message.contains(effect), "{}", finding.message);
    }
}

#[rstest]
#[case::policy_of_another_app(POLICY, policy_with_condition("other"))]
#[case::disabled(CONFIGURATION, fast_path(false))]
#[case::unused_configuration("Configuration shop/unused", fast_path(true))]
#[case::pluggable(BROKER, json!({"spec": {"type": "pubsub.amqp"},
    "metadata": {"annotations": {"dapr.io/component-container": "{}"}}}))]
fn ignores_features_that_no_app_loses(#[case] at: &str, #[case] patch: Value) {
    let mut cluster = cluster(NEW);
    cluster.patch(at, &patch);
    assert_eq!(lost_by_default(&cluster), None);
}

#[test]
fn only_an_app_can_pin_its_image() {
    let pinned = json!({"metadata": {"annotations": {"dapr.io/sidecar-image": NEW}}});
    let mut cluster = cluster(NEW);
    cluster.patch(CONFIGURATION, &fast_path(true));
    cluster.patch("Namespace shop", &pinned);
    assert!(lost_by_default(&cluster).is_some());
    cluster.patch(POD, &pinned);
    cluster.patch(APP, &annotation("sidecar-image", NEW));
    assert_eq!(lost_by_default(&cluster), None);
}
