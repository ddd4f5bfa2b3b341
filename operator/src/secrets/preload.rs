//! Requests the Secrets of all resources before a sidecar needs them, and drops all other Secrets.

use jiff::SignedDuration;
use tokio::time::interval;
use trilby_operator_core::{
    resource::Resource,
    secret_cache::{Priority, RETENTION, SecretCache},
};
use trilby_runtime::now;

use super::{Secrets, key};
use crate::store::Stores;

/// Time after a write during which a resource's Secrets are read first. The author of the resource
/// is probably waiting for its status.
const RECENT: SignedDuration = SignedDuration::from_secs(30);

/// Maximum number of Secrets of one resource that are read in advance. Further ones are read one at
/// a time when they are needed, so that one write cannot cause thousands of requests.
const MAX_PRELOADED: usize = 64;

impl Secrets {
    /// Requests the Secrets of each new resource, and keeps those of all resources. Never returns.
    pub(super) async fn preload(&self, stores: &Stores) {
        let mut changed = stores.notifications();
        let mut renewals = interval(RETENTION / 3);
        loop {
            tokio::select! {
                Some(key) = changed.recv() => {
                    if let Some(resource) = stores.of(key.kind).get(&key.namespace, &key.name) {
                        self.request_all(&resource);
                    }
                }
                _ = renewals.tick() => self.renew(stores),
            }
        }
    }

    fn renew(&self, stores: &Stores) {
        for resource in stores.resources() {
            self.request_all(&resource);
        }
        self.update(SecretCache::evict);
        let mut state = self.0.state.lock();
        let super::State { cache, awaited, .. } = &mut *state;
        awaited.retain(|key, _| cache.contains(key));
    }

    fn request_all(&self, resource: &Resource) {
        let priority = if resource.written() >= Some(now() - RECENT) {
            Priority::Urgent
        } else {
            Priority::Background
        };
        self.update(|cache, now| {
            for name in resource.secrets().iter().take(MAX_PRELOADED) {
                cache.request(
                    &key(resource, name),
                    priority,
                    resource.available_since(),
                    now,
                );
            }
        });
    }
}
