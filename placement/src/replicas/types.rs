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

/// Identifies a log and its copies. A majority that has restarted begins a new history, in which
/// terms and indexes repeat with other entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct History(u64);

impl History {
    pub(super) fn random() -> Self {
        Self(rand::random())
    }
}

impl fmt::Display for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} changes", self.0.len())
    }
}
