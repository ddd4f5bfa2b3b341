mod import;
mod outages;
mod status;

pub use status::Status;

use crate::containers::Containers;
use crate::control_plane::ControlPlane;
use crate::kubectl::Kubectl;
use crate::lock::Lock;
use crate::network::{MAX_NODES, NodeNetwork, node_networks};
use crate::node::Node;
use crate::paths::{Paths, RUN};
use crate::pki::Pki;
use crate::programs::Programs;
use crate::spec::Spec;
use crate::{cgroups, control_plane, daemons, dns, firewall, images, needs, shims, sweep};
use anyhow::{Context, Result, anyhow, ensure};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use trilby_packaging::files;
use trilby_packaging::progress::Progress;
use trilby_test_tools::Group;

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
    spec: Spec,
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

    /// Starts the cluster, or reuses a healthy one with the same `spec`. Any other running cluster is
    /// stopped first, even if it belongs to another checkout, with a note that gives the reason.
    ///
    /// # Errors
    /// Fails if a prerequisite is missing or a component does not become ready. The error names the
    /// component and includes its last log lines and a remedy.
    pub fn up(&self, spec: Spec, progress: Progress) -> Result<()> {
        let nodes = spec.nodes;
        ensure!(
            (1..=MAX_NODES).contains(&nodes),
            "the cluster must have 1 to {MAX_NODES} nodes, got {nodes}"
        );
        needs::check()?;
        let _lock = Lock::start_or_stop()?;
        let programs = Programs::install(&self.paths, spec, progress)?;
        let tools_stamp = programs.tools.stamp(Group::Kubernetes)?;
        if let Some(running) = Started::read() {
            let Some(obstacle) = self.obstacle_to_reuse(&running, spec, &tools_stamp) else {
                progress.note("the local cluster is already running");
                return Ok(());
            };
            progress.note(&format!(
                "replacing the running local cluster and deleting its workloads, because {obstacle}"
            ));
        }
        stop(&self.folder(), progress)?;
        needs::check_network()?;
        let mut started = Started {
            folder: self.folder(),
            spec,
            tools: tools_stamp,
            complete: false,
        };
        started.write()?;
        self.start_fresh(&programs, progress)
            .map_err(|error| anyhow!("{error:#}\n{}", self.advice()))?;
        started.complete = true;
        started.write()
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

    /// Returns true if a local cluster is running and enforces `NetworkPolicies`.
    pub fn has_firewall() -> bool {
        Started::read().is_some_and(|started| started.spec.has_firewall)
    }

    /// Returns the names of the started nodes.
    ///
    /// # Errors
    /// Fails if the cluster is not running or belongs to another checkout.
    pub fn node_names(&self) -> Result<Vec<String>> {
        Ok(node_networks(self.started()?.spec.nodes)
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

    /// Returns the reason why the running cluster cannot serve as the cluster of `spec`.
    fn obstacle_to_reuse(&self, running: &Started, spec: Spec, tools: &str) -> Option<String> {
        let obstacle: &str = if running.folder != self.folder() {
            &format!("it belongs to the checkout of {}", running.folder.display())
        } else if running.spec != spec {
            "it has other nodes, another Kubernetes version or another firewall setting"
        } else if running.tools != tools {
            "its Kubernetes programs are outdated"
        } else if !running.complete || !self.status().is_healthy() {
            "it is not healthy"
        } else {
            return None;
        };
        Some(obstacle.to_owned())
    }

    fn nodes<'a>(&'a self, programs: &'a Programs) -> Vec<Node<'a>> {
        node_networks(programs.spec.nodes)
            .map(|network| Node {
                network,
                paths: &self.paths,
                programs,
            })
            .collect()
    }

    fn control_plane<'a>(&'a self, programs: &'a Programs, pki: &'a Pki) -> ControlPlane<'a> {
        ControlPlane {
            paths: &self.paths,
            programs,
            pki,
        }
    }

    fn start_fresh(&self, programs: &Programs, progress: Progress) -> Result<()> {
        let names: Vec<String> = self.nodes(programs).iter().map(Node::name).collect();
        let pki = Pki::create(&self.paths, &names)?;
        pki.kubeconfig("admin", "127.0.0.1", &self.kubeconfig())?;
        control_plane::clear_etcd(&self.paths)?;
        self.start(programs, &pki, progress)
    }

    fn start(&self, programs: &Programs, pki: &Pki, progress: Progress) -> Result<()> {
        let nodes = self.nodes(programs);
        progress.step("create the network", || {
            nodes.iter().try_for_each(|node| node.network.create())
        })?;
        let control_plane = self.control_plane(programs, pki);
        control_plane.start()?;
        progress.step("start containerd", || {
            nodes.iter().try_for_each(start_containers)
        })?;
        self.load(&images::system(&programs.tools)?, progress)?;
        let kubectl = Kubectl::new(&self.paths);
        progress.step("wait for the API server", || await_api_server(&kubectl))?;
        control_plane.start_controllers()?;
        nodes.iter().try_for_each(|node| node.join(pki))?;
        dns::apply(&kubectl, &self.paths)?;
        for node in &nodes {
            progress.step(&format!("wait for {}", node.name()), || {
                await_node(&kubectl, &node.name())
            })?;
            node.start_firewall(pki)?;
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
    if started.is_some_and(|started| started.spec.has_firewall) {
        firewall::remove_rules();
    }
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
    shims::kill(Path::new(RUN));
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
