//! Finds the processes of containers. The local cluster runs on this host, so `/proc` shows them.

use std::fs;

use serde_json::Value;

/// A snapshot of the first process of each running container, with the text of its cgroups.
#[derive(Debug)]
pub struct Processes(Vec<(String, u32)>);

/// Returns the status of a pod's container or init container.
pub fn container_status<'a>(pod: &'a Value, name: &str) -> Option<&'a Value> {
    let lists =
        ["containerStatuses", "initContainerStatuses"].map(|list| pod["status"][list].as_array());
    let mut statuses = lists.into_iter().flatten().flatten();
    statuses.find(|status| status["name"] == name)
}

impl Processes {
    /// Reads all processes that are the first of a PID namespace.
    pub fn read() -> Self {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let first_processes = entries.filter_map(|entry| {
            let pid = entry.file_name().to_str()?.parse().ok()?;
            let status = fs::read_to_string(entry.path().join("status")).ok()?;
            let mut lines = status.lines();
            lines.find(|line| line.starts_with("NSpid:") && line.ends_with("\t1"))?;
            Some((fs::read_to_string(entry.path().join("cgroup")).ok()?, pid))
        });
        Self(first_processes.collect())
    }

    /// Returns the process ID of the container with this status, if the container is running.
    pub fn find(&self, status: &Value) -> Option<u32> {
        let id = status["containerID"]
            .as_str()?
            .trim_start_matches("containerd://");
        let found = self.0.iter().find(|(cgroups, _)| cgroups.contains(id));
        found.map(|(_, pid)| *pid)
    }
}
