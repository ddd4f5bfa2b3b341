//! Stops and restarts parts of a running cluster.

use std::{thread::sleep, time::Duration};

use anyhow::{Context, Result};
use trilby_packaging::progress::Progress;

use super::{Cluster, await_api_server, await_node, start_containers, stop};
use crate::{
    control_plane, daemons,
    kubectl::Kubectl,
    lock::Lock,
    network::{MAX_NODES, node_networks},
    node::Node,
    pki::Pki,
    programs::Programs,
};

impl Cluster {
    /// Stops all processes and containers, then restarts them with the existing etcd data. This
    /// simulates a power failure of the whole cluster.
    ///
    /// # Errors
    /// Fails if the cluster is not running or a component does not become ready.
    pub fn restart(&self, progress: Progress) -> Result<()> {
        let _lock = Lock::start_or_stop()?;
        let started = self.started()?;
        let programs = self.programs()?;
        stop(&self.folder(), progress)?;
        started.write()?;
        self.start(&programs, &Pki::of(&self.paths), progress)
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
        let programs = self.programs()?;
        let pki = Pki::of(&self.paths);
        let control_plane = self.control_plane(&programs, &pki);
        daemons::stop(|name| control_plane::COMPONENTS[1..].contains(&name))?;
        sleep(outage);
        control_plane.start_api_server()?;
        await_api_server(&Kubectl::new(&self.paths))?;
        control_plane.start_controllers()
    }

    /// Kills the kubelet, containerd and all containers of a node. To simulate a power failure, drop
    /// the node's packets first, because the kernel closes the connections of these processes.
    ///
    /// # Errors
    /// Fails if the cluster has no such node, or a process does not exit.
    pub fn kill_node(&self, name: &str) -> Result<()> {
        self.node(&self.programs()?, name)?.kill()
    }

    /// Starts a node after [`Cluster::kill_node`], and waits until it is ready.
    ///
    /// # Errors
    /// Fails if the cluster has no such node, or the node does not become ready.
    pub fn boot_node(&self, name: &str) -> Result<()> {
        let programs = self.programs()?;
        let node = self.node(&programs, name)?;
        start_containers(&node)?;
        let pki = Pki::of(&self.paths);
        node.join(&pki)?;
        await_node(&Kubectl::new(&self.paths), name)?;
        node.start_firewall(&pki)
    }

    /// Returns the host's network interface to a node. Returns `None` for the first node, which uses
    /// the host's network, and for an unknown name.
    pub fn interface_to(node: &str) -> Option<String> {
        let mut others = node_networks(MAX_NODES).skip(1);
        Some(others.find(|other| other.name() == node)?.host_interface())
    }

    fn programs(&self) -> Result<Programs> {
        Programs::install(&self.paths, self.started()?.spec, Progress)
    }

    fn node<'a>(&'a self, programs: &'a Programs, name: &str) -> Result<Node<'a>> {
        let mut nodes = self.nodes(programs).into_iter();
        let found = nodes.find(|node| node.name() == name);
        found.with_context(|| format!("the cluster has no node {name}"))
    }
}
