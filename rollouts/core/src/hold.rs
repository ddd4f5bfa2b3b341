//! The reasons why an outdated workload does not restart.

use trilby_crds::sidecar_rollout::{WorkloadNote, WorkloadRef};
use trilby_diagnostics::Reason;

use crate::{
    outcome::note,
    window::{InvalidWindow, WINDOW},
};

/// The reason why an outdated workload does not restart now.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Hold {
    /// The value is the window.
    OutsideWindow(Box<str>),
    InvalidWindow(Box<InvalidWindow>),
    /// The value is the name of the `PodDisruptionBudget`.
    BudgetExhausted(Box<str>),
    /// The value is the name of the `PodDisruptionBudget`.
    BudgetTooStrict(Box<str>),
    Paused,
    Rolling,
    NotReady,
    /// An earlier restart did not work. See `status.excluded`.
    Excluded(Box<WorkloadNote>),
    OptedOut,
    Pinned,
    OnDelete,
    Recreate,
    Partitioned,
    Downtime,
    BarePod,
    Job,
    UnsupportedKind,
}

/// The effect of a [`Hold`] on the rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    /// The rollout is not complete until the workload has restarted.
    Waits,
    /// The workload restarts when it can, but the rollout completes without it. One broken app must
    /// not keep the new image from the rest of the cluster.
    Deferred,
    /// The workload is not restarted.
    Skipped,
}

impl Hold {
    pub(crate) const fn effect(&self) -> Effect {
        match self {
            Self::OutsideWindow(_) => Effect::Waits,
            Self::Paused | Self::Rolling | Self::NotReady | Self::BudgetExhausted(_) => {
                Effect::Deferred
            }
            _ => Effect::Skipped,
        }
    }

    /// Returns the note that explains the hold to users.
    pub(crate) fn note(&self, workload: &WorkloadRef) -> WorkloadNote {
        let (reason, message): (_, &str) = match self {
            Self::Excluded(exclusion) => {
                return WorkloadNote {
                    workload: workload.clone(),
                    ..(**exclusion).clone()
                };
            }
            Self::OutsideWindow(window) => (
                Reason::OutsideWindow,
                &format!("waits for the window {window}"),
            ),
            Self::InvalidWindow(error) => (Reason::InvalidWindow, &format!("{WINDOW}: {error}")),
            Self::BudgetExhausted(name) => (
                Reason::DisruptionBudgetExhausted,
                &format!("PodDisruptionBudget {name} is used up; make all of its pods ready"),
            ),
            Self::BudgetTooStrict(name) => (
                Reason::DisruptionBudgetTooStrict,
                &format!(
                    "PodDisruptionBudget {name} never allows a disruption; relax it, or restart \
                     the workload yourself"
                ),
            ),
            Self::Paused => (Reason::WorkloadPaused, "the Deployment is paused"),
            Self::Rolling => (
                Reason::WorkloadRolling,
                "another update of the workload is in progress",
            ),
            Self::NotReady => (
                Reason::WorkloadNotReady,
                "too many pods are not ready; fix them, or, if their sidecar image is at fault, \
                 return to the previous image with `helm rollback`",
            ),
            Self::OptedOut => (Reason::OptedOut, "the maintenance window is \"never\""),
            Self::Pinned => (
                Reason::ImagePinned,
                "dapr.io/sidecar-image selects the image; update or remove the annotation",
            ),
            Self::OnDelete => (
                Reason::OnDeleteStrategy,
                "the update strategy does not replace pods; delete them yourself",
            ),
            Self::Recreate => (
                Reason::RecreateStrategy,
                "the update strategy stops all pods first; restart the workload yourself",
            ),
            Self::Partitioned => (
                Reason::UpdatePartitioned,
                "the update strategy replaces only some pods; remove its partition",
            ),
            Self::Downtime => (
                Reason::RestartCausesDowntime,
                "an update would leave no ready pod; add a replica, or restart the workload yourself",
            ),
            Self::BarePod => (
                Reason::BarePod,
                "no controller would replace the pod; recreate it yourself",
            ),
            Self::Job => (
                Reason::JobNotRestarted,
                "a Job runs to completion; its next run gets the default image",
            ),
            Self::UnsupportedKind => (
                Reason::UnsupportedKind,
                "only Deployments, StatefulSets and DaemonSets are restarted",
            ),
        };
        note(workload, reason, message)
    }
}
