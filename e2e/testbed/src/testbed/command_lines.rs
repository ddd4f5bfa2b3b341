//! The command line of each node. mTLS is enabled, and the other settings match the Helm chart.

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result, bail};
use trilby_test_process::CommandLine;

use super::Testbed;
use crate::{
    databases::URL_FILE,
    names::{APP_ID, APP_NAMESPACE, CONTROL_PLANE_NAMESPACE, TRUST_DOMAIN, dns_name, id},
    node::{Node, port},
};

/// The prefix that etcd keys add to the names of the sidecars' jobs.
pub const JOB_PREFIX: &str = "app||shop||checkout||";

/// Writes the files that the command lines refer to.
pub(crate) fn write_configuration(testbed: &Testbed) -> Result<()> {
    let work = &testbed.work;
    fs::write(work.join("sentry.yaml"), "")?;
    fs::create_dir(work.join("resources"))?;
    Ok(fs::write(
        work.join("resources/store.yaml"),
        &testbed.setup.state_store,
    )?)
}

/// Creates the node's volume, and returns the command that runs the node in its network namespace.
pub(crate) fn command(node: Node, testbed: &Testbed) -> Result<Command> {
    fs::create_dir_all(testbed.volume(node))?;
    let (program, arguments) = match node {
        Node::Sentry => ("./sentry", sentry(testbed)),
        Node::Scheduler(_) => ("./scheduler", scheduler(node, testbed)),
        Node::Placement(_) => ("./placement", placement(node, testbed)),
        Node::Sidecar(_) => ("./daprd", sidecar(node, testbed)),
        Node::Database(_) => bail!("{node} is started when the testbed is created"),
    };
    let mut command = Command::new("ip");
    command.args(["netns", "exec", &node.to_string(), program]);
    command.args(arguments).current_dir(&testbed.work);
    command.env("NAMESPACE", CONTROL_PLANE_NAMESPACE);
    command.env("DAPR_HOST_IP", node.ip().to_string());
    if let Node::Sidecar(_) = node {
        let anchors = fs::read_to_string(testbed.trust_anchors());
        let anchors = anchors.context("failed to read the trust anchors")?;
        command.env("NAMESPACE", APP_NAMESPACE);
        command.env("DAPR_TRUST_ANCHORS", anchors);
    }
    Ok(command)
}

/// Returns sentry's flags for standalone mode. In this mode, sentry issues a certificate for any
/// identity that a client requests.
fn sentry(testbed: &Testbed) -> CommandLine {
    CommandLine::sentry(&testbed.volume(Node::Sentry), Path::new("sentry.yaml"))
        .trust_domain(TRUST_DOMAIN)
}

fn scheduler(node: Node, testbed: &Testbed) -> CommandLine {
    let line = mtls(testbed).id(&id(node));
    let mut line = match testbed.postgres_ca_file() {
        Some(ca_file) => line.postgres(Path::new(URL_FILE), ca_file),
        None => line.with(etcd(node, testbed)),
    };
    if testbed.setup.has_admin_sockets {
        line = line.admin_socket(&testbed.admin_socket(node));
    }
    line.with(&testbed.setup.scheduler_flags)
}

/// Returns the flags of a scheduler that runs an etcd member.
fn etcd(node: Node, testbed: &Testbed) -> CommandLine {
    let peer = |&peer: &Node| (id(peer), format!("https://{}:2380", dns_name(peer)));
    CommandLine::default()
        .etcd_peers(testbed.schedulers().iter().map(peer))
        .etcd_data(&testbed.volume(node))
        .identity_directory(Path::new(&format!("{node}-tls")))
        // The test watches the stored counters.
        .flag("etcd-client-listen-address", "0.0.0.0")
}

fn placement(node: Node, testbed: &Testbed) -> CommandLine {
    let peers = testbed.setup.placements.iter();
    CommandLine::placement(&id(node), peers.map(|&peer| (id(peer), peer.address(8201))))
        .with(mtls(testbed))
        .with(&testbed.setup.placement_flags)
}

/// Returns the flags that the scheduler and placement share.
fn mtls(testbed: &Testbed) -> CommandLine {
    CommandLine::default()
        .mtls(
            &Node::Sentry.address(port::SENTRY),
            &testbed.trust_anchors(),
        )
        .trust_domain(TRUST_DOMAIN)
}

fn sidecar(node: Node, testbed: &Testbed) -> CommandLine {
    let line = CommandLine::daprd(APP_ID)
        .flag("app-channel-address", node.gateway())
        .app_port(node.app_port())
        .flag("dapr-listen-addresses", "0.0.0.0")
        // A restarted sidecar keeps its address, as a restarted container does.
        .flag("dapr-internal-grpc-port", 50002)
        .resources(Path::new("resources"))
        .flag("enable-metrics", false)
        .sidecar_mtls(&Node::Sentry.address(port::SENTRY))
        .flag("control-plane-namespace", CONTROL_PLANE_NAMESPACE)
        .flag("control-plane-trust-domain", TRUST_DOMAIN)
        .scheduler_addresses(&addresses(testbed.schedulers(), port::SCHEDULER));
    match &*testbed.setup.placements {
        [] => line,
        placements => line.placement_addresses(&addresses(placements, port::PLACEMENT)),
    }
}

fn addresses(nodes: &[Node], port: u16) -> Vec<String> {
    nodes.iter().map(|node| node.address(port)).collect()
}
