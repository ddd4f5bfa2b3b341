//! The rights of an API key, and the limits on its requests.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use k8s_openapi::jiff::Timestamp;
use trilby_crds::api_key::{ApiKey, BuildingBlock, Limits, Permission};
use trilby_model::shared::key::TokenDigest;

/// An idle key may send the requests of this much time in one burst.
const BURST: Duration = Duration::from_secs(1);

/// The rights of an issued API key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Name of the `ApiKey`.
    pub name: Arc<str>,
    /// Digest of the key's token.
    pub digest: TokenDigest,
    /// Time at which the key expires, or `None` if it never expires.
    pub expires_at: Option<Timestamp>,
    /// Limits on the key's requests.
    pub limits: Limits,
    /// The building blocks that the key may use.
    pub building_blocks: BTreeSet<BuildingBlock>,
    /// The key's `spec.actorTypes`.
    pub actor_types: Arc<BTreeSet<String>>,
    /// The key's `spec.allow`.
    pub allow: BTreeSet<Permission>,
    /// True if the key may open tunnels.
    pub receives: bool,
}

/// Counts the requests of one key against its limits.
#[derive(Debug, Default)]
pub struct Budget {
    in_flight: u32,
    /// The time at which the key may send a full burst again (generic cell rate algorithm).
    refilled: Option<Instant>,
}

/// A limit that a key has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OverLimit {
    /// The key sends requests too fast.
    #[error("this API key is limited to {0} requests per second (spec.limits.requestsPerSecond)")]
    Rate(u32),
    /// The key has too many requests in flight.
    #[error(
        "this API key is limited to {0} concurrent requests and streams (spec.limits.concurrent)"
    )]
    Concurrency(u32),
}

// === impl Grant ===

impl Grant {
    /// Returns the rights of `key`, or `None` if the key is not issued yet or is being deleted.
    pub fn of(key: &ApiKey) -> Option<Self> {
        let digest = key.status.as_ref()?.digest.as_deref()?;
        key.metadata.deletion_timestamp.is_none().then_some(Self {
            name: key.metadata.name.as_deref()?.into(),
            digest: TokenDigest::parse(digest)?,
            expires_at: key.expires_at(),
            limits: key.spec.limits,
            building_blocks: key
                .spec
                .building_blocks
                .clone()
                .unwrap_or_else(|| BuildingBlock::ALL.into()),
            actor_types: Arc::new(key.spec.actor_types.clone()),
            allow: key.spec.allow.clone(),
            receives: key.spec.receive.is_some(),
        })
    }

    /// Returns true if the key has expired at `now`.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expires_at.is_some_and(|expiry| expiry <= now)
    }

    /// Returns true if streams that were opened under the `earlier` rights may continue.
    pub fn covers(&self, earlier: &Self) -> bool {
        self.digest == earlier.digest
            && self.building_blocks.is_superset(&earlier.building_blocks)
            // A tunnel keeps the actor types with which it was opened.
            && self.actor_types == earlier.actor_types
            && self.allow.is_superset(&earlier.allow)
            && (self.receives || !earlier.receives)
    }
}

// === impl Budget ===

impl Budget {
    /// Records a new request. A rejected request is not counted.
    ///
    /// # Errors
    /// Fails if the request would exceed a limit.
    pub fn begin(&mut self, limits: Limits, now: Instant) -> Result<(), OverLimit> {
        if self.in_flight >= limits.concurrent {
            return Err(OverLimit::Concurrency(limits.concurrent));
        }
        let cost = Duration::from_secs(1) / limits.requests_per_second.max(1);
        let refilled = self.refilled.map_or(now, |refilled| refilled.max(now)) + cost;
        if refilled > now + BURST {
            return Err(OverLimit::Rate(limits.requests_per_second));
        }
        self.refilled = Some(refilled);
        self.in_flight += 1;
        Ok(())
    }

    /// Records that a request has completed.
    pub fn end(&mut self) {
        self.in_flight = self.in_flight.saturating_sub(1);
    }
}
