//! The whole product at work on a real cluster: install it, drive it, prove each step.
//!
//! `cargo xtask demo` shows the [`steps`] to a person, and the cluster tests assert them.

mod api_proxy;
mod apps;
pub mod disks;
pub mod edits;
mod install;
mod kube;
pub mod load;
pub mod modes;
mod reigns;
pub mod soak;
pub mod steps;

pub use apps::Apps;
pub use install::{Images, Install, SERVICES};
pub use kube::{CONTROL_PLANE, Kube};
pub use reigns::Reigns;
