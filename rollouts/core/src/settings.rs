//! The settings of the rollout controller.

use jiff::SignedDuration;

use crate::window::Window;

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
    /// Maximum number of restarts in progress. With `None`, it follows from the size of the cluster.
    pub max_concurrent_restarts: Option<u8>,
    /// Time for which a workload must stay healthy after its pods are replaced.
    pub soak_time: SignedDuration,
    /// Time after which a restart fails if Kubernetes has created no further pod.
    pub progress_deadline: SignedDuration,
}
