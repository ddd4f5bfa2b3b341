//! The etcd member that each replica runs: its process, data directory and maintenance. A single
//! replica can run the file store in its own process instead.

pub(super) mod arguments;
mod capacity;
pub(super) mod crash_loop;
pub(super) mod data_dir;
mod database;
mod defragment;
mod in_process;
pub(super) mod last_quorum;
mod launcher;
pub(super) mod log;
mod maintenance;
mod metrics;
pub(super) mod origin;
pub(super) mod peer_certificate;
pub(super) mod program;
pub(super) mod rebuild;
mod volume;

pub use self::launcher::launch;
pub(super) use self::{
    arguments::{ClusterError, Peer, peers},
    capacity::{Capacity, check_in_process_restore},
    in_process::{InProcess, with_store},
    maintenance::Maintenance,
    metrics::metrics,
    rebuild::Rebuilds,
    volume::Volume,
};

/// Runs a test with a client for an empty in-process store.
#[cfg(test)]
pub(super) async fn with_test_store(test: impl AsyncFnOnce(super::client::Client)) {
    let directory = tempfile::tempdir().unwrap();
    let tested = with_store(directory.path(), |client| test(client));
    tested.await.unwrap();
}
