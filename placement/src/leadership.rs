//! Determines the leader, which is the only replica that sends tables.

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

/// The way in which this replica becomes the leader.
#[derive(Debug)]
pub(crate) enum Leadership {
    /// This is the only replica, so no election is needed.
    Single(SingleReplica),
    /// A majority of the replicas elects the leader.
    Elected(Box<Replicas>),
}

/// The reason why a replica cannot take part in the election, or has lost leadership.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LeadershipError {
    /// The list of peers is not valid.
    #[error(transparent)]
    Peers(#[from] PeersError),
    /// This replica's peer address cannot be resolved or bound.
    #[error(transparent)]
    OwnAddress(#[from] OwnAddressError),
    /// The Raft election failed, or this replica lost leadership.
    #[error(transparent)]
    Replicas(#[from] ReplicasError),
}

// === impl Leadership ===

impl Leadership {
    /// Prepares the election among `peers`. Connections to peers use `tls`, if set. All replicas
    /// must serve sidecars on port `api`. This replica cannot be the leader while the liveness
    /// check in `health` fails.
    ///
    /// # Errors
    /// Returns an error if the Raft configuration is invalid.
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

    /// Takes part in the election until `stopping` is canceled.
    ///
    /// # Errors
    /// Returns an error if the peer port cannot be opened, the Raft node fails, or this replica
    /// loses leadership.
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
