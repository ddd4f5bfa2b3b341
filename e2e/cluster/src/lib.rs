//! Runs a real Kubernetes cluster on this host, with an API server, kubelets and pods, but without
//! a container engine.
//!
//! The components come from official releases, conda-forge, pinned Go modules or Debian packages.
//! They run as plain processes that outlive the command that started them. They are stopped by
//! their recorded PIDs, never by name.

mod cgroups;
mod cluster;
mod containers;
mod control_plane;
mod daemons;
mod dns;
mod elf;
mod firewall;
pub mod images;
mod kubectl;
mod lock;
mod needs;
mod network;
mod node;
mod paths;
mod pki;
mod programs;
mod shims;
mod spec;
mod sweep;

pub use cluster::{Cluster, Status};
pub use lock::Lock;
pub use network::{MAX_NODES, REGISTRY};
pub use spec::Spec;
