//! The targets and the default duration of each kind of fault.

use std::time::Duration;

use jiff::SignedDuration;
use trilby_testbed::{Link, Node, workload::repeating_job};

use super::{database::DatabaseFault, fault::Fault};
use crate::catalog::Kind;

/// Default duration of a scheduler fault. A scheduler kills an unresponsive etcd after 60 s, and
/// the fault lasts longer than that.
const SCHEDULER_FAULT_DURATION: Duration = Duration::from_secs(70);
/// Default duration of all other faults, which outlast a sidecar's lease of 30 s.
const OTHER_FAULT_DURATION: Duration = Duration::from_secs(40);
const POWER_FAILURE_DURATION: Duration = Duration::from_secs(5);
const AHEAD: SignedDuration = SignedDuration::from_hours(250 * 24);
const BEHIND: SignedDuration = SignedDuration::from_hours(-2);
const SLOW_LINK: Link = Link {
    delay: Duration::from_millis(70),
    loss: 0.0,
};
const LOSSY_LINK: Link = Link {
    delay: Duration::from_millis(200),
    loss: 0.05,
};

/// The nodes that a fault can affect. The first node in each list is the target.
#[derive(Debug)]
pub(super) struct Roles {
    pub(super) schedulers: [Node; 3],
    pub(super) placements: [Node; 3],
    /// The PostgreSQL primary and its standby.
    pub(super) databases: [Node; 2],
    pub(super) sidecar: Node,
}

impl Kind {
    pub(super) fn fault(self, roles: &Roles) -> Fault {
        let [scheduler, peers @ ..] = roles.schedulers;
        let [leader, follower, _] = roles.placements;
        let [primary, standby] = roles.databases;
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
            Self::SlowDisk => Fault::SlowDisks(roles.schedulers.into(), Duration::from_secs(1)),
            Self::HungDisk => Fault::SlowDisks(vec![scheduler], Duration::from_mins(30)),
            Self::PowerFailure => Fault::PowerFailure,
            Self::ClockAhead => Fault::ClockStep(scheduler, AHEAD),
            Self::ClockBehind => Fault::ClockStep(scheduler, BEHIND),
            Self::LossyEtcdLink => Fault::SlowLinks(roles.schedulers, LOSSY_LINK),
            Self::CutSidecarScheduler => Fault::Cut(sidecar, vec![scheduler]),
            Self::CutSchedulerDatabase => Fault::Cut(scheduler, roles.databases.into()),
            Self::KillDatabase => Fault::Database(primary, DatabaseFault::Kill),
            Self::FreezeDatabase => Fault::Database(primary, DatabaseFault::Freeze),
            Self::IsolateDatabase => Fault::Isolate(primary),
            Self::FillDatabaseDisk => Fault::Database(primary, DatabaseFault::FillDisk),
            Self::KillStandby => Fault::Database(standby, DatabaseFault::Kill),
            Self::PromoteStandby => Fault::Database(primary, DatabaseFault::Failover),
            Self::SplitDatabase => Fault::Database(primary, DatabaseFault::SplitBrain),
            Self::LongTransaction => Fault::LongTransaction(primary),
            Self::LockedRow => Fault::LockedRow(repeating_job(0)),
            Self::KillPlacement => Fault::Kill(leader),
            Self::FreezePlacement => Fault::Freeze(leader),
            Self::IsolatePlacement => Fault::Isolate(leader),
            Self::CutPlacementLink => Fault::Cut(leader, vec![follower]),
            Self::SlowPlacementLink => Fault::SlowLinks(roles.placements, SLOW_LINK),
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
            | Self::HungDisk
            | Self::CutSidecarScheduler => SCHEDULER_FAULT_DURATION,
            Self::PowerFailure => POWER_FAILURE_DURATION,
            _ => OTHER_FAULT_DURATION,
        }
    }
}
