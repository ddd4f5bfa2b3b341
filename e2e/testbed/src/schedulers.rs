//! Reads the state of the scheduler replicas and of their etcd members.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tonic::transport::Channel;
use trilby_proto::etcd::{StatusRequest, maintenance_client::MaintenanceClient};

use crate::{
    node::{Node, port},
    testbed::Testbed,
};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the scheduler that holds the lease in PostgreSQL. Fails unless exactly one replica
/// reports that it does.
pub async fn leader(testbed: &Testbed) -> Result<Node> {
    let mut leaders = Vec::new();
    for &replica in testbed.schedulers() {
        if testbed.gauge(replica, "trilby_scheduler_leader").await? == 1 {
            leaders.push(replica);
        }
    }
    ensure!(leaders.len() < 2, "several schedulers lead: {leaders:?}");
    leaders.pop().context("the scheduler has no leader")
}

/// Returns true if the etcd of the node `scheduler` is the Raft leader.
pub async fn is_etcd_leader(scheduler: Node) -> Result<bool> {
    let mut client = MaintenanceClient::new(connect_to_etcd(scheduler).await?);
    let status = client.status(StatusRequest {}).await?.into_inner();
    let member = status.header.map(|header| header.member_id);
    Ok(member == Some(status.leader))
}

/// Connects to the etcd of the node `scheduler`.
pub async fn connect_to_etcd(scheduler: Node) -> Result<Channel> {
    let endpoint = trilby_net::http2::endpoint(scheduler.url(port::ETCD, ""))?;
    let endpoint = endpoint.connect_timeout(TIMEOUT).timeout(TIMEOUT);
    Ok(endpoint.connect().await?)
}
