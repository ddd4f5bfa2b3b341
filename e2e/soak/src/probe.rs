//! Measures the control plane's pods and the proxies of the shared instance.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use serde_json::Value;
use trilby_e2e::{
    Kube,
    processes::{Processes, container_status},
};
use trilby_test_process::usage;

use crate::resources::Resource;

/// The measured containers. A container of the control plane is named after its pod's `app` label.
pub(crate) const MEASURED: [&str; 7] = [
    "dapr-operator",
    "dapr-sentry",
    "dapr-sidecar-injector",
    "dapr-placement-server",
    "dapr-scheduler-server",
    "dapr-shared-instances",
    PROXY,
];
const PROXY: &str = "proxy";

/// One run of a container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Container {
    /// An entry of [`MEASURED`].
    pub(crate) service: &'static str,
    pub(crate) pod: String,
    /// The ID of the container's first process on the host.
    pub(crate) pid: u32,
    /// The number of times that the kubelet has restarted the container in this pod.
    pub(crate) restarts: u64,
}

/// The usage of each resource at one time.
pub(crate) type Usage = BTreeMap<Resource, f64>;

/// Measures all pods. Skips a pod that starts or stops, and all pods while the API server is down.
pub(crate) fn all(kube: &Kube) -> Vec<(Container, Usage)> {
    let processes = Processes::read();
    let mut measured = Vec::new();
    for service in MEASURED {
        let pods = match service {
            PROXY => kube.pods("trilby.dev/instance"),
            _ => kube.service_pods(service),
        };
        let pods = pods.unwrap_or_default();
        let measure = |pod| one(kube, service, pod, &processes).ok();
        measured.extend(pods.iter().filter_map(measure));
    }
    measured
}

fn one(
    kube: &Kube,
    service: &'static str,
    pod: &Value,
    processes: &Processes,
) -> Result<(Container, Usage)> {
    let name = pod["metadata"]["name"].as_str().unwrap_or_default();
    let namespace = pod["metadata"]["namespace"].as_str().unwrap_or_default();
    let status = container_status(pod, service).context("no container")?;
    let pid = processes
        .find(status)
        .context("the container is not running")?;
    let port = if service == PROXY { 9091 } else { 9090 };
    let uri = format!("/api/v1/namespaces/{namespace}/pods/{name}:{port}/proxy/metrics");
    let metrics = kube.request(&uri, None)?;
    let volumes = writable_volumes(pod, pid);
    let disk: u64 = volumes.iter().map(|volume| usage::disk(volume)).sum();
    let log: u64 = volumes.iter().map(|volume| write_ahead_log(volume)).sum();
    let series = metrics.lines().filter(|line| !line.starts_with('#'));
    let usage = [
        (Resource::Memory, mib(usage::memory(pid)?.anonymous * 1024)),
        (Resource::Files, count(open_files(pid)?)?),
        (Resource::Tasks, gauge(&metrics, "process_tasks")?),
        (Resource::Series, count(series.count())?),
        (
            Resource::Watches,
            gauge(&metrics, "process_kubernetes_watches")?,
        ),
        (Resource::Disk, mib(disk.saturating_sub(log))),
        (Resource::WriteAheadLog, mib(log)),
    ];
    let container = Container {
        service,
        pod: name.to_owned(),
        pid,
        restarts: status["restartCount"].as_u64().unwrap_or_default(),
    };
    Ok((container, usage.into()))
}

/// Returns the paths at which the host sees the writable volumes. The root file system is read-only.
fn writable_volumes(pod: &Value, pid: u32) -> Vec<PathBuf> {
    let mounts = pod["spec"]["containers"][0]["volumeMounts"].as_array();
    let mounts = mounts.into_iter().flatten();
    let writable = mounts.filter(|mount| mount["readOnly"] != true);
    let paths = writable.filter_map(|mount| mount["mountPath"].as_str());
    paths
        .map(|path| format!("/proc/{pid}/root{path}").into())
        .collect()
}

/// Returns the space of etcd's `wal` directories under `path`, in bytes.
fn write_ahead_log(path: &Path) -> u64 {
    if path.ends_with("member/wal") {
        return usage::disk(path);
    }
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries.map(|entry| write_ahead_log(&entry.path())).sum()
}

fn open_files(pid: u32) -> Result<usize> {
    let files = |pid| Ok(fs::read_dir(format!("/proc/{pid}/fd"))?.count());
    usage::family(pid)?.into_iter().map(files).sum()
}

fn gauge(metrics: &str, name: &str) -> Result<f64> {
    let mut lines = metrics.lines();
    let found = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(found
        .with_context(|| format!("no metric {name}"))?
        .parse()?)
}

fn count(number: usize) -> Result<f64> {
    Ok(u32::try_from(number)?.into())
}

#[expect(clippy::cast_precision_loss, reason = "sizes are far below 2^53 bytes")]
fn mib(bytes: u64) -> f64 {
    bytes as f64 / 1_048_576.0
}
