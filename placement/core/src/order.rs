//! The orders that placement sends to sidecars (`PlacementOrder` in the protobuf API).

use crate::host::Operation;

/// The kind of a placement order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// Announces a new table.
    Lock,
    /// An UPDATE that makes every hash ring change, by using a different replication factor. A
    /// reset is sent at the start of a stream and is not part of a dissemination round. Its
    /// acknowledgment is ignored as outdated.
    Reset,
    /// Carries the new table.
    Update,
    /// Confirms that all sidecars have the new table.
    Unlock,
    /// A LOCK that only renews a lease.
    Renew,
}

/// A placement order to a sidecar, such as LOCK. An UPDATE does not contain the table. Instead, it
/// refers to the table that the namespace has when it returns the send command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Order {
    /// The kind of placement order.
    pub step: Step,
    /// The version of the dissemination round. For a placement order that is sent outside a round,
    /// this is the version of the table.
    pub version: u64,
}

// === impl Step ===

impl Step {
    /// Returns the messages that replace this order on a stream with a lease: one with a table, and
    /// those that follow it in the same write. Returns `None` if the order is sent as it is.
    ///
    /// An UPDATE stops daprd's timer, so a LOCK must start it again. daprd then accepts an UNLOCK
    /// only after another UPDATE.
    pub const fn with_lease(self) -> Option<(Self, &'static [Self])> {
        match self {
            Self::Reset | Self::Update => Some((self, &[Self::Lock])),
            Self::Unlock => Some((Self::Update, &[Self::Unlock, Self::Lock])),
            Self::Lock | Self::Renew => None,
        }
    }

    pub(crate) fn is_acknowledged_by(self, operation: Operation) -> bool {
        matches!(
            (self, operation),
            (Self::Lock, Operation::Lock)
                | (Self::Update, Operation::Update)
                | (Self::Unlock, Operation::Unlock)
        )
    }

    pub(crate) fn next(self) -> Option<Self> {
        match self {
            Self::Lock | Self::Reset => Some(Self::Update),
            Self::Update => Some(Self::Unlock),
            Self::Unlock | Self::Renew => None,
        }
    }
}
