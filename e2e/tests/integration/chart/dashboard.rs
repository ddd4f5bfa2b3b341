//! Tests for the console's chart. The `dapr` CLI relies on fixed object names to install and open
//! the console.

use std::{collections::BTreeSet, fs, process::Command};

use anyhow::Result;
use serde_json::{Value, json};
use trilby_test_process::output;

use crate::chart::{named, of_kind, parsed, workspace};

/// Values that `dapr init -k` passes to the console's chart. Despite that, the values are meant for
/// the control plane's chart. `global.tag` is the version of Dapr's old dashboard.
const DAPR_CLI_VALUES: [&str; 4] = [
    "global.tag=0.15.0",
    "global.ha.enabled=true",
    "global.mtls.enabled=true",
    "global.registry=registry.example/dapr",
];

pub(crate) fn render(values: &[&str]) -> Result<String> {
    let args: Vec<&str> = values.iter().flat_map(|value| ["--set", value]).collect();
    render_with(&args)
}

/// Runs `helm template` on the console's chart with these additional arguments.
pub(crate) fn render_with(args: &[&str]) -> Result<String> {
    let mut helm = Command::new(workspace().join(".cache/bin/helm"));
    helm.args(["template", "dapr-dashboard"]);
    helm.arg(workspace().join("charts/dapr-dashboard"));
    helm.args(["--namespace", "dapr-system"]);
    output(helm.args(args))
}

fn objects(values: &[&str]) -> Vec<Value> {
    parsed(&render(values).unwrap())
}

#[test]
#[ignore = "needs Helm"]
fn uses_names_and_versions_that_dapr_cli_expects() {
    let chart = fs::read_to_string(workspace().join("charts/dapr-dashboard/Chart.yaml")).unwrap();
    let chart: Value = trilby_config::yaml::from_str(&chart).unwrap();
    assert!(
        !chart["version"].as_str().unwrap().contains('-'),
        "the dapr CLI does not accept pre-release versions"
    );
    assert_eq!(chart["appVersion"], env!("CARGO_PKG_VERSION"));
    let objects = objects(&DAPR_CLI_VALUES);
    let pods = &named(&objects, "Deployment", "dapr-dashboard")["spec"]["template"];
    assert_eq!(pods["metadata"]["labels"]["app"], "dapr-dashboard");
    let image = format!("registry.example/dapr/trilby:{}", env!("CARGO_PKG_VERSION"));
    assert_eq!(pods["spec"]["containers"][0]["image"], image);
    // The `dapr` CLI aborts if it finds these `ClusterRole`s, which belong to the old dashboard.
    for name in ["dapr-dashboard", "dashboard-reader"] {
        assert!(named(&objects, "ClusterRole", name).is_null());
    }
}

/// Returns every (verb, resource) pair that the chart's `ClusterRole`s grant.
fn permissions(values: &[&str]) -> BTreeSet<(String, String)> {
    let objects = objects(values);
    let rules = of_kind(&objects, "ClusterRole").into_iter();
    let rules = rules.flat_map(|role| role["rules"].as_array().unwrap());
    let texts = |list: &Value| {
        let list = list.as_array().unwrap().iter();
        list.map(|item| item.as_str().unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    let pairs = rules.flat_map(|rule| {
        let verbs = texts(&rule["verbs"]);
        let with_verbs = move |resource: String| {
            verbs
                .clone()
                .into_iter()
                .map(move |verb| (verb, resource.clone()))
        };
        texts(&rule["resources"]).into_iter().flat_map(with_verbs)
    });
    pairs.collect()
}

#[test]
#[ignore = "needs Helm"]
fn service_account_is_read_only_and_cannot_read_secrets() {
    let defaults = permissions(&[]);
    for (verb, resource) in &defaults {
        assert!(
            ["get", "list", "watch"].contains(&&**verb),
            "{verb} {resource}"
        );
        assert!(
            !resource.contains("secrets") && !resource.contains('/'),
            "{resource}"
        );
    }
    let added = permissions(&["logs.enabled=true", "login.tlsSecret=tls"]);
    let added: Vec<String> = added
        .difference(&defaults)
        .map(|(verb, resource)| format!("{verb} {resource}"))
        .collect();
    assert_eq!(
        added,
        [
            "create subjectaccessreviews",
            "create tokenreviews",
            "get pods/log"
        ]
    );
}

/// Checks that other pods can reach the console only on its login port. That port requires a TLS
/// certificate. If no certificate is configured, the console listens only on loopback.
#[test]
#[ignore = "needs Helm"]
fn other_pods_can_reach_only_the_login_port() {
    let ports = |values: &[&str]| {
        let objects = objects(values);
        let deployment = named(&objects, "Deployment", "dapr-dashboard").clone();
        let ports = &deployment["spec"]["template"]["spec"]["containers"][0]["ports"];
        let ports = ports
            .as_array()
            .unwrap()
            .iter()
            .map(|port| port["containerPort"].as_i64().unwrap());
        (
            ports.collect::<Vec<_>>(),
            of_kind(&objects, "Service").len(),
        )
    };
    assert_eq!(ports(&[]), (vec![8081, 9090], 0));
    assert_eq!(ports(&["login.tlsSecret=tls"]), (vec![8081, 9090, 8443], 1));
}

fn container(values: &[&str]) -> Value {
    let objects = objects(values);
    let deployment = named(&objects, "Deployment", "dapr-dashboard");
    deployment["spec"]["template"]["spec"]["containers"][0].clone()
}

#[test]
#[ignore = "needs Helm"]
fn unauthenticated_port_can_be_disabled() {
    let is_closed = |values: &[&str]| {
        container(values)["args"]
            .to_string()
            .contains("--login-only")
    };
    assert!(!is_closed(&["login.tlsSecret=tls"]));
    assert!(is_closed(&[
        "login.tlsSecret=tls",
        "portForward.enabled=false"
    ]));
    assert!(render(&["portForward.enabled=false"]).is_err());
}

#[test]
#[ignore = "needs Helm"]
fn ingress_routes_only_to_the_login_port() {
    assert!(render(&["ingress.host=tools.example.com", "ingress.tlsSecret=host"]).is_err());
    let values = [
        "ingress.host=tools.example.com",
        "ingress.path=/tools/dapr",
        "ingress.tlsSecret=host",
        "login.tlsSecret=tls",
    ];
    let objects = objects(&values);
    let ingress = &named(&objects, "Ingress", "dapr-dashboard")["spec"]["rules"][0];
    let path = &ingress["http"]["paths"][0];
    assert_eq!(path["path"], "/tools/dapr");
    let service = named(&objects, "Service", "dapr-dashboard");
    let port = &path["backend"]["service"]["port"]["name"];
    assert_eq!(&service["spec"]["ports"][0]["name"], port);
    let deployment = named(&objects, "Deployment", "dapr-dashboard");
    let args = &deployment["spec"]["template"]["spec"]["containers"][0]["args"];
    let args = args.as_array().unwrap();
    assert!(args.contains(&"--base-path=/tools/dapr".into()), "{args:?}");
}

#[test]
#[ignore = "needs Helm"]
fn an_ingress_requires_tls() {
    let with = |value| {
        render(&[
            "ingress.host=dapr.example.com",
            "login.tlsSecret=tls",
            value,
        ])
    };
    let error = format!("{:#}", with("ingress.tlsSecret=").unwrap_err());
    assert!(error.contains("set ingress.tlsSecret"), "{error}");
    with("ingress.tlsSecret=host").unwrap();
    with("ingress.tlsTerminatedElsewhere=true").unwrap();
}

#[test]
#[ignore = "needs Helm"]
fn the_network_policy_opens_only_ports_that_have_peers() {
    let rules = |values: &[&str]| {
        named(&objects(values), "NetworkPolicy", "dapr-dashboard")["spec"]["ingress"].clone()
    };
    assert_eq!(rules(&[]), Value::Null);
    assert_eq!(rules(&["networkPolicy.enabled=true"]), json!([]));
    let values = [
        "networkPolicy.enabled=true",
        "networkPolicy.monitoring[0].podSelector.matchLabels.app=prometheus",
        "login.tlsSecret=tls",
    ];
    let expected = json!([
        {"from": [{"namespaceSelector": {}}], "ports": [{"port": 8443}]},
        {"from": [{"podSelector": {"matchLabels": {"app": "prometheus"}}}], "ports": [{"port": 9090}]},
    ]);
    assert_eq!(rules(&values), expected);
}

#[test]
#[ignore = "needs Helm"]
fn sets_a_memory_limit() {
    assert_eq!(container(&[])["resources"]["limits"]["memory"], "1Gi");
}
