//! Tests the chart's scrape settings, dashboards and alerts with a real Prometheus.

pub(super) mod server;

use std::{fs, time::Duration};

use serde_json::{Value, json};
use trilby_config::yaml;
use trilby_e2e::{
    Apps, Install,
    console::{Console, row},
    modes::{TestApp, rolled_out},
    pod,
    steps::post,
};
use trilby_test_process::{output, until};

use self::server::{Prometheus, items};
use crate::cluster::{
    keys::cli,
    load::{self, DAPR},
    shared::{SHARED, broker_with_timeout},
    stage::{with_apps, workspace},
};

const FAILING_COMPONENT: &str = include_str!("../../../../manifests/failing-component.yaml");
/// The chart values that enable all scrape settings and alerts.
const VALUES: [&str; 7] = [
    "global.prometheus.podMonitor.enabled=true",
    "global.prometheus.appAlerts.enabled=true",
    "dapr_operator.alerts.enabled=true",
    "dapr_placement.alerts.enabled=true",
    "dapr_scheduler.alerts.enabled=true",
    "dapr_sentry.alerts.enabled=true",
    "dapr_sidecar_injector.alerts.enabled=true",
];
/// Timeout of each of the test's phases.
const TIMEOUT: Duration = Duration::from_secs(80);
/// Label matchers of the alerts that the faults must cause.
const EXPECTED_ALERTS: [&str; 4] = [
    r#"alertname="DaprCallsFailing", app_id="back", api="invoke""#,
    r#"alertname="DaprComponentInitFailing", app_id="faulty", componentName="failing""#,
    r#"alertname="DaprDeliveriesFailing", app_id="worker", topic="worker""#,
    r#"alertname="DaprServiceDown", app="dapr-sidecar-injector""#,
];

#[test]
#[ignore = "needs the local cluster"]
fn dashboards_have_data_and_faults_fire_alerts() {
    with_apps(|install, apps| {
        start_apps(apps);
        let prometheus = Prometheus::start(&rendered(install, true));
        // All phases run before the assertion, so that one run reports all problems.
        let problems = [
            check_dashboards(apps, &prometheus),
            check_alerts(install, apps, &prometheus),
            check_console(apps, prometheus),
        ];
        let problems = problems.concat();
        assert!(problems.is_empty(), "\n{}", problems.join("\n"));
    });
}

/// Returns the objects of the chart with monitoring enabled.
pub(super) fn rendered(install: &Install<'_>, has_shared_instances: bool) -> Vec<Value> {
    let mut helm = install.kube.control_plane().helm(&["template", "dapr"]);
    helm.arg(install.workspace.join("charts/dapr"));
    helm.args(["--kube-version", "1.36.0", "--set", &VALUES.join(",")]);
    helm.arg(format!(
        "--set=global.sharedInstances.enabled={has_shared_instances}"
    ));
    yaml::documents(&output(&mut helm).unwrap()).unwrap()
}

/// Adds an app on a shared instance, an app with a native sidecar, and an app with workflows.
fn start_apps(apps: &Apps<'_>) {
    broker_with_timeout(apps, "60s");
    TestApp::new("worker", SHARED).apply(apps).unwrap();
    let native = apps.late("native", r#"dapr.io/enable-native-sidecar: "true""#);
    apps.kube.apply(&native).unwrap();
    apps.travel().unwrap();
    for name in ["worker", "worker-shared", "native"] {
        rolled_out(apps, &format!("deployment/{name}")).unwrap();
    }
    let job = json!({"schedule": "@every 2s", "repeats": 300, "data": {"a": "b"}});
    post(apps, "front", "/v1.0-alpha1/jobs/repeating", &job).unwrap();
}

/// Makes an app send two POST requests to daprd. Returns the app's report.
fn send(apps: &Apps<'_>, app: &str, path: &str, body: &Value) -> Value {
    let url = format!("{DAPR}{path}");
    let calls = json!({"urls": [url], "body": body.to_string(), "rate": 2, "seconds": 1});
    load::run(apps, app, &calls)
}

/// Uses each building block that the dashboards show. Returns the failed calls.
fn use_building_blocks(apps: &Apps<'_>) -> Vec<String> {
    let state = json!([{"key": "a", "value": 1}]);
    let calls = [
        ("front", "/invoke/back/method/hello", json!(1)),
        ("front", "/publish/broker/worker", json!(1)),
        ("front", "/actors/counter/a/method/increment", json!(1)),
        (
            "back",
            "/actors/counter/a/reminders/once",
            json!({"dueTime": "1s"}),
        ),
        ("worker", "/state/statestore", state),
        ("travel", "/workflows/dapr/chain/start", json!(2)),
    ];
    let reports = calls
        .iter()
        .map(|(app, path, body)| send(apps, app, path, body));
    reports
        .filter(|report| report["failed"] != 0)
        .map(|report| format!("failed calls: {}", report["failures"]))
        .collect()
}

/// Returns the queries of all dashboards, with values for their variables.
pub(super) fn dashboard_queries(namespace: &str) -> Vec<String> {
    let mut queries = Vec::new();
    for entry in fs::read_dir(workspace().join("charts/dapr/dashboards")).unwrap() {
        let text = fs::read_to_string(entry.unwrap().path()).unwrap();
        let text = text
            .replace("$namespace", namespace)
            .replace("$app_id", ".+");
        let dashboard: Value = serde_json::from_str(&text).unwrap();
        let targets = items(&dashboard["panels"]).flat_map(|panel| items(&panel["targets"]));
        queries.extend(targets.map(|target| target["expr"].as_str().unwrap().to_owned()));
        let variables = items(&dashboard["templating"]["list"]);
        queries.extend(variables.filter_map(|variable| {
            let arguments = variable["query"].as_str()?.strip_prefix("label_values(")?;
            Some(arguments.rsplit_once(", ")?.0.to_owned())
        }));
    }
    assert!(!queries.is_empty());
    queries
}

/// Returns queries that have data only if each kind of daprd has the labels of its pod, and if
/// Dapr's dashboards find the labels that they select by.
fn label_queries(apps: &Apps<'_>) -> Vec<String> {
    let namespace = apps.kube.namespace();
    let front = pod(apps.kube, "front").unwrap();
    let pods = [
        ("front", &*front),
        ("native", "native-.+"),
        ("worker", "worker-shared-.+"),
    ];
    let queries = pods.map(|(app, name)| {
        let labels = format!(r#"namespace="{namespace}", pod=~"{name}", app_id="{app}""#);
        format!(r#"dapr_runtime_component_loaded{{{labels}, service="{app}-dapr"}}"#)
    });
    let uptime = r#"(time() - process_start_time_seconds{app="dapr-sentry"}) > 0"#;
    queries.into_iter().chain([uptime.to_owned()]).collect()
}

/// Returns a problem for each query that fails or has no data.
pub(super) fn without_data(prometheus: &Prometheus, queries: &[String]) -> Vec<String> {
    let problem = |query: &String| match prometheus.query(query) {
        Ok(samples) => samples.is_empty().then(|| format!("no data: {query}")),
        Err(error) => Some(format!("{error:#}")),
    };
    queries.iter().filter_map(problem).collect()
}

/// Repeats `check` until it finds no problems. After a timeout, returns its last problems.
pub(super) fn remaining_problems(mut check: impl FnMut() -> Vec<String>) -> Vec<String> {
    let mut problems = Vec::new();
    // The problems describe a timeout better than its error does.
    let _ = until("no problems remain", TIMEOUT, || {
        problems = check();
        Ok(problems.is_empty().then_some(()))
    });
    problems
}

fn check_dashboards(apps: &Apps<'_>, prometheus: &Prometheus) -> Vec<String> {
    let mut queries = dashboard_queries(apps.kube.namespace());
    println!("{} dashboard queries", queries.len());
    queries.extend(label_queries(apps));
    remaining_problems(|| {
        prometheus.discover(apps.kube);
        [
            use_building_blocks(apps),
            prometheus.failing_targets(),
            without_data(prometheus, &queries),
        ]
        .concat()
    })
}

fn check_alerts(install: &Install<'_>, apps: &Apps<'_>, prometheus: &Prometheus) -> Vec<String> {
    let queries =
        EXPECTED_ALERTS.map(|labels| format!(r#"ALERTS{{{labels}, alertstate="firing"}}"#));
    // DaprServiceDown fires between the start of Prometheus and its first scrape.
    let early = remaining_problems(|| {
        let firing = prometheus.query(&queries.join(" or ")).unwrap();
        firing
            .iter()
            .map(|alert| format!("fires without a fault: {alert}"))
            .collect()
    });

    apps.kube.apply(FAILING_COMPONENT).unwrap();
    TestApp::new("faulty", Some("sidecar")).up(apps).unwrap();
    // Without its ledger, `worker` asks daprd to retry every message.
    apps.kube
        .run(&["delete", "pod", "ledger", "--grace-period=1"])
        .unwrap();
    let scale_injector = |replicas: &str| {
        let args = [
            "scale",
            "deployment/dapr-sidecar-injector",
            "--replicas",
            replicas,
        ];
        install.kube.control_plane().run(&args).unwrap();
    };
    scale_injector("0");
    let missing = remaining_problems(|| {
        prometheus.discover(apps.kube);
        // The name lookup fails, which daprd's service invocation metrics do not count.
        send(apps, "back", "/invoke/missing/method/hello", &json!(1));
        send(apps, "front", "/publish/broker/worker", &json!(1));
        without_data(prometheus, &queries)
    });
    scale_injector("1");
    install.ready().unwrap();
    [early, missing].concat()
}

/// Checks that the console reads the earlier calls from Prometheus, and shows no numbers after
/// Prometheus has stopped.
fn check_console(apps: &Apps<'_>, prometheus: Prometheus) -> Vec<String> {
    let line = format!("console --prometheus-url=http://{}", prometheus.address);
    let console = Console::start(&mut cli(apps).command(&line)).unwrap();
    let is_positive = |value: &Value| value.as_f64().is_some_and(|value| value > 0.0);
    let calls = console.wait_for("graph?range=10m", |page| {
        // `back` also receives actor calls, whose latency daprd rounds down to milliseconds.
        let invocations = items(&page["calls"]).filter(|call| call["kind"] == "Invocation");
        let invocations: Value = invocations.cloned().collect();
        row(&invocations, "to", "missing")["success"] == 0.0
            && is_positive(&row(&invocations, "to", "back")["averageLatency"])
    });
    let history = console.wait_for(
        &format!("apps/{}/front/calls?range=10m", apps.kube.namespace()),
        |page| {
            is_positive(&page["history"][0]["callsPerSecond"])
                && page["history"][120]["callsPerSecond"] == "no data"
                && page["recommendedSidecarResources"].is_string()
        },
    );
    drop(prometheus);
    let gap = console.wait_for("?range=10m", |page| page["history"] == json!([]));
    let errors = [calls, history, gap].into_iter().filter_map(Result::err);
    errors.map(|error| format!("{error:#}")).collect()
}
