//! Installs the external programs that tests need, and runs a real API server without a cluster.
//!
//! The programs come from official releases, conda-forge, Debian packages or the Go modules in this
//! crate's `pins` directory. They are installed in the checkout's `.cache` directory. The host
//! provides the language [`runtimes`].

mod api_server;
pub mod browser;
mod certificates;
mod checkout;
mod module;
pub mod prometheus;
pub mod python;
pub mod runtimes;
pub mod services;
mod toolchain;
mod tools;

pub use api_server::ApiServer;
pub use certificates::Certificates;
pub use checkout::Checkout;
pub use module::{DaprModule, DaprRelease, module_source};
pub use toolchain::go_command;
pub use tools::{
    Group, KubernetesRelease, Tools, from_conda_forge, with_dependencies_from_conda_forge,
};
pub use trilby_packaging::debian;
pub use trilby_packaging::progress::{Count, Progress};
