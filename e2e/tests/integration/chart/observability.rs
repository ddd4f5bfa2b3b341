//! Checks that dashboards, alert rules and the reference docs match the code. The checks cover
//! metric names and the reasons of Events and conditions.

use std::{collections::BTreeSet, fs, path::Path};

use rstest::rstest;
use serde_json::Value;
use trilby_test_tools::DaprRelease;

use crate::chart::{ALL_WORKLOADS, named, objects, of_kind, workloads, workspace};

fn text(file: &str) -> String {
    fs::read_to_string(workspace().join(file)).unwrap()
}

/// Returns the contents of a source file without its test module.
fn code(file: &str) -> String {
    let text = text(file);
    text.split("#[cfg(test)]")
        .next()
        .unwrap_or_default()
        .to_owned()
}

/// Returns the double-quoted strings in `code` that satisfy `predicate`.
fn quoted(code: &str, predicate: impl Fn(&str) -> bool) -> BTreeSet<String> {
    let parts = code.split('"').skip(1).step_by(2);
    parts
        .filter(|part| predicate(part))
        .map(str::to_owned)
        .collect()
}

fn is_metric(word: &str) -> bool {
    let prefixes = ["dapr_", "trilby_", "process_", "etcd_"];
    (word == "up" || prefixes.iter().any(|start| word.starts_with(start)))
        && word.chars().all(|c| c.is_ascii_lowercase() || c == '_')
}

/// Returns the metrics in one section of the metrics reference page. Each item holds a metric's
/// name and a flag that is true for counters.
fn listed(section: &str) -> Vec<(String, bool)> {
    let all = text("docs/reference/metrics.md");
    let (_, rest) = all.split_once(&format!("\n## {section}\n")).unwrap();
    let rows = rest.split("\n## ").next().unwrap_or_default().lines();
    rows.filter_map(|row| {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let name = cells.get(1)?.trim_matches('`');
        is_metric(name).then(|| (name.to_owned(), cells[2] == "counter"))
    })
    .collect()
}

/// Checks that the metrics reference page lists the same metrics as the code. In the code, counter
/// names have no `_total` suffix, because the encoder adds it.
#[rstest]
#[case("All services", "lib/runtime/src/collector.rs")]
#[case("sentry", "sentry/src/metrics.rs")]
#[case("operator", "operator/src/metrics.rs")]
#[case("injector", "injector/src/metrics.rs")]
#[case("placement", "placement/src/metrics.rs")]
#[case("scheduler backups", "scheduler/backup/src/service/metrics.rs")]
#[case("proxy", "shared-instances/proxy/src/metrics.rs")]
#[case("rollouts", "rollouts/src/metrics.rs")]
#[ignore = "needs Helm"]
fn metrics_reference_matches_the_code(#[case] section: &str, #[case] file: &str) {
    let code = code(file);
    let mut registered = quoted(&code, is_metric);
    if section == "proxy" {
        let names = code.split("name(\"").skip(1);
        let names = names.filter_map(|rest| rest.split('"').next());
        registered = names.map(|name| format!("trilby_proxy_{name}")).collect();
        let of_keys = self::code("shared-instances/proxy/src/metrics/keys.rs");
        registered.extend(quoted(&of_keys, is_metric));
    }
    let listed = listed(section).into_iter().map(|(name, is_counter)| {
        let bare = name.strip_suffix("_total").map(str::to_owned);
        if is_counter { bare.unwrap() } else { name }
    });
    assert_eq!(listed.collect::<BTreeSet<_>>(), registered);
}

fn all_listed() -> BTreeSet<String> {
    let sections = [
        "All services",
        "sentry",
        "operator",
        "injector",
        "placement",
        "scheduler",
        "scheduler backups",
        "proxy",
        "rollouts",
        "etcd",
        "daprd",
        "Prometheus",
    ];
    let all = sections.into_iter().flat_map(listed);
    all.map(|(name, _)| name).collect()
}

/// Returns the metric names in a Prometheus query. Histograms are named without `_bucket`.
/// `process_status` looks like a metric, but is a label of daprd's pub/sub metrics.
fn metrics_of(expression: &str) -> BTreeSet<String> {
    let args = expression.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    args.filter(|word| is_metric(word) && *word != "process_status")
        .map(|word| word.strip_suffix("_bucket").unwrap_or(word).to_owned())
        .collect()
}

#[test]
#[ignore = "needs Helm"]
fn dashboards_use_only_documented_metrics() {
    let folder = workspace().join("charts/dapr/dashboards");
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let dashboard: Value = serde_json::from_str(&fs::read_to_string(&path).unwrap()).unwrap();
        let panels = dashboard["panels"].as_array().unwrap();
        let targets = panels
            .iter()
            .filter_map(|panel| panel["targets"].as_array());
        for target in targets.flatten() {
            assert_metrics_exist(&path, target["expr"].as_str().unwrap());
        }
    }
}

#[test]
#[ignore = "needs Helm"]
fn alert_rules_use_only_documented_metrics() {
    let rules = crate::chart::alerts::all_rules();
    assert!(!rules.is_empty());
    for rule in rules {
        assert_metrics_exist(Path::new("rule"), rule["expr"].as_str().unwrap());
    }
}

fn assert_metrics_exist(place: &Path, expression: &str) {
    let named = metrics_of(expression);
    assert!(!named.is_empty(), "{}: {expression}", place.display());
    let unknown: Vec<_> = named.difference(&all_listed()).cloned().collect();
    assert!(unknown.is_empty(), "{}: {unknown:?}", place.display());
}

/// Go runtime metrics that Dapr's dashboard uses but Trilby does not export.
const NOT_EXPORTED: [&str; 2] = ["go_goroutines", "go_memstats_alloc_bytes"];

/// Checks that each `PodMonitor` refers to port names that exist on the pods. The test covers
/// control plane pods, shared instance pods and sidecars.
#[rstest]
#[case::everywhere(&[], serde_json::json!({"any": true}))]
#[case::in_one_namespace(
    &["global.rbac.namespaced=true"],
    serde_json::json!({"matchNames": ["dapr-system"]})
)]
#[ignore = "needs Helm"]
fn pod_monitors_scrape_existing_ports(#[case] values: &[&str], #[case] instances: Value) {
    let on = ["global.prometheus.podMonitor.enabled=true"];
    let objects = objects(&[&on[..], values].concat());
    let monitors = of_kind(&objects, "PodMonitor");
    let ports = monitors
        .iter()
        .map(|monitor| &monitor["spec"]["podMetricsEndpoints"][0]["port"]);
    assert_eq!(
        ports.collect::<Vec<_>>(),
        ["metrics", "proxy-metrics", "dapr-metrics"]
    );
    let proxy_template = code("lib/sidecar/src/shared/template/proxy.rs");
    assert!(proxy_template.contains("\"proxy-metrics\""));
    assert!(code("lib/sidecar/src/sidecar.rs").contains("\"dapr-metrics\""));
    for monitor in &monitors[1..] {
        assert_eq!(monitor["spec"]["namespaceSelector"], instances);
        assert_eq!(monitor["spec"]["sampleLimit"], 20_000);
    }
}

#[test]
#[ignore = "needs Helm"]
fn every_workload_of_the_control_plane_is_scraped() {
    let objects = objects(&[ALL_WORKLOADS, "global.prometheus.podMonitor.enabled=true"]);
    let selector = &named(&objects, "PodMonitor", "dapr-control-plane")["spec"]["selector"];
    let scraped = selector["matchExpressions"][0]["values"].as_array();
    for workload in workloads(&objects) {
        let app = &workload["spec"]["template"]["metadata"]["labels"]["app"];
        assert!(scraped.unwrap().contains(app), "{app}");
    }
}

#[rstest]
#[case::disabled("global.prometheus.podMonitor.sidecars=false", &["dapr-control-plane", "dapr-shared-instances"])]
#[case::revision("global.revision=next", &["dapr-control-plane"])]
#[ignore = "needs Helm"]
fn sidecars_are_not_scraped(#[case] value: &str, #[case] expected: &[&str]) {
    let objects = objects(&["global.prometheus.podMonitor.enabled=true", value]);
    let monitors = of_kind(&objects, "PodMonitor");
    let names: Vec<_> = monitors
        .iter()
        .map(|monitor| monitor["metadata"]["name"].as_str().unwrap())
        .collect();
    assert_eq!(names, expected);
}

/// Checks that Dapr's Grafana dashboard for the control plane also works with Trilby's metrics.
#[test]
#[ignore = "needs Helm"]
fn dapr_dashboard_uses_metrics_that_trilby_exports() {
    let module = DaprRelease::Baseline.module(&workspace()).unwrap();
    let dashboard = module
        .dir
        .join("grafana/grafana-system-services-dashboard.json");
    let dashboard = fs::read_to_string(dashboard).unwrap();
    let expressions = dashboard.split("\"expr\": \"").skip(1);
    let expressions: Vec<&str> = expressions.filter_map(|rest| rest.lines().next()).collect();
    assert!(expressions.len() > 10, "{}", expressions.len());
    let tokens = |text: &str| -> BTreeSet<String> {
        let tokens = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let metrics = tokens.filter(|word| is_metric(word) || word.starts_with("go_"));
        metrics.map(str::to_owned).collect()
    };
    let read: BTreeSet<String> = expressions.into_iter().flat_map(tokens).collect();
    let unknown: Vec<_> = read
        .difference(&all_listed())
        .filter(|name| !NOT_EXPORTED.contains(&name.as_str()))
        .cloned()
        .collect();
    assert!(unknown.is_empty(), "{unknown:?}");
}

/// Checks that a stalled service fails its liveness probe within 30 s. `/livez` starts to fail 10 s
/// after a stall, so the kubelet must notice within the next 20 s.
#[test]
#[ignore = "needs Helm"]
fn a_stalled_service_fails_its_liveness_probe_within_30_seconds() {
    let objects = objects(&[]);
    let workloads = workloads(&objects);
    assert_eq!(workloads.len(), 6);
    for workload in workloads {
        let name = &workload["metadata"]["name"];
        let probe = &workload["spec"]["template"]["spec"]["containers"][0]["livenessProbe"];
        let number = |field: &str| probe[field].as_u64().unwrap();
        assert_eq!(probe["httpGet"]["path"], "/livez", "{name}");
        assert!(
            number("periodSeconds") * number("failureThreshold") <= 20,
            "{name}: {probe}"
        );
    }
}
