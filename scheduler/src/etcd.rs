//! The etcd client, the etcd process that each replica runs, and the in-process store that can
//! replace etcd.

mod arguments;
mod capacity;
mod client;
mod crash_loop;
mod credentials;
pub(crate) mod data_dir;
mod database;
mod defragment;
mod external;
pub(crate) mod fence;
mod in_process;
mod last_quorum;
mod launcher;
mod lease;
mod log;
mod maintenance;
mod members;
mod metrics;
mod pages;
mod program;
mod rebuild;
pub(crate) mod request;
mod server;
pub(crate) mod socket;
mod volume;
mod watch;

pub(crate) use arguments::{ClusterError, Peer, peers};
pub(crate) use capacity::{Capacity, check_in_process_restore};
pub(crate) use client::Client;
pub(crate) use credentials::Credentials;
pub(crate) use external::external;
pub(crate) use in_process::{InProcess, with_store};
pub use launcher::launch;
pub(crate) use lease::Lease;
pub(crate) use maintenance::Maintenance;
pub(crate) use members::{Members, has_started, is_at, label, report_failure};
pub(crate) use metrics::metrics;
pub(crate) use pages::{Page, Pages};
pub(crate) use program::half_of_cores;
pub(crate) use rebuild::Rebuilds;
pub(crate) use server::Server;
pub(crate) use volume::Volume;
pub(crate) use watch::Watch;

/// Runs a test with a client for an empty in-process store.
#[cfg(test)]
pub(crate) async fn with_test_store(test: impl AsyncFnOnce(Client)) {
    let directory = tempfile::tempdir().unwrap();
    let tested = with_store(directory.path(), |client| test(client));
    tested.await.unwrap();
}
