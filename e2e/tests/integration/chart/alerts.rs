//! Runs the unit tests of the chart's alerts, and checks that each alert has tests and a runbook.

use std::{collections::BTreeSet, fs, process::Command};

use rstest::rstest;
use serde_json::{Value, json};
use trilby_config::yaml;
use trilby_test_process::output;
use trilby_test_tools::prometheus::PROMTOOL;

use crate::chart::{objects, of_kind, renderings::templates, workspace};

const UNIT_TESTS: &str = include_str!("alerts.test.yaml");

/// Values that enable every alert of the chart, except those for PostgreSQL.
const ALL_ALERTS: [&str; 11] = [
    "global.prometheus.appAlerts.enabled=true",
    "global.sharedInstances.enabled=true",
    "global.sidecarRollouts.enabled=true",
    "dapr_sidecar_injector.shutdownDelaySeconds=25",
    "dapr_operator.alerts.enabled=true",
    "dapr_placement.alerts.enabled=true",
    "dapr_rollouts.alerts.enabled=true",
    "dapr_scheduler.alerts.enabled=true",
    "dapr_scheduler.backups.enabled=true",
    "dapr_sentry.alerts.enabled=true",
    "dapr_sidecar_injector.alerts.enabled=true",
];

/// Returns all alert rules of the chart. `values` are additional values in `--set` syntax.
pub(crate) fn rules(values: &[&str]) -> Vec<Value> {
    let objects = objects(&[&ALL_ALERTS[..], values].concat());
    of_kind(&objects, "PrometheusRule")
        .into_iter()
        .flat_map(|object| object["spec"]["groups"].as_array().unwrap())
        .flat_map(|group| group["rules"].as_array().unwrap())
        .cloned()
        .collect()
}

/// Returns the alert rules for both job stores, which one release never has together.
pub(crate) fn all_rules() -> Vec<Value> {
    let mut all = rules(&[]);
    let mut for_postgres = rules(&["dapr_scheduler.postgres.secretName=jobs"]);
    for_postgres.retain(|rule| !all.contains(rule));
    all.extend(for_postgres);
    all
}

/// Returns the alert names in the templates. Unlike [`rules`], this function also finds an alert
/// that [`ALL_ALERTS`] does not enable.
fn names_in_templates() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for file in templates(&workspace().join("charts/dapr")) {
        let text = fs::read_to_string(file).unwrap();
        let lines = text.lines().map(str::trim);
        let found = lines.filter_map(|line| line.strip_prefix("- alert: "));
        names.extend(found.map(str::to_owned));
    }
    assert!(!names.is_empty());
    names
}

#[test]
#[ignore = "needs Helm and Prometheus"]
fn promtool_accepts_the_unit_tests() {
    let mut rules = all_rules();
    for rule in &mut rules {
        let summary = rule["annotations"]["summary"].take();
        rule["annotations"] = json!({"summary": summary});
    }
    let folder = tempfile::tempdir().unwrap();
    let groups = json!({"groups": [{"name": "all", "rules": rules}]});
    fs::write(folder.path().join("rules.json"), groups.to_string()).unwrap();
    let tests = folder.path().join("tests.yaml");
    fs::write(&tests, UNIT_TESTS).unwrap();
    let result = output(Command::new(PROMTOOL).args(["test", "rules"]).arg(tests));
    assert!(result.is_ok(), "{result:?}");
}

#[rstest]
#[case::firing(true)]
#[case::not_firing(false)]
#[ignore = "needs Helm and Prometheus"]
fn every_alert_has_a_unit_test(#[case] fires: bool) {
    let file: Value = yaml::from_str(UNIT_TESTS).unwrap();
    let tests = file["tests"].as_array().unwrap().iter();
    let tested: BTreeSet<String> = tests
        .flat_map(|test| test["alert_rule_test"].as_array().unwrap())
        .filter(|check| check["exp_alerts"][0].is_object() == fires)
        .map(|check| check["alertname"].as_str().unwrap().to_owned())
        .collect();
    assert_eq!(tested, names_in_templates());
}

#[test]
#[ignore = "needs Helm and Prometheus"]
fn every_alert_links_to_its_runbook() {
    let page = fs::read_to_string(workspace().join("docs/reference/alerts.md")).unwrap();
    let headings = page.lines().filter_map(|line| line.strip_prefix("### "));
    let sections: BTreeSet<String> = headings.map(str::to_owned).collect();
    assert_eq!(sections, names_in_templates());
    let site = env!("CARGO_PKG_HOMEPAGE");
    for rule in all_rules() {
        let anchor = rule["alert"].as_str().unwrap().to_lowercase();
        let url = format!("{site}/reference/alerts.html#{anchor}");
        assert_eq!(rule["annotations"]["runbook_url"], url);
    }
}

#[rstest]
#[case("500Mi", "vector(524288000 - 2 ^ 29)")]
#[case("1.5G", "vector(1500000000 - 2 ^ 29)")]
#[ignore = "needs Helm and Prometheus"]
fn store_alert_uses_the_volume_size(#[case] size: &str, #[case] limit: &str) {
    let rules = rules(&[&format!("dapr_scheduler.cluster.storageSize={size}")]);
    let is_store_alert = |rule: &&Value| rule["alert"] == "DaprSchedulerStoreFilling";
    let rule = rules.iter().find(is_store_alert).unwrap();
    assert!(rule["expr"].as_str().unwrap().contains(limit), "{rule}");
}
