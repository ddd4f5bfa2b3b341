//! Command-line flags of the rollout controller.

use std::path::PathBuf;

use clap::{Parser, value_parser};
use jiff::SignedDuration;
use trilby_config::GoDuration;
use trilby_rollouts_core::{Settings, Window};

/// Move workloads to a new sidecar image, with a canary and automatic rollback
#[derive(Parser, Clone, Debug)]
#[command(name = "rollouts", version)]
pub struct Flags {
    /// Sidecar image to roll out [default: restart workloads only for expiring trust anchors]
    #[arg(long)]
    pub image: Option<String>,
    /// Sidecar image that workloads ran before rollouts were enabled. Used only at the first start
    #[arg(long, requires = "image")]
    pub previous_image: Option<String>,
    /// Maintenance window of namespaces that set none, such as "Sat,Sun 22:00-03:00 Europe/Berlin"
    #[arg(long, default_value = "always")]
    pub default_window: Window,
    /// Maximum number of workloads that restart at the same time [default: 2% of all workloads, but
    /// at least 10 and at most 100]
    #[arg(long, value_parser = value_parser!(u8).range(1..=100))]
    pub max_concurrent_restarts: Option<u8>,
    /// Time for which a workload must stay healthy after its pods are replaced
    #[arg(long, default_value = "1m")]
    pub soak_time: GoDuration,
    /// Time after which a restart fails if Kubernetes has created no further pod
    #[arg(long, default_value = "5m")]
    pub progress_deadline: GoDuration,
    /// Namespace of the control plane
    #[arg(long, env, default_value = "dapr-system")]
    pub namespace: String,
    /// Revision of the control plane. Only namespaces with this trilby.dev/revision label are served
    #[arg(long)]
    pub revision: Option<String>,
    /// Disable leader election and start immediately
    #[arg(long)]
    pub disable_leader_election: bool,
    /// Path of the kubeconfig file
    #[arg(long)]
    pub kubeconfig: Option<PathBuf>,
    /// Logging, health check and metrics flags
    #[command(flatten)]
    pub process: trilby_runtime::Flags,
}

impl Flags {
    pub(crate) fn settings(self) -> Settings {
        let signed = |duration: GoDuration| {
            SignedDuration::try_from(duration.as_std().unwrap_or_default()).unwrap_or_default()
        };
        Settings {
            namespace: self.namespace,
            control_plane_revision: self.revision,
            image: self.image,
            previous_image: self.previous_image,
            default_window: self.default_window,
            max_concurrent_restarts: self.max_concurrent_restarts,
            soak_time: signed(self.soak_time),
            progress_deadline: signed(self.progress_deadline),
        }
    }
}
