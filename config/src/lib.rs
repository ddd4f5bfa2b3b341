//! Parsers for configuration values: Go-style flags, Go durations, Kubernetes quantities, YAML,
//! boolean strings and Kubernetes object names.
//!
//! The parsers do not read files, environment variables or the clock. Callers pass in the text.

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
