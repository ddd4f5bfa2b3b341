//! Reads the state of the placement replicas.

use anyhow::{Context, Result};

use crate::{node::Node, testbed::Testbed};

/// Returns the leader among three replicas.
pub async fn leader(testbed: &Testbed) -> Result<Node> {
    let mut leader = None;
    for replica in Node::PLACEMENTS {
        let leads = testbed
            .gauge(replica, "dapr_placement_leader_status")
            .await?
            == 1;
        leader = leader.or(leads.then_some(replica));
    }
    leader.context("placement has no leader")
}

/// Returns the number of sidecars that are connected to a replica.
pub async fn sidecars(testbed: &Testbed, replica: Node) -> Result<usize> {
    testbed
        .gauge(replica, "dapr_placement_runtimes_total")
        .await
}
