//! Discovers the app's endpoints, from a Service or from a hostname.

mod fixed;
mod kubernetes;

pub use fixed::{Host, HostError, follow as follow_host};
pub use kubernetes::service_endpoints;
