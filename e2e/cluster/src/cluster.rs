mod import;
mod status;

pub use status::Status;

use crate::containers::Containers;
use crate::kubectl::Kubectl;
use crate::lock::Lock;
use crate::network::{MAX_NODES, NodeNetwork, node_networks};
use crate::node::Node;
use crate::paths::{Paths, RUN};
use crate::pki::Pki;
use crate::{cgroups, control_plane, daemons, dns, images, needs, shims, sweep};
use anyhow::{Context, Result, anyhow, ensure};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use trilby_packaging::files;
use trilby_packaging::progress::Progress;
use trilby_test_tools::{Group, Tools};

/// Maximum time for a component to become ready. A component usually needs five seconds.
const READY_TIMEOUT: Duration = Duration::from_mins(2);

/// One checkout's handle to the local cluster. A host runs at most one cluster.
#[derive(Clone, Debug)]
pub struct Cluster {
    paths: Paths,
}

/// Persistent record of a started cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Started {
    /// State directory of the cluster. The directory may belong to another checkout.
    folder: PathBuf,
    nodes: u8,
    /// Hash of the build inputs of the cluster's binaries.
    tools: String,
    /// True once all components have become ready.
    complete: bool,
}

impl Cluster {
    /// Creates a handle without starting anything. `workspace` is the root of the checkout.
    ///
    /// # Errors
    /// Fails if `workspace` does not exist.
    pub fn new(workspace: &Path) -> Result<Self> {
        Ok(Self {
            paths: Paths::new(workspace)?,
        })
    }

    /// Checks that this host can run the cluster.
    ///
    /// # Errors
    /// Fails if a prerequisite is missing and cannot be installed. Root privileges are one such
    /// prerequisite.
    pub fn check(&self) -> Result<()> {
        needs::check()
    }

    /// Starts the cluster with at least `nodes` nodes. If a healthy cluster is running, it
    /// is reused. If the running cluster is unhealthy or belongs to another checkout, it is stopped
    /// first.
    ///
    /// # Errors
    /// Fails if a prerequisite is missing or a component does not become ready. The error names the
    /// component and includes its last log lines and a remedy.
    pub fn up(&self, nodes: u8, progress: Progress) -> Result<()> {
        ensure!(
            (1..=MAX_NODES).contains(&nodes),
            "the cluster must have 1 to {MAX_NODES} nodes, got {nodes}"
        );
        needs::check()?;
        let _lock = Lock::start_or_stop()?;
        let tools = Tools::ensure(self.paths.checkout.root(), &[Group::Kubernetes], progress)?;
        let tools_stamp = tools.stamp(Group::Kubernetes)?;
        if self.healthy(nodes, &tools_stamp) {
            progress.note("the local cluster is already running");
            return Ok(());
        }
        stop(&self.folder(), progress)?;
        needs::check_network()?;
        let mut started = Started {
            folder: self.folder(),
            nodes,
            tools: tools_stamp,
            complete: false,
        };
        started.write()?;
        self.start_fresh(nodes, &tools, progress)
            .map_err(|error| anyhow!("{error:#}\n{}", self.advice()))?;
        started.complete = true;
        started.write()
    }

    /// Stops all processes and containers, then restarts them with the existing etcd data. This
    /// simulates a power failure of the whole cluster.
    ///
    /// # Errors
    /// Fails if the cluster is not running or a component does not become ready.
    pub fn restart(&self, progress: Progress) -> Result<()> {
        let _lock = Lock::start_or_stop()?;
        let started = self.started()?;
        let tools = Tools::ensure(self.paths.checkout.root(), &[Group::Kubernetes], progress)?;
        stop(&self.folder(), progress)?;
        started.write()?;
        let pki = Pki::of(&self.paths);
        self.start(started.nodes, &pki, &tools, progress)
    }

    /// Stops the API server, starts it again after `outage`, and waits until it is ready.
    ///
    /// Also restarts the controller manager and kube-scheduler. In a cluster with leader election,
    /// both exit during such an outage. A controller manager that kept running would consider the
    /// node lost, and would remove all pods from their Services.
    ///
    /// # Errors
    /// Fails if the cluster is not running or the API server does not become ready.
    pub fn interrupt_api_server(&self, outage: Duration) -> Result<()> {
        let first = node_networks(self.started()?.nodes).next();
        let first = first.context("the cluster has no nodes")?;
        let pki = Pki::of(&self.paths);
        daemons::stop(|name| control_plane::COMPONENTS[1..].contains(&name))?;
        std::thread::sleep(outage);
        control_plane::start_api_server(&self.paths, &pki, first)?;
        await_api_server(&Kubectl::new(&self.paths))?;
        control_plane::start_controllers(&self.paths, &pki, first)
    }

    /// Stops everything that [`Cluster::up`] started, even if another checkout started it. Removes
    /// the cluster's mounts, network and cgroups, but keeps images and logs.
    ///
    /// # Errors
    /// Fails if a process does not exit.
    pub fn down(&self, progress: Progress) -> Result<()> {
        let _lock = Lock::start_or_stop()?;
        stop(&self.folder(), progress)
    }

    /// Returns the status of the cluster's processes and nodes.
    pub fn status(&self) -> Status {
        match Started::read().map(|started| started.folder) {
            None => Status::down(),
            Some(folder) if folder == self.folder() => Status::read(&Kubectl::new(&self.paths)),
            Some(folder) => Status {
                elsewhere: Some(folder),
                ..Status::down()
            },
        }
    }

    /// Returns the path of the administrator's kubeconfig, which exists while the cluster is
    /// running.
    pub fn kubeconfig(&self) -> PathBuf {
        self.paths.kubeconfig()
    }

    /// Returns a `kubectl` command that runs as the administrator.
    pub fn kubectl(&self) -> Command {
        Kubectl::new(&self.paths).command()
    }

    /// Returns a `helm` command that runs as the administrator.
    pub fn helm(&self) -> Command {
        let mut command = Command::new(self.paths.checkout.bin().join("helm"));
        command.env("KUBECONFIG", self.kubeconfig());
        command
    }

    /// Returns the names of the started nodes.
    ///
    /// # Errors
    /// Fails if the cluster is not running or belongs to another checkout.
    pub fn node_names(&self) -> Result<Vec<String>> {
        Ok(node_networks(self.started()?.nodes)
            .map(NodeNetwork::name)
            .collect())
    }

    /// Returns the cluster's state directory, which contains `logs`.
    pub fn folder(&self) -> PathBuf {
        self.paths.state()
    }

    /// Returns the record of the running cluster. Fails unless the cluster belongs to this
    /// checkout.
    fn started(&self) -> Result<Started> {
        let started = Started::read().context("the local cluster is not running")?;
        ensure!(
            started.folder == self.folder(),
            "the running cluster belongs to another checkout"
        );
        Ok(started)
    }

    fn healthy(&self, nodes: u8, tools: &str) -> bool {
        let reusable = |started: &Started| {
            started.complete
                && started.nodes >= nodes
                && started.folder == self.folder()
                && started.tools == tools
        };
        Started::read().is_some_and(|started| reusable(&started) && self.status().is_healthy())
    }

    fn nodes(&self, count: u8) -> Vec<Node<'_>> {
        node_networks(count)
            .map(|network| Node {
                network,
                paths: &self.paths,
            })
            .collect()
    }

    fn start_fresh(&self, count: u8, tools: &Tools, progress: Progress) -> Result<()> {
        let names: Vec<String> = node_networks(count).map(NodeNetwork::name).collect();
        let pki = Pki::create(&self.paths, &names)?;
        pki.kubeconfig("admin", "127.0.0.1", &self.kubeconfig())?;
        control_plane::clear_etcd(&self.paths)?;
        self.start(count, &pki, tools, progress)
    }

    fn start(&self, count: u8, pki: &Pki, tools: &Tools, progress: Progress) -> Result<()> {
        let nodes = self.nodes(count);
        progress.step("create the network", || {
            nodes.iter().try_for_each(|node| node.network.create())
        })?;
        let first = nodes.first().context("the cluster has no nodes")?.network;
        control_plane::start(&self.paths, pki, first)?;
        progress.step("start containerd", || {
            nodes.iter().try_for_each(start_containers)
        })?;
        self.load(&images::system(tools)?, progress)?;
        let kubectl = Kubectl::new(&self.paths);
        progress.step("wait for the API server", || await_api_server(&kubectl))?;
        control_plane::start_controllers(&self.paths, pki, first)?;
        nodes.iter().try_for_each(|node| node.join(pki))?;
        dns::apply(&kubectl, &self.paths)?;
        for node in &nodes {
            progress.step(&format!("wait for {}", node.name()), || {
                await_node(&kubectl, &node.name())
            })?;
        }
        progress.step("wait for DNS", || {
            await_ready(&kubectl, &dns::DEPLOYMENT, "Available")
        })
    }

    fn advice(&self) -> String {
        format!(
            "Logs are in {}. Run `cargo xtask cluster down` to clean up, or `cargo xtask cluster \
             up` to retry.",
            self.paths.logs().display()
        )
    }
}

fn start_containers(node: &Node<'_>) -> Result<()> {
    node.start_containers()?;
    node.containers().await_ready(daemons::all_alive)?;
    node.containers().remove_all()
}

fn await_api_server(kubectl: &Kubectl) -> Result<()> {
    let ready = || {
        daemons::all_alive()?;
        Ok(kubectl.ready().then_some(()))
    };
    trilby_test_process::until("the API server is ready", READY_TIMEOUT, ready)
        .map_err(|error| anyhow!("{error}{}", daemons::log_tail("kube-apiserver")))
}

fn await_node(kubectl: &Kubectl, name: &str) -> Result<()> {
    await_ready(kubectl, &["node", name], "Ready")
        .map_err(|error| anyhow!("{error}{}", daemons::log_tail(&format!("{name}-kubelet"))))
}

fn await_ready(kubectl: &Kubectl, object: &[&str], condition: &str) -> Result<()> {
    kubectl.await_condition(object, condition, READY_TIMEOUT, daemons::all_alive)
}

/// Stops the cluster, shutting down each component before the components that it depends on.
/// Also unmounts everything in the state directory `folder`, even if no cluster is on record.
fn stop(folder: &Path, progress: Progress) -> Result<()> {
    let started = Started::read();
    if started.is_some() || !daemons::records().is_empty() {
        progress.step("stop the running cluster", || {
            stop_components(started.as_ref())
        })?;
    }
    sweep::unmount_below(&[folder]);
    Ok(())
}

fn stop_components(started: Option<&Started>) -> Result<()> {
    let late = |name: &str| name.ends_with("-containerd");
    let data = |name: &str| control_plane::COMPONENTS[..2].contains(&name);
    daemons::stop(|name| !late(name) && !data(name))?;
    stop_containers();
    daemons::stop(|name| name == control_plane::COMPONENTS[1])?;
    daemons::stop(|_| true)?;
    let folder = started.map_or(Path::new(RUN), |started| &started.folder);
    sweep::unmount_below(&[Path::new(RUN), folder]);
    node_networks(MAX_NODES).for_each(NodeNetwork::remove);
    cgroups::remove();
    sweep::remove_traces();
    Ok(())
}

/// Removes the containers of each containerd that is still running. If a containerd has exited,
/// this function kills its containers and their shims instead.
fn stop_containers() {
    let alive = |node: &String| {
        daemons::records()
            .iter()
            .any(|record| record.name == format!("{node}-containerd") && record.alive())
    };
    for node in node_networks(MAX_NODES)
        .map(NodeNetwork::name)
        .filter(alive)
    {
        if let Err(error) = Containers::new(&node).remove_all() {
            eprintln!(
                "  failed to remove the containers of {node}, killing them instead: {error:#}"
            );
        }
    }
    shims::kill();
}

impl Started {
    fn file() -> PathBuf {
        Path::new(RUN).join("cluster.json")
    }

    fn read() -> Option<Self> {
        serde_json::from_slice(&fs::read(Self::file()).ok()?).ok()
    }

    fn write(&self) -> Result<()> {
        files::write(&Self::file(), serde_json::to_vec(self)?)
    }
}
