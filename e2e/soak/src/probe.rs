//! Measures the control plane's pods. They run on this host, so `/proc` shows their processes.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use serde_json::Value;
use trilby_e2e::{CONTROL_PLANE, Kube, SERVICES};
use trilby_test_process::usage;

use crate::resources::Resource;

/// One run of a control plane container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Container {
    /// The `app` label of the pod.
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
    let processes = containers_by_cgroup();
    let mut measured = Vec::new();
    for (_, service) in SERVICES {
        let pods = kube.service_pods(service).unwrap_or_default();
        let measure = |pod| one(kube, service, pod, &processes).ok();
        measured.extend(pods.iter().filter_map(measure));
    }
    measured
}

fn one(
    kube: &Kube,
    service: &'static str,
    pod: &Value,
    processes: &[(String, u32)],
) -> Result<(Container, Usage)> {
    let name = pod["metadata"]["name"].as_str().unwrap_or_default();
    let status = &pod["status"]["containerStatuses"][0];
    let id = status["containerID"].as_str().context("no container")?;
    let id = id.trim_start_matches("containerd://");
    let found = processes.iter().find(|(cgroup, _)| cgroup.contains(id));
    let pid = found.context("the container is not running")?.1;
    let uri = format!("/api/v1/namespaces/{CONTROL_PLANE}/pods/{name}:9090/proxy/metrics");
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

/// Returns the cgroups and the ID of each process that is the first of a PID namespace.
fn containers_by_cgroup() -> Vec<(String, u32)> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let first_processes = entries.filter_map(|entry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let status = fs::read_to_string(entry.path().join("status")).ok()?;
        let mut lines = status.lines();
        lines.find(|line| line.starts_with("NSpid:") && line.ends_with("\t1"))?;
        Some((fs::read_to_string(entry.path().join("cgroup")).ok()?, pid))
    });
    first_processes.collect()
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
