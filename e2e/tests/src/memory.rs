//! Reads the memory of containers from the kubelets' statistics.

use std::{collections::BTreeSet, time::Duration};

use anyhow::Result;
use jiff::Timestamp;
use serde_json::Value;

use crate::Kube;

/// The kubelet's latest measurement of a running container.
#[derive(Debug)]
pub(crate) struct Sample {
    /// Name of the container.
    pub(crate) container: String,
    /// Resident memory without mapped files, such as the program's code. Zero if the kubelet has
    /// not measured the container yet.
    pub(crate) bytes: u64,
    /// How long the container had run when it was measured.
    pub(crate) uptime: Duration,
}

/// Returns a sample of each running container of these pods.
pub(crate) fn samples(kube: &Kube, pods: &[Value]) -> Result<Vec<Sample>> {
    let nodes: BTreeSet<_> = pods.iter().filter_map(node).collect();
    let mut samples = Vec::new();
    for name in nodes {
        let uri = format!("/api/v1/nodes/{name}/proxy/stats/summary");
        let summary: Value = serde_json::from_str(&kube.request(&uri, None)?)?;
        for pod in pods.iter().filter(|pod| node(pod) == Some(name)) {
            let measured = items(&summary["pods"])
                .find(|entry| entry["podRef"]["uid"] == pod["metadata"]["uid"])
                .unwrap_or(&Value::Null);
            samples.extend(running_containers(pod).map(|name| sample(measured, name)));
        }
    }
    Ok(samples)
}

fn node(pod: &Value) -> Option<&str> {
    pod["spec"]["nodeName"].as_str()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn running_containers(pod: &Value) -> impl Iterator<Item = &str> {
    let status = &pod["status"];
    items(&status["containerStatuses"])
        .chain(items(&status["initContainerStatuses"]))
        .filter(|container| container["state"]["running"].is_object())
        .filter_map(|container| container["name"].as_str())
}

/// Reads one container from a pod's entry in the statistics.
fn sample(pod: &Value, name: &str) -> Sample {
    let container = items(&pod["containers"])
        .find(|container| container["name"] == name)
        .unwrap_or(&Value::Null);
    let time = |field: &Value| field.as_str()?.parse::<Timestamp>().ok();
    let times = time(&container["startTime"]).zip(time(&container["memory"]["time"]));
    let uptime = times.map(|(started, measured)| measured.duration_since(started).unsigned_abs());
    Sample {
        container: name.to_owned(),
        bytes: container["memory"]["rssBytes"].as_u64().unwrap_or_default(),
        uptime: uptime.unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn container_without_a_measurement_has_no_uptime() {
        let pod = json!({"containers": [{
            "name": "daprd", "startTime": "2027-01-01T00:00:00Z",
            "memory": {"time": "2027-01-01T00:00:12Z", "rssBytes": 7},
        }]});
        let read = ["daprd", "app"].map(|name| sample(&pod, name));
        let read = read.map(|sample| (sample.bytes, sample.uptime.as_secs()));
        assert_eq!(read, [(7, 12), (0, 0)]);
    }
}
