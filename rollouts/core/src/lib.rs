//! Decides which workloads restart with a new sidecar, and when they roll back. This crate does no
//! I/O.
//!
//! [`Planner::decide`] runs one *round*. Each step of a round returns a value for the next steps:
//!
//! | Step | Module | Result |
//! |---|---|---|
//! | Read the state from the status | `attempt` | The current attempt to roll out the image |
//! | Advance each restart, and apply the health gates | `supervision`, `restart`, `gates` | The attempt, patches and Events |
//! | Tolerate each failure, or halt | `tolerance` | The attempt |
//! | Classify all workloads | `survey`, `census` | The workloads that are updated, held or due |
//! | Check the control plane | `obstacle` | The reason why no restart may begin |
//! | Choose the workloads that start next | `slots` | New restarts |
//! | Choose the images that pods get | `images` | The data of the `ConfigMap` |
//! | Describe the result | `status` | The new status |
//!
//! The status of the `SidecarRollout` holds the state between rounds. The shell stores the status
//! before it acts on a [`Decision`], so a new process can continue after any round.

mod attempt;
mod census;
mod cluster;
mod decision;
mod gates;
mod hold;
mod images;
mod json;
mod obstacle;
mod outcome;
mod plan;
mod planner;
mod printable;
mod replacement;
mod restart;
mod round;
mod sample;
mod settings;
mod share;
mod slots;
mod status;
mod supervision;
mod survey;
#[cfg(test)]
mod tests;
mod tolerance;
mod window;

pub use cluster::{Cluster, Item, Source};
pub use decision::{Action, Decision, Feedback, Notice, Rejection};
pub use plan::Plan;
pub use planner::Planner;
pub use sample::{SampleRequest, read_sample, sample_requests};
pub use settings::Settings;
pub use window::{InvalidWindow, Window};
