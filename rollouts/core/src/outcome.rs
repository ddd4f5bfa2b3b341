//! The results of a restart that users are notified of.

use trilby_crds::sidecar_rollout::{Cause, Step, WorkloadNote, WorkloadRef};
use trilby_diagnostics::Reason;
use trilby_model::rollout::REVISION;

/// Kind of an exclusion that applies to all workloads of a namespace.
pub(crate) const NAMESPACE: &str = "Namespace";

/// A result of a restart. Each outcome is published as an Event.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Outcome {
    /// The pod template has the new annotation.
    Started { cause: Cause, has_baseline: bool },
    /// The workload has passed the health gates.
    Verified,
    /// The new pods of a restart without health gates are ready.
    Replaced { cause: Cause },
    /// The workload has failed a health gate.
    Failed(Failure),
    /// The new pods cannot run for a reason that is unrelated to their sidecar.
    Blocked { problem: String },
    /// The API server did not accept the new annotation.
    Rejected { error: String },
    /// Another client has reverted the annotation.
    Reverted,
    /// The new pods of a restart without health gates did not become ready.
    Stalled,
    /// All pods use the previous template again.
    RolledBack,
    /// The API server did not accept the previous annotation.
    RollbackRejected { error: String },
    /// The pods of the previous template did not become ready.
    RollbackStalled,
}

/// A failed health gate.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Failure {
    pub(crate) reason: Reason,
    pub(crate) message: String,
}

impl Outcome {
    /// Returns the step at which the restart continues, or `None` if the restart is over.
    pub(crate) const fn next_step(&self) -> Option<Step> {
        match self {
            Self::Started { .. } => Some(Step::Updating),
            Self::Failed(_) | Self::Blocked { .. } => Some(Step::Restoring),
            Self::Verified
            | Self::Replaced { .. }
            | Self::Rejected { .. }
            | Self::Reverted
            | Self::Stalled
            | Self::RolledBack
            | Self::RollbackRejected { .. }
            | Self::RollbackStalled => None,
        }
    }

    /// Returns true if the restart did not work for a reason that is the workload's own. The
    /// workload is then excluded, but it does not count toward a halt.
    pub(crate) const fn is_setback(&self) -> bool {
        matches!(
            self,
            Self::Blocked { .. } | Self::Rejected { .. } | Self::Reverted
        )
    }

    pub(crate) const fn reason(&self) -> Reason {
        match self {
            Self::Started { cause, .. } | Self::Replaced { cause } => match cause {
                Cause::Image => Reason::SidecarUpgradeStarted,
                Cause::Abort => Reason::SidecarUpgradeAborted,
                Cause::TrustAnchors => Reason::RestartedForTrustAnchors,
            },
            Self::Verified => Reason::SidecarUpgraded,
            Self::Failed(_) => Reason::SidecarUpgradeFailed,
            Self::Blocked { .. } => Reason::WorkloadFailed,
            Self::Rejected { .. } => Reason::RestartRejected,
            Self::Reverted => Reason::AnnotationReverted,
            Self::Stalled => Reason::RestartStalled,
            Self::RolledBack => Reason::SidecarRolledBack,
            Self::RollbackRejected { .. } | Self::RollbackStalled => Reason::RollbackFailed,
        }
    }

    pub(crate) fn message(&self) -> String {
        match self {
            Self::Started {
                cause,
                has_baseline,
            } => start_message(*cause, *has_baseline).into(),
            Self::Verified => "the new sidecars passed all health gates".into(),
            Self::Replaced { .. } => "the new pods are ready".into(),
            Self::Failed(failure) => {
                format!("returns to its previous image, because {}", failure.message)
            }
            Self::Blocked { problem } => format!("rolled back, because {problem}"),
            Self::Rejected { error } => format!("the API server rejected the restart: {error}"),
            Self::Reverted => format!(
                "another client reverted {REVISION}; if it is a GitOps tool, make it ignore that \
                 annotation"
            ),
            Self::Stalled => "the new pods did not become ready in time".into(),
            Self::RolledBack => "all pods run the previous template again".into(),
            Self::RollbackRejected { error } => {
                format!("the API server rejected the rollback: {error}")
            }
            Self::RollbackStalled => {
                "the pods of the previous template did not become ready in time".into()
            }
        }
    }
}

const fn start_message(cause: Cause, has_baseline: bool) -> &'static str {
    match cause {
        Cause::Image if has_baseline => "restarting with the new sidecar image",
        Cause::Image => {
            "restarting with the new sidecar image; only readiness and crashes are checked, \
             because the app has API keys or port 3501 of its pods is unreachable"
        }
        Cause::Abort => "restarting with the previous sidecar image",
        Cause::TrustAnchors => {
            "restarting because the root certificates of the sidecars expire soon"
        }
    }
}

pub(crate) fn has_reason(note: &WorkloadNote, reason: Reason) -> bool {
    note.reason == reason.name()
}

/// Returns true if an exclusion is due to the health gates, and thus concerns only the new image.
pub(crate) fn is_gate_failure(exclusion: &WorkloadNote) -> bool {
    has_reason(exclusion, Reason::SidecarUpgradeFailed)
}

/// Returns the entry with which the status reports a problem of a workload.
pub(crate) fn note(workload: &WorkloadRef, reason: Reason, message: &str) -> WorkloadNote {
    WorkloadNote {
        workload: workload.clone(),
        reason: reason.name().to_owned(),
        message: message.to_owned(),
    }
}

/// Returns true if an exclusion applies to all workloads of its namespace.
pub(crate) fn is_of_namespace(exclusion: &WorkloadNote) -> bool {
    exclusion.workload.kind == NAMESPACE
}
