//! The rights of an API key.

use std::{collections::BTreeSet, sync::Arc};

use k8s_openapi::jiff::Timestamp;
use trilby_crds::api_key::{ApiKey, AppTarget, BuildingBlock, Limits, Permission, Targets};
use trilby_model::shared::key::TokenDigest;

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
    /// The key's `spec.targets`.
    pub targets: Targets,
    /// The key's `spec.actorTypes`.
    pub actor_types: Arc<BTreeSet<String>>,
    /// The key's `spec.allow`.
    pub allow: BTreeSet<Permission>,
    /// True if the key may open tunnels.
    pub receives: bool,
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
            targets: key.spec.targets.clone(),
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
            && covers_targets(&self.targets, &earlier.targets)
            // A tunnel keeps the actor types with which it was opened.
            && self.actor_types == earlier.actor_types
            && self.allow.is_superset(&earlier.allow)
            && (self.receives || !earlier.receives)
    }
}

fn covers_targets(targets: &Targets, earlier: &Targets) -> bool {
    let covers_paths = |app: &AppTarget, earlier: &AppTarget| {
        let had_all = earlier.path_prefixes.is_empty();
        app.path_prefixes.is_empty()
            || (!had_all && app.path_prefixes.is_superset(&earlier.path_prefixes))
    };
    let is_covered = |earlier: &AppTarget| {
        let mut apps = targets.apps.iter();
        apps.any(|app| app.id == earlier.id && covers_paths(app, earlier))
    };
    targets.actor_types.is_superset(&earlier.actor_types) && earlier.apps.iter().all(is_covered)
}
