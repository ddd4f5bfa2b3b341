//! What a process is told: Go-style flags, Go durations, Kubernetes quantities, YAML, the spellings
//! of "true", and which names Kubernetes objects can have.
//!
//! Nothing here reads a file, the environment or the clock; callers pass text in.

pub mod args;
mod cluster_domain;
pub mod duration;
pub mod listen;
pub mod name;
pub mod quantity;
pub mod truthy;
pub mod yaml;

pub use cluster_domain::cluster_domain;
pub use duration::GoDuration;
pub use quantity::Quantity;
pub use truthy::truthy;
