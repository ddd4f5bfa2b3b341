//! Installs Trilby on a real cluster and verifies its features end to end.
//!
//! `cargo xtask demo` runs the [`steps`] and prints their results. The cluster tests run the same
//! steps as assertions.

mod api_proxy;
mod apps;
pub mod console;
pub mod disks;
pub mod edits;
pub mod hosted;
mod install;
mod kube;
pub mod load;
mod memory;
pub mod modes;
pub mod processes;
pub mod recovery;
pub mod rollout;
pub mod shop;
pub mod steps;
mod tutorial;

pub use apps::{Apps, pod};
pub use install::{Images, Install, PreviousRelease, SERVICES};
pub use kube::{CONTROL_PLANE, Kube};
pub use tutorial::Tutorial;
