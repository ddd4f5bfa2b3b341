//! The faults of a node's disk and network, which can affect any kind of node.

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    path::Path,
    time::Duration,
};

use anyhow::{Result, ensure};
use tokio::time::{Instant, sleep};
use trilby_testbed::{Node, network};

/// Keeps the volume full for `duration` by refilling it every second. Refilling is necessary
/// because etcd frees its preallocated log space when it exits.
pub(super) async fn fill(volume: &Path, duration: Duration) -> Result<()> {
    let path = volume.join("ballast");
    let end = Instant::now() + duration;
    let file = File::create(&path)?;
    while Instant::now() < end {
        let mut file = file.try_clone()?;
        let write = tokio::task::spawn_blocking(move || io::copy(&mut io::repeat(0), &mut file));
        let error = write.await?.err().map(|error| error.kind());
        ensure!(
            error == Some(ErrorKind::StorageFull),
            "failed to fill the volume: {error:?}"
        );
        sleep(Duration::from_secs(1)).await;
    }
    Ok(fs::remove_file(path)?)
}

pub(super) async fn cut(node: Node, others: &[Node], duration: Duration) -> Result<()> {
    for &other in others {
        network::cut(node, other)?;
    }
    sleep(duration).await;
    others
        .iter()
        .try_for_each(|&other| network::restore(node, other))
}

/// Drops the packets between a node and all other nodes for `duration`.
pub(super) async fn isolate(node: Node, duration: Duration) -> Result<()> {
    let replicas = [Node::SCHEDULERS, Node::PLACEMENTS, Node::SIDECARS];
    let nodes = replicas.into_iter().flatten();
    let nodes = nodes.chain(Node::DATABASES).chain([Node::Sentry]);
    let others: Vec<_> = nodes.filter(|&other| other != node).collect();
    cut(node, &others, duration).await
}
