//! The programs that a chart installs by default.

use std::path::PathBuf;

use crate::service::{Implementation, Service};

/// The program of one control plane pod.
#[derive(Clone, Copy, Debug)]
pub(super) enum Program {
    /// A service that both control planes have.
    Common(Service),
    /// Trilby's controller for shared instances.
    SharedInstances,
}

impl Program {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Common(service) => service.name(),
            Self::SharedInstances => "shared-instances",
        }
    }

    /// Returns the paths of the binaries, relative to the workspace.
    pub(super) fn binaries(self, implementation: Implementation) -> Vec<PathBuf> {
        match self {
            Self::Common(service) => service.programs(implementation),
            Self::SharedInstances => vec![implementation.folder().join(self.name())],
        }
    }
}
