//! etcd: a client of it, the one that each replica starts for itself, and what stands in for it.

mod arguments;
mod client;
mod credentials;
pub(crate) mod data_dir;
mod defragment;
mod external;
mod in_process;
mod launcher;
mod lease;
mod members;
mod metrics;
pub(crate) mod request;
mod server;
pub(crate) mod socket;

pub(crate) use arguments::{ClusterError, Peer, peers};
pub(crate) use client::{Client, Page};
pub(crate) use credentials::Credentials;
pub(crate) use defragment::defragment;
pub(crate) use external::external;
pub(crate) use in_process::InProcess;
pub use launcher::launch;
pub(crate) use lease::Lease;
pub(crate) use members::{Members, has_started, is_at, label, report_failure};
pub(crate) use metrics::metrics;
pub(crate) use server::Server;
