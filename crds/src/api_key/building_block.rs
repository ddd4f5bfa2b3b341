//! The groups of Dapr's API to which a key can be limited.

use serde::{Deserialize, Serialize};

/// A building block of Dapr.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum BuildingBlock {
    /// Actors.
    Actors,
    /// Output bindings.
    Bindings,
    /// Configuration stores.
    Configuration,
    /// Language models.
    Conversation,
    /// Cryptography.
    Crypto,
    /// Service invocation.
    Invoke,
    /// Jobs.
    Jobs,
    /// Distributed locks.
    Lock,
    /// Publishing and streaming subscriptions.
    PubSub,
    /// Secret stores.
    Secrets,
    /// State stores.
    State,
    /// Workflow management and workers.
    Workflows,
}

impl BuildingBlock {
    /// All building blocks.
    pub const ALL: [Self; 12] = [
        Self::Actors,
        Self::Bindings,
        Self::Configuration,
        Self::Conversation,
        Self::Crypto,
        Self::Invoke,
        Self::Jobs,
        Self::Lock,
        Self::PubSub,
        Self::Secrets,
        Self::State,
        Self::Workflows,
    ];

    /// Returns the name in `spec.buildingBlocks` and in the `api` label of the usage metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Actors => "actors",
            Self::Bindings => "bindings",
            Self::Configuration => "configuration",
            Self::Conversation => "conversation",
            Self::Crypto => "crypto",
            Self::Invoke => "invoke",
            Self::Jobs => "jobs",
            Self::Lock => "lock",
            Self::PubSub => "pubsub",
            Self::Secrets => "secrets",
            Self::State => "state",
            Self::Workflows => "workflows",
        }
    }
}
