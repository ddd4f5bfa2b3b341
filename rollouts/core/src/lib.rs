//! Decides which workloads restart with a new sidecar, and when they roll back. This crate does no
//! I/O.
//!
//! ```text
//! Cluster ── survey ──> standing of each workload ── next wave ──> Restart ── health gates
//!                                                                     │
//!    Pending ─> Starting ─> Updating ─> Verifying ─> done             v
//!                              └───────────┴─> Restoring ─> RollingBack ─> halted
//! ```
//!
//! The status of the `SidecarRollout` is the state of this machine. The shell stores the status
//! before it acts on a [`Decision`], so a new process can continue at any step.

mod cluster;
mod decision;
mod gates;
mod hold;
mod plan;
mod planner;
mod restart;
mod round;
mod sample;
mod status;
mod summary;
mod survey;
#[cfg(test)]
mod tests;
mod wave;
mod window;

use jiff::SignedDuration;

pub use cluster::{Cluster, Item, Source};
pub use decision::{Action, Decision, Feedback, Notice, Rejection};
pub use plan::Plan;
pub use planner::Planner;
pub use sample::{SampleRequest, read_sample};
pub use window::{InvalidWindow, Window};

/// Settings of the rollout controller.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Namespace of the control plane.
    pub namespace: String,
    /// Revision of the control plane, if it has one. It selects the namespaces to serve.
    pub control_plane_revision: Option<String>,
    /// The image to roll out. With `None`, workloads restart only for their trust anchors.
    pub image: Option<String>,
    /// The image that workloads ran before rollouts were enabled.
    pub previous_image: Option<String>,
    /// Maintenance window of namespaces that set none.
    pub default_window: Window,
    /// Maximum number of workloads in a wave.
    pub max_wave_size: u8,
    /// Time for which a workload must stay healthy after its pods are replaced.
    pub soak_time: SignedDuration,
    /// Time after which a restart fails if Kubernetes has created no further pod.
    pub progress_deadline: SignedDuration,
}

/// Truncates text that a tenant controls, and makes it safe to print on one line.
fn printable(text: &str) -> String {
    const MAX_CHARS: usize = 200;
    trilby_model::printable(text.trim(), MAX_CHARS)
}
