//! Discovers the app's endpoints, from a Service or from a hostname.

mod fixed;
mod kubernetes;

pub use fixed::{Host, HostError, host_endpoints};
pub use kubernetes::service_endpoints;
