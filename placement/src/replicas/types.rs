//! The types with which openraft is configured.

use std::fmt;

use openraft::EmptyNode;
use serde::{Deserialize, Serialize};
use trilby_placement_core::Change;

openraft::declare_raft_types!(
    /// The type configuration for openraft.
    pub(crate) Types:
        D = Changes,
        R = (),
        NodeId = String,
        Node = EmptyNode,
);

/// One entry of the replicated log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Changes(pub(super) Vec<Change>);

impl fmt::Display for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} changes", self.0.len())
    }
}
