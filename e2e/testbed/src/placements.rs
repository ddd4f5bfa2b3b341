//! Reads the state of the placement replicas.

use anyhow::{Context, Result};

use crate::{
    node::{Node, port},
    testbed::Testbed,
};

/// Returns the leader among three replicas.
pub async fn leader(testbed: &Testbed) -> Result<Node> {
    let mut leader = None;
    for replica in Node::PLACEMENTS {
        let leads = gauge(testbed, replica, "dapr_placement_leader_status").await? == 1;
        leader = leader.or(leads.then_some(replica));
    }
    leader.context("placement has no leader")
}

/// Returns the number of sidecars that are connected to a replica.
pub async fn sidecars(testbed: &Testbed, replica: Node) -> Result<usize> {
    gauge(testbed, replica, "dapr_placement_runtimes_total").await
}

/// Scrapes the integer gauge `name` from a node. Returns the value of the first series, or 0 if the
/// gauge has no series.
async fn gauge(testbed: &Testbed, node: Node, name: &str) -> Result<usize> {
    let url = node.url(port::METRICS, "/metrics");
    let metrics = testbed.http.get(&url).await?;
    let series = metrics.lines().find(|line| line.starts_with(name));
    let value = series.and_then(|series| series.rsplit(' ').next());
    let value = value.unwrap_or("0").parse();
    value.with_context(|| format!("failed to parse {name} of {node}"))
}
