//! The catalog of faults.

use std::time::Duration;

use super::fault::Fault;
use crate::testbed::Node;

/// Longer than the 60 s after which a scheduler kills an etcd that does not respond.
const SCHEDULER_FAULT: Duration = Duration::from_secs(70);
/// Longer than the 30 s for which daprd waits for a dissemination. Shorter than placement's
/// `--unreachable-host-timeout`, after which an actor may run twice (docs/guides/high-availability.md).
const OTHER_FAULT: Duration = Duration::from_secs(40);

/// A fault of one member or one link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Kind {
    /// Kill a scheduler with its etcd, and keep it down
    KillScheduler,
    /// Freeze a scheduler while its etcd runs
    FreezeScheduler,
    /// Cut a scheduler off from all other nodes
    IsolateScheduler,
    /// Kill the etcd of a scheduler whenever it starts
    KillEtcd,
    /// Freeze the etcd of a scheduler
    FreezeEtcd,
    /// Cut a scheduler off from its peers, but not from the sidecars
    PartitionEtcd,
    /// Cut the link between two schedulers
    CutEtcdLink,
    /// Fill the disk of a scheduler
    FillDisk,
    /// Cut the link between a sidecar and a scheduler
    CutSidecarScheduler,
    /// Kill the placement leader, and keep it down
    KillPlacement,
    /// Freeze the placement leader
    FreezePlacement,
    /// Cut the placement leader off from all other nodes
    IsolatePlacement,
    /// Cut the link between the placement leader and a follower
    CutPlacementLink,
    /// Cut a sidecar off from all placement replicas, but not from other sidecars
    CutSidecarPlacement,
    /// Kill a sidecar with its app, and keep it down
    KillSidecar,
    /// Freeze a sidecar
    FreezeSidecar,
    /// Cut a sidecar off from all other nodes
    IsolateSidecar,
}

/// The nodes that a fault can hit. The first of each list is the target.
#[derive(Debug)]
pub(super) struct Roles {
    pub(super) schedulers: [Node; 3],
    pub(super) placements: [Node; 3],
    pub(super) sidecar: Node,
}

impl Kind {
    pub(super) fn fault(self, roles: &Roles) -> Fault {
        let [scheduler, peers @ ..] = roles.schedulers;
        let [leader, follower, _] = roles.placements;
        let sidecar = roles.sidecar;
        match self {
            Self::KillScheduler => Fault::Kill(scheduler),
            Self::FreezeScheduler => Fault::Freeze(scheduler),
            Self::IsolateScheduler => Fault::Isolate(scheduler),
            Self::KillEtcd => Fault::KillEtcd(scheduler),
            Self::FreezeEtcd => Fault::FreezeEtcd(scheduler),
            Self::PartitionEtcd => Fault::Cut(scheduler, peers.into()),
            Self::CutEtcdLink => Fault::Cut(scheduler, vec![peers[0]]),
            Self::FillDisk => Fault::FillDisk(scheduler),
            Self::CutSidecarScheduler => Fault::Cut(sidecar, vec![scheduler]),
            Self::KillPlacement => Fault::Kill(leader),
            Self::FreezePlacement => Fault::Freeze(leader),
            Self::IsolatePlacement => Fault::Isolate(leader),
            Self::CutPlacementLink => Fault::Cut(leader, vec![follower]),
            Self::CutSidecarPlacement => Fault::Cut(sidecar, Node::PLACEMENTS.into()),
            Self::KillSidecar => Fault::Kill(sidecar),
            Self::FreezeSidecar => Fault::Freeze(sidecar),
            Self::IsolateSidecar => Fault::Isolate(sidecar),
        }
    }

    /// Returns how long the fault lasts by default.
    pub(super) fn duration(self) -> Duration {
        match self {
            Self::KillScheduler
            | Self::FreezeScheduler
            | Self::IsolateScheduler
            | Self::KillEtcd
            | Self::FreezeEtcd
            | Self::PartitionEtcd
            | Self::CutEtcdLink
            | Self::FillDisk
            | Self::CutSidecarScheduler => SCHEDULER_FAULT,
            _ => OTHER_FAULT,
        }
    }
}
