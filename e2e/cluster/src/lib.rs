//! Runs a real Kubernetes cluster on this host, with an API server, kubelets and pods, but without
//! a container engine.
//!
//! The components come from official releases, conda-forge, pinned Go modules or Debian packages.
//! They run as plain processes that outlive the command that started them. They are stopped by
//! their recorded PIDs, never by name.

mod api_server;
pub mod browser;
mod cgroups;
mod cluster;
mod containers;
mod control_plane;
mod daemons;
mod dns;
mod elf;
pub mod images;
mod kubectl;
mod lock;
mod module;
mod needs;
mod network;
mod node;
mod parallel;
mod paths;
mod pki;
mod ports;
pub mod postgres;
pub mod prometheus;
pub mod python;
pub mod services;
mod shims;
mod sweep;
mod tools;
pub mod trend;
pub mod usage;
mod wait;

pub use api_server::ApiServer;
pub use cluster::{Cluster, Status};
pub use lock::Lock;
pub use module::{DaprModule, module_source};
pub use ports::free_ports;
pub use postgres::Postgres;
pub use tools::{Group, Tools, from_conda_forge};
pub use trilby_packaging::command::{output, stream_stderr};
pub use trilby_packaging::debian;
pub use trilby_packaging::progress::{Count, Progress};
pub use wait::until;
