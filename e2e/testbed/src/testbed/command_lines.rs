//! The command line of each node. mTLS is enabled, and the other settings match the Helm chart.

use std::{fs, process::Command};

use anyhow::{Context, Result, bail};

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
fn sentry(testbed: &Testbed) -> Vec<String> {
    let credentials = testbed.volume(Node::Sentry);
    vec![
        "--config=sentry.yaml".into(),
        format!("--issuer-credentials={}", credentials.display()),
        format!("--trust-domain={TRUST_DOMAIN}"),
    ]
}

fn scheduler(node: Node, testbed: &Testbed) -> Vec<String> {
    let mut own = match testbed.postgres_ca_file() {
        Some(ca_file) => vec![
            format!("--postgres-url-file={URL_FILE}"),
            format!("--postgres-ca-file={}", ca_file.display()),
        ],
        None => etcd(node, testbed),
    };
    if testbed.setup.has_admin_sockets {
        let socket = testbed.admin_socket(node);
        own.push(format!("--admin-socket={}", socket.display()));
    }
    let extra = testbed.setup.scheduler_flags.clone();
    [replica(node, testbed), own, extra].concat()
}

/// Returns the flags of a scheduler that runs an etcd member.
fn etcd(node: Node, testbed: &Testbed) -> Vec<String> {
    let peers = list(testbed.schedulers(), |peer| {
        format!("{}=https://{}:2380", id(peer), dns_name(peer))
    });
    vec![
        format!("--etcd-initial-cluster={peers}"),
        format!("--etcd-data-dir={}", testbed.volume(node).display()),
        format!("--identity-directory-write={node}-tls"),
        // The test watches the stored counters.
        "--etcd-client-listen-address=0.0.0.0".into(),
    ]
}

fn placement(node: Node, testbed: &Testbed) -> Vec<String> {
    let peers = list(&testbed.setup.placements, |peer| {
        format!("{}={}", id(peer), peer.address(8201))
    });
    let own = vec![format!("--initial-cluster={peers}")];
    let extra = testbed.setup.placement_flags.clone();
    [replica(node, testbed), own, extra].concat()
}

/// Returns the flags that the scheduler and placement share.
fn replica(node: Node, testbed: &Testbed) -> Vec<String> {
    vec![
        format!("--id={}", id(node)),
        "--tls-enabled".into(),
        format!("--trust-domain={TRUST_DOMAIN}"),
        format!("--trust-anchors-file={}", testbed.trust_anchors().display()),
        format!("--sentry-address={}", Node::Sentry.address(port::SENTRY)),
    ]
}

fn sidecar(node: Node, testbed: &Testbed) -> Vec<String> {
    let schedulers = list(testbed.schedulers(), |node| node.address(port::SCHEDULER));
    let placements = list(&testbed.setup.placements, |node| {
        node.address(port::PLACEMENT)
    });
    let mut flags = vec![
        format!("--app-id={APP_ID}"),
        format!("--app-channel-address={}", node.gateway()),
        format!("--app-port={}", node.app_port()),
        "--dapr-listen-addresses=0.0.0.0".into(),
        // A restarted sidecar keeps its address, as a restarted container does.
        "--dapr-internal-grpc-port=50002".into(),
        "--resources-path=resources".into(),
        "--enable-mtls".into(),
        "--enable-metrics=false".into(),
        format!("--sentry-address={}", Node::Sentry.address(port::SENTRY)),
        format!("--control-plane-namespace={CONTROL_PLANE_NAMESPACE}"),
        format!("--control-plane-trust-domain={TRUST_DOMAIN}"),
        format!("--scheduler-host-address={schedulers}"),
    ];
    if !placements.is_empty() {
        flags.push(format!("--placement-host-address={placements}"));
    }
    flags
}

fn list(nodes: &[Node], entry: impl Fn(Node) -> String) -> String {
    let entries: Vec<_> = nodes.iter().copied().map(entry).collect();
    entries.join(",")
}
