use crate::daemons;
use crate::kubectl::{Kubectl, find_condition};
use std::fmt;
use std::path::PathBuf;

/// Status of the local cluster's processes and nodes.
#[derive(Clone, Debug)]
pub struct Status {
    /// True if this checkout's cluster was started and has not been stopped.
    pub started: bool,
    /// State directory of the running cluster, if it belongs to another checkout.
    pub elsewhere: Option<PathBuf>,
    /// True if the API server reports that it is ready.
    pub api_server: bool,
    /// Name and PID of each process, and whether it is running.
    pub processes: Vec<(String, i32, bool)>,
    /// Name of each node, and whether it is Ready.
    pub nodes: Vec<(String, bool)>,
}

impl Status {
    /// Returns the status of a stopped cluster.
    pub(super) fn down() -> Self {
        let processes = Vec::new();
        let nodes = Vec::new();
        Self {
            started: false,
            elsewhere: None,
            api_server: false,
            processes,
            nodes,
        }
    }

    pub(super) fn read(kubectl: &Kubectl) -> Self {
        let records = daemons::records();
        let processes = records
            .iter()
            .map(|record| (record.name.clone(), record.pid, record.alive()))
            .collect();
        let api_server = kubectl.ready();
        let nodes = if api_server {
            nodes(kubectl)
        } else {
            Vec::new()
        };
        Self {
            started: true,
            elsewhere: None,
            api_server,
            processes,
            nodes,
        }
    }

    /// Returns true if the API server is ready, all processes are running and all nodes are Ready.
    pub fn is_healthy(&self) -> bool {
        self.api_server
            && self.processes.iter().all(|(.., alive)| *alive)
            && !self.nodes.is_empty()
            && self.nodes.iter().all(|(_, ready)| *ready)
    }
}

fn nodes(kubectl: &Kubectl) -> Vec<(String, bool)> {
    let list = kubectl.get(&["nodes"]).unwrap_or_default();
    let ready = |node: &serde_json::Value| find_condition(node, "Ready")["status"] == "True";
    let name =
        |node: &serde_json::Value| node["metadata"]["name"].as_str().unwrap_or("").to_owned();
    list["items"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|node| (name(node), ready(node)))
        .collect()
}

impl fmt::Display for Status {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(folder) = &self.elsewhere {
            return writeln!(
                to,
                "The running cluster belongs to another checkout: {}.",
                folder.display()
            );
        }
        if !self.started {
            return writeln!(to, "The local cluster is down.");
        }
        let health = if self.is_healthy() {
            "up and healthy"
        } else {
            "NOT healthy"
        };
        writeln!(to, "The local cluster is {health}.")?;
        for (name, ready) in &self.nodes {
            writeln!(
                to,
                "  {name:<28} {}",
                if *ready { "Ready" } else { "NOT Ready" }
            )?;
        }
        for (name, pid, alive) in &self.processes {
            let state = if *alive { "running" } else { "EXITED" };
            writeln!(to, "  {name:<28} {state}, PID {pid}")?;
        }
        Ok(())
    }
}
