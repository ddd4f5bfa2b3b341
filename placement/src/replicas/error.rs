//! The errors of the election.

use openraft::{ConfigError, error::Fatal};

use super::types::Types;
use crate::own_address::OwnAddressError;

/// The reason why this replica cannot take part in the election, or has lost leadership.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReplicasError {
    /// The Raft configuration is invalid.
    #[error("failed to configure leader election")]
    Config(#[from] ConfigError),
    /// This replica's peer address cannot be resolved or bound.
    #[error(transparent)]
    OwnAddress(#[from] OwnAddressError),
    /// The Raft node failed to start, or stopped.
    #[error("failed to run leader election: {0}")]
    Broken(String),
    /// Another replica is now the leader, or a majority of the replicas is unreachable. This
    /// replica's state is now outdated. The replica exits so that it can be restarted.
    #[error("lost leadership")]
    Lost,
}

impl From<Fatal<Types>> for ReplicasError {
    fn from(error: Fatal<Types>) -> Self {
        Self::Broken(error.to_string())
    }
}
