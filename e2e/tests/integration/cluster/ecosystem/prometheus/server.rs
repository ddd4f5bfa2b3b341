//! Runs Prometheus on the host, with the `PodMonitor`s and `PrometheusRule`s of the chart.
//!
//! This module translates those objects as the Prometheus Operator does. It also discovers the
//! targets, because Debian builds Prometheus without Kubernetes service discovery.

use std::{fs, process::Command, time::Duration};

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use trilby_e2e::Kube;
use trilby_test_http::Http;
use trilby_test_process::{Process, free_ports, until};
use trilby_test_tools::prometheus::SERVER;

/// A Prometheus process, which is killed when this value is dropped.
pub(crate) struct Prometheus {
    process: Process,
    pub(crate) address: String,
    folder: TempDir,
    monitors: Vec<Value>,
}

// === impl Prometheus ===

impl Prometheus {
    /// Starts Prometheus for the rendered objects of the chart. It has no targets until
    /// [`Prometheus::discover`] is called.
    pub(crate) fn start(objects: &[Value]) -> Self {
        let of_kind =
            |kind: &'static str| objects.iter().filter(move |object| object["kind"] == kind);
        let monitors: Vec<Value> = of_kind("PodMonitor").cloned().collect();
        let groups: Vec<Value> = of_kind("PrometheusRule")
            .flat_map(|rule| items(&rule["spec"]["groups"]))
            .map(with_short_delays)
            .collect();
        let config = json!({
            "global": {"scrape_interval": "3s", "evaluation_interval": "3s"},
            "rule_files": ["rules.json"],
            "scrape_configs": monitors.iter().map(scrape_config).collect::<Vec<_>>(),
        });
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::write(path("config.json"), config.to_string()).unwrap();
        fs::write(path("rules.json"), json!({"groups": groups}).to_string()).unwrap();
        let [port] = free_ports().unwrap();
        let address = format!("127.0.0.1:{port}");
        let mut command = Command::new(SERVER);
        command
            .current_dir(folder.path())
            .arg("--config.file")
            .arg(path("config.json"))
            .args(["--storage.tsdb.path=data", "--web.listen-address", &address]);
        let process = Process::start(&mut command, &path("log")).unwrap();
        let server = Self {
            process,
            address,
            folder,
            monitors,
        };
        let responds = || Ok(server.query("vector(1)").ok());
        let started = until("Prometheus responds", Duration::from_secs(30), responds);
        assert!(started.is_ok(), "{}", server.process.log());
        server
    }

    /// Updates the targets from the pods of the control plane and of the namespace of `kube`.
    pub(crate) fn discover(&self, kube: &Kube) {
        let pods = [
            kube.control_plane().pods("").unwrap(),
            kube.pods("").unwrap(),
        ]
        .concat();
        for monitor in &self.monitors {
            let selected = pods.iter().filter(|pod| selects(monitor, pod));
            let targets: Value = selected.flat_map(targets).collect();
            // Renaming prevents Prometheus from reading a partly written file.
            let temporary = self.folder.path().join("targets.tmp");
            fs::write(&temporary, targets.to_string()).unwrap();
            fs::rename(temporary, self.folder.path().join(targets_file(monitor))).unwrap();
        }
    }

    /// Runs an instant query, and returns the samples whose value is a number.
    pub(crate) fn query(&self, expression: &str) -> Result<Vec<Value>> {
        let response = self.get("query", "query", expression)?;
        let samples = items(&response["result"]).filter(|sample| sample["value"][1] != "NaN");
        Ok(samples.cloned().collect())
    }

    /// Returns the pod and the last scrape error of each target that is not healthy.
    pub(crate) fn failing_targets(&self) -> Vec<String> {
        let response = self.get("targets", "state", "active").unwrap();
        items(&response["activeTargets"])
            .filter(|target| target["health"] != "up")
            .map(|target| format!("{}: {}", target["labels"]["pod"], target["lastError"]))
            .collect()
    }

    fn get(&self, endpoint: &str, name: &str, value: &str) -> Result<Value> {
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair(name, value)
            .finish();
        let url = format!("http://{}/api/v1/{endpoint}?{query}", self.address);
        let response =
            Http::with_timeout(Duration::from_secs(20)).send_blocking("GET", &url, "")?;
        let mut response: Value = serde_json::from_str(&response.body)?;
        ensure!(
            response["status"] == "success",
            "{name}={value}: {response}"
        );
        Ok(response["data"].take())
    }
}

/// Returns the items of a JSON array, or no items for any other value.
pub(crate) fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// Returns a rule group whose alerts fire after seconds instead of minutes.
fn with_short_delays(group: &Value) -> Value {
    let mut group = group.clone();
    for rule in group["rules"].as_array_mut().unwrap() {
        rule["for"] = "6s".into();
    }
    group
}

fn targets_file(monitor: &Value) -> String {
    format!("{}.json", text(&monitor["metadata"]["name"]))
}

/// Returns the name under which service discovery provides a pod label.
fn meta_label(label: &str) -> String {
    let name = label.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    format!("__meta_kubernetes_pod_label_{name}")
}

/// Converts the keys of an object from the operator's camel case to Prometheus's snake case.
fn snake_case(object: &Value) -> Value {
    let rename = |key: &str| {
        let mut name = String::new();
        for letter in key.chars() {
            name.extend(letter.is_ascii_uppercase().then_some('_'));
            name.push(letter.to_ascii_lowercase());
        }
        name
    };
    let fields = object.as_object().unwrap().iter();
    fields
        .map(|(key, value)| (rename(key), value.clone()))
        .collect()
}

fn scrape_config(monitor: &Value) -> Value {
    let metadata = &monitor["metadata"];
    let spec = &monitor["spec"];
    let endpoint = &spec["podMetricsEndpoints"][0];
    let port = "__meta_kubernetes_pod_container_port_name";
    let copy = |from: &str, to: &str| json!({"source_labels": [from], "target_label": to});
    let mut relabelings = vec![
        json!({"action": "keep", "source_labels": [port], "regex": endpoint["port"]}),
        copy("__meta_kubernetes_namespace", "namespace"),
        copy("__meta_kubernetes_pod_container_name", "container"),
        copy("__meta_kubernetes_pod_name", "pod"),
    ];
    let pod_labels = items(&spec["podTargetLabels"]).map(text);
    relabelings.extend(pod_labels.map(|label| copy(&meta_label(label), label)));
    relabelings.extend(items(&endpoint["relabelings"]).map(snake_case));
    let metric_relabelings: Value = items(&endpoint["metricRelabelings"])
        .map(snake_case)
        .collect();
    let mut config = json!({
        "job_name": format!("{}/{}", text(&metadata["namespace"]), text(&metadata["name"])),
        "metrics_path": endpoint["path"],
        "file_sd_configs": [{"files": [targets_file(monitor)], "refresh_interval": "3s"}],
        "relabel_configs": relabelings,
        "metric_relabel_configs": metric_relabelings,
    });
    for fields in [snake_case(spec), snake_case(endpoint)] {
        for (key, value) in fields.as_object().unwrap() {
            if key.ends_with("_limit") || key.starts_with("honor_") {
                config[key] = value.clone();
            }
        }
    }
    config
}

/// Returns true if the selectors of a `PodMonitor` match a running pod.
fn selects(monitor: &Value, pod: &Value) -> bool {
    let spec = &monitor["spec"];
    let metadata = &pod["metadata"];
    let in_namespace = spec["namespaceSelector"]["any"] == true
        || metadata["namespace"] == monitor["metadata"]["namespace"];
    let is_met = |expression: &Value| {
        let label = &metadata["labels"][text(&expression["key"])];
        match text(&expression["operator"]) {
            "Exists" => label.is_string(),
            "In" => items(&expression["values"]).any(|value| value == label),
            other => panic!("unsupported selector operator {other}"),
        }
    };
    in_namespace
        && pod["status"]["phase"] == "Running"
        && items(&spec["selector"]["matchExpressions"]).all(is_met)
}

/// Returns one target for each port of a pod, including the ports of init containers.
fn targets(pod: &Value) -> Vec<Value> {
    let metadata = &pod["metadata"];
    let spec = &pod["spec"];
    let mut targets = Vec::new();
    for container in items(&spec["containers"]).chain(items(&spec["initContainers"])) {
        for port in items(&container["ports"]) {
            let name = port["name"].as_str().unwrap_or_default();
            let mut labels = json!({
                "__meta_kubernetes_namespace": metadata["namespace"],
                "__meta_kubernetes_pod_name": metadata["name"],
                "__meta_kubernetes_pod_container_name": container["name"],
                "__meta_kubernetes_pod_container_port_name": name,
            });
            for (key, value) in metadata["labels"].as_object().unwrap() {
                labels[meta_label(key)] = value.clone();
            }
            let address = format!(
                "{}:{}",
                text(&pod["status"]["podIP"]),
                port["containerPort"]
            );
            targets.push(json!({"targets": [address], "labels": labels}));
        }
    }
    targets
}
