//! Measures the workloads with the delays of a real cluster: a network between the scheduler's
//! replicas, and volumes that take time to flush.
//!
//! The benchmark runs in its own network namespace, in which only the etcd members use
//! [`PEER_ADDRESS`].

use std::{net::Ipv4Addr, path::Path, process::Command, time::Duration};

use anyhow::Result;
use trilby_test_process::output;
use trilby_testbed::{Link, SlowRoute};

use super::{
    ROUNDS, compare,
    control_plane::{ControlPlane, Hardware},
};
use crate::figures::Row;

const PEER_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);
/// The link between two replicas, in each direction.
const LINK: Link = Link {
    delay: Duration::from_millis(1),
    loss: 0.0,
};
const HARDWARE: Hardware = Hardware {
    peer_address: PEER_ADDRESS,
    sync_delay: Some(Duration::from_millis(2)),
};

/// Compares both control planes with three scheduler replicas.
pub(crate) async fn run(workspace: &Path) -> Result<Vec<Row>> {
    let logs = tempfile::tempdir()?;
    let _route = delay_peers(&logs.path().join("slow-route.log"))?;
    let control_planes = [ControlPlane::Dapr(3), ControlPlane::Trilby(3)];
    let [dapr, trilby] = compare(workspace, control_planes, HARDWARE, ROUNDS[1]).await?;
    Row::pair("figures", trilby, &dapr)
}

fn delay_peers(log: &Path) -> Result<SlowRoute> {
    for arguments in [
        &format!("address add {PEER_ADDRESS}/32 dev lo"),
        // The rule for local addresses comes first by default, and would leave no room for a detour.
        "rule add preference 100 table local",
        "rule delete preference 0",
    ] {
        output(Command::new("ip").args(arguments.split(' ')))?;
    }
    SlowRoute::start(LINK, vec![format!("iif lo to {PEER_ADDRESS}")], log)
}
