//! Deployment modes: daprd runs as a sidecar or as a shared instance.

use std::{fmt, str::FromStr};

use crate::quoted;

/// Annotation that selects the [`Mode`]. It can be set on a pod, on a namespace, or in the cluster
/// defaults.
pub const MODE: &str = "trilby.dev/mode";

/// Determines where daprd runs for the pods of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Mode {
    /// Each pod has its own daprd sidecar.
    Sidecar,
    /// All pods of the app share the replicas of one daprd Deployment.
    SharedDeployment,
    /// Each node runs one daprd, which serves the app's pods on that node.
    SharedDaemonSet,
}

/// Error for an unknown mode value. The message is shown to the user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{MODE}: {} is not a valid mode; use \"sidecar\", \"shared-deployment\" or \
     \"shared-daemonset\"",
    quoted(.0)
)]
pub struct ModeError(pub String);

// === impl Mode ===

impl Mode {
    /// All modes.
    pub const ALL: [Self; 3] = [Self::Sidecar, Self::SharedDeployment, Self::SharedDaemonSet];

    /// Returns the annotation value for this mode.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Sidecar => "sidecar",
            Self::SharedDeployment => "shared-deployment",
            Self::SharedDaemonSet => "shared-daemonset",
        }
    }

    /// Returns true if daprd runs in a shared instance instead of in the app's pods.
    pub const fn is_shared(self) -> bool {
        !matches!(self, Self::Sidecar)
    }
}

impl FromStr for Mode {
    type Err = ModeError;

    fn from_str(text: &str) -> Result<Self, ModeError> {
        let known = Self::ALL.into_iter().find(|mode| mode.as_str() == text);
        known.ok_or_else(|| ModeError(text.to_owned()))
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_through_string() {
        for mode in Mode::ALL {
            assert_eq!(mode.to_string().parse(), Ok(mode));
        }
    }

    #[test]
    fn error_names_key_value_and_remedy() {
        let error = "Shared".parse::<Mode>().unwrap_err().to_string();
        assert_eq!(
            error,
            "trilby.dev/mode: \"Shared\" is not a valid mode; use \"sidecar\", \
             \"shared-deployment\" or \"shared-daemonset\""
        );
    }
}
