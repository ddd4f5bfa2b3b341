//! The leader is the one replica that sends tables.

mod single_replica;

use tokio_util::sync::CancellationToken;
use trilby_placement_core::{Peers, PeersError};
use trilby_runtime::Health;

use self::single_replica::SingleReplica;
use crate::{
    election::ElectionHandle,
    own_address::OwnAddressError,
    replicas::{Replicas, ReplicasError},
    security::Tls,
};

/// This replica's part in the election.
#[derive(Debug)]
pub(crate) enum Leadership {
    /// There is no other replica.
    Single(SingleReplica),
    /// A majority elects the leader.
    Elected(Box<Replicas>),
}

/// Why a replica cannot take part in the election, or lost its leadership.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LeadershipError {
    /// The list of peers is not valid.
    #[error(transparent)]
    Peers(#[from] PeersError),
    /// The address of this replica cannot be used.
    #[error(transparent)]
    OwnAddress(#[from] OwnAddressError),
    /// The replica cannot take part in the election.
    #[error(transparent)]
    Replicas(#[from] ReplicasError),
}

// === impl Leadership ===

impl Leadership {
    /// For a replica with these peers, which are connected to with `tls` if it is given, and serve
    /// sidecars on port `api`, as this one does. The replica cannot lead while `health` is not live.
    ///
    /// # Errors
    /// If the election cannot be prepared.
    pub(crate) fn new(
        peers: Peers,
        api: u16,
        tls: Option<Tls>,
        health: Health,
    ) -> Result<Self, LeadershipError> {
        Ok(if peers.count() == 1 {
            Self::Single(SingleReplica::new(&peers))
        } else {
            Self::Elected(Box::new(Replicas::new(peers, api, tls, health)?))
        })
    }

    /// Takes part until `stopping`.
    ///
    /// # Errors
    /// If this replica cannot take part, or lost the leadership it had.
    pub(crate) async fn run(
        self,
        election: ElectionHandle,
        stopping: CancellationToken,
    ) -> Result<(), LeadershipError> {
        match self {
            Self::Single(replica) => Ok(replica.run(election, stopping).await?),
            Self::Elected(replicas) => Ok(replicas.run(election, stopping).await?),
        }
    }
}
