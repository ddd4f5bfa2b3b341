//! The faults and attacks that can be selected on the command line.

/// A kind of fault that affects one process or one network link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Kind {
    /// Kill a scheduler and its etcd, and keep them down
    KillScheduler,
    /// Freeze a scheduler while its etcd keeps running
    FreezeScheduler,
    /// Cut a scheduler off from all other nodes
    IsolateScheduler,
    /// Kill the etcd of a scheduler whenever it starts
    KillEtcd,
    /// Freeze the etcd of a scheduler
    FreezeEtcd,
    /// Cut a scheduler off from the other schedulers, but not from the sidecars
    PartitionEtcd,
    /// Cut the network link between two schedulers
    CutEtcdLink,
    /// Fill the disk of a scheduler
    FillDisk,
    /// Delay each fsync of all schedulers by one second
    SlowDisk,
    /// Block each fsync of one scheduler
    HungDisk,
    /// Cut the power of all schedulers, which discards their unsynced writes
    PowerFailure,
    /// Move the clock of a scheduler 250 days ahead
    ClockAhead,
    /// Move the clock of a scheduler two hours back
    ClockBehind,
    /// Give the links between the schedulers a round trip of 400 ms and a packet loss of 5%
    LossyEtcdLink,
    /// Cut the network link between a sidecar and a scheduler
    CutSidecarScheduler,
    /// Cut the scheduler leader off from PostgreSQL, but not from the sidecars
    CutSchedulerDatabase,
    /// Kill the PostgreSQL primary, and keep it down
    KillDatabase,
    /// Freeze the PostgreSQL primary
    FreezeDatabase,
    /// Cut the PostgreSQL primary off from all other nodes
    IsolateDatabase,
    /// Fill the disk of the PostgreSQL primary
    FillDatabaseDisk,
    /// Kill the synchronous PostgreSQL standby, and keep it down
    KillStandby,
    /// Kill the PostgreSQL primary, and promote its standby
    PromoteStandby,
    /// Promote the PostgreSQL standby while the old primary keeps running
    SplitDatabase,
    /// Hold a snapshot in PostgreSQL while another app leaves two million dead rows
    LongTransaction,
    /// Delete a repeating job with SQL, and leave the transaction open
    LockedRow,
    /// Kill the placement leader, and keep it down
    KillPlacement,
    /// Freeze the placement leader
    FreezePlacement,
    /// Cut the placement leader off from all other nodes
    IsolatePlacement,
    /// Cut the network link between the placement leader and a follower
    CutPlacementLink,
    /// Give the links between the placement replicas a round trip of 140 ms, and pause them once
    SlowPlacementLink,
    /// Cut a sidecar off from all placement replicas, but not from other sidecars
    CutSidecarPlacement,
    /// Kill a sidecar and its app, and keep them down
    KillSidecar,
    /// Freeze a sidecar
    FreezeSidecar,
    /// Cut a sidecar off from all other nodes
    IsolateSidecar,
}

impl Kind {
    /// Returns true if the fault can be injected with PostgreSQL, or with etcd if `postgres` is
    /// false.
    pub(crate) fn works_with(self, postgres: bool) -> bool {
        match self {
            Self::KillEtcd
            | Self::FreezeEtcd
            | Self::PartitionEtcd
            | Self::CutEtcdLink
            | Self::SlowDisk
            | Self::HungDisk
            | Self::PowerFailure
            | Self::ClockAhead
            | Self::ClockBehind
            | Self::LossyEtcdLink
            | Self::FillDisk => !postgres,
            Self::CutSchedulerDatabase
            | Self::KillDatabase
            | Self::FreezeDatabase
            | Self::IsolateDatabase
            | Self::FillDatabaseDisk
            | Self::KillStandby
            | Self::PromoteStandby
            | Self::SplitDatabase
            | Self::LongTransaction
            | Self::LockedRow => postgres,
            _ => true,
        }
    }
}

/// A way in which one tenant can try to degrade the scheduler for other tenants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum Attack {
    /// Create jobs whose schedules make the scheduler hang, use much CPU, or catch up on decades of
    /// missed runs
    Schedules,
    /// Overwrite one job of 3 MiB in a loop
    Overwrite,
    /// Overwrite a due job of 3 MiB in a loop, and never acknowledge a delivery
    NeverAck,
    /// Create jobs of 3 MiB until the quota is full, and keep trying
    FillQuota,
    /// List the jobs that the fill-quota attack creates, and never read the responses
    UnreadLists,
    /// Create small and medium jobs, and delete them in bulk
    BulkDelete,
    /// Create small jobs that are due immediately, from many concurrent clients
    Flood,
}

impl Attack {
    /// Returns the namespace of the attack's app. A full quota would stop the other attacks, so it is
    /// filled in a second namespace.
    pub(crate) fn namespace(self) -> &'static str {
        match self {
            Self::FillQuota | Self::UnreadLists => "hostile-full",
            _ => "hostile",
        }
    }

    /// Returns the app ID with which the attack authenticates.
    pub(crate) fn app_id(self) -> &'static str {
        match self {
            Self::Schedules => "schedules",
            Self::Overwrite => "overwrite",
            Self::NeverAck => "never-ack",
            Self::FillQuota | Self::UnreadLists => "fill-quota",
            Self::BulkDelete => "bulk-delete",
            Self::Flood => "flood",
        }
    }
}
